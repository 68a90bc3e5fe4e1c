//! Users belong to the cluster. A user created on one node can log in at every listener of every
//! node, with the same permissions. A deleted user cannot log in anywhere, not even at a node that
//! was down meanwhile.

mod passwords;

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};

use driftless_client::{Client, Error, Retry};
use driftless_tests::cluster::{Cluster, SEVERAL, TIMEOUT, until};
use driftless_tests::http::{Kept, request};
use redis::{Connection, RedisResult, Value};

/// SHA-256 of "swordfish", the form in which Redis stores passwords.
const SWORDFISH: &str = "b9f195c5cc7ef6afadbfbc42892ad47d3b24c6bc94bb510c4564a90a14e8b799";
/// base64 of "alice:swordfish" and of "alice:herring".
const RIGHT: &str = "Basic YWxpY2U6c3dvcmRmaXNo";
const WRONG: &str = "Basic YWxpY2U6aGVycmluZw==";

fn connect(cluster: &Cluster, at: usize) -> Connection {
    open(&cluster.url(at))
}

fn open(url: &str) -> Connection {
    let client = redis::Client::open(url).expect("the address is well formed");
    let connected = client.get_connection().expect("the node takes connections");
    connected.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
    connected
}

/// Sends a command. Returns the reply, or the code of the error.
fn send(connection: &mut Connection, line: &str) -> Result<Value, String> {
    let mut words = line.split(' ');
    let mut command = redis::cmd(words.next().expect("a command has a name"));
    words.for_each(|word| _ = command.arg(word));
    let reply: RedisResult<Value> = command.query(connection);
    reply.map_err(|error| error.code().unwrap_or("no answer").to_owned())
}

const OK: Result<Value, String> = Ok(Value::Okay);

fn refused(code: &str) -> Result<Value, String> {
    Err(code.to_owned())
}

/// Sends commands to the listener for lines, and returns the replies.
fn lines(address: SocketAddr, said: &[&str]) -> Vec<String> {
    let stream = TcpStream::connect(address).expect("the port is open");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
    let mut reader = BufReader::new(&stream);
    let reply = |line: &&str| {
        writeln!(&stream, "{line}").expect("it is taken");
        let mut reply = String::new();
        reader.read_line(&mut reply).expect("it is answered");
        reply
    };
    said.iter().map(reply).collect()
}

/// Runs gRPC requests on a runtime of its own.
fn run<T>(asks: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime can be built").block_on(asks)
}

async fn by_grpc(address: SocketAddr, user: &str, password: &str) -> Result<Client, Error> {
    let patient = Retry { times: 20, deadline: TIMEOUT, ..Retry::default() };
    let builder = Client::builder().retry(patient).user(user).password(password);
    builder.connect([address.to_string()]).await
}

#[test]
fn a_user_created_on_one_node_can_log_in_at_every_listener() {
    let cluster = Cluster::start(3, &["--engines", "2", "--partitions", "16"]);
    let mut admin = connect(&cluster, 0);
    let rules = "on >swordfish ~app:* +@read +set +ping +auth";
    until("the cluster serves", || {
        (send(&mut admin, &format!("ACL SETUSER alice {rules}")) == OK).then_some(())
    });
    assert_eq!(send(&mut admin, "SET app:1 one"), OK);
    assert_eq!(send(&mut admin, "SET other two"), OK);
    for at in 0..cluster.len() {
        // This works at once, because a node that does not know the user asks another node.
        let mut alice = connect(&cluster, at);
        assert_eq!(send(&mut alice, "AUTH alice swordfish"), OK, "node {at}");
        assert_eq!(send(&mut alice, "ACL WHOAMI"), refused("NOPERM"));
        assert_eq!(send(&mut alice, "GET app:1"), Ok(Value::BulkString(b"one".to_vec())));
        assert_eq!(send(&mut alice, "GET other"), refused("NOPERM"));
        assert_eq!(send(&mut alice, "MGET app:1 other"), refused("NOPERM"));
        assert_eq!(send(&mut alice, "SET app:2 x"), OK);
        assert_eq!(send(&mut alice, "DEL app:2"), refused("NOPERM"));
        assert_eq!(send(&mut alice, "CONFIG GET *"), refused("NOPERM"));
        assert_eq!(send(&mut alice, "AUTH alice herring"), refused("WRONGPASS"));
        assert_eq!(send(&mut alice, "AUTH nobody swordfish"), refused("WRONGPASS"));

        let http = cluster.http_address(at);
        let ask = |path: &str, who: &str| {
            request(http, "GET", path, &[("authorization", who)], b"").status
        };
        assert_eq!(ask("/get/app:1", RIGHT), 200);
        assert_eq!(ask("/get/app:1", "Bearer alice:swordfish"), 200);
        assert_eq!(ask("/get/other", RIGHT), 403);
        assert_eq!(ask("/get/app:1", WRONG), 401);
        assert_eq!(ask("/membership", RIGHT), 200);

        let said = lines(
            cluster.lines_address(at),
            &[
                "AUTH alice swordfish",
                "GET other",
                "SHUTDOWN",
                r#"{"command":"AUTH","user":"alice","password":"herring"}"#,
                r#"{"command":"GET","key":"app:1"}"#,
            ],
        );
        assert!(said[0].contains("OK"), "{said:?}");
        assert!(said[1].contains("NOPERM") && said[2].contains("NOPERM"), "{said:?}");
        assert!(said[3].contains("Wrong password") && said[4].contains("one"), "{said:?}");

        let address = cluster.grpc_address(at);
        run(async {
            let alice = by_grpc(address, "alice", "swordfish").await.expect("she is let in");
            let value = alice.get("app:1").await.expect("she may");
            assert_eq!(value, Some(b"one".to_vec()));
            let denied = alice.get("other").await;
            assert!(matches!(&denied, Err(Error::NotAllowed(why)) if why.contains("NOPERM")));
            let wrong = by_grpc(address, "alice", "herring").await;
            assert!(matches!(wrong, Err(Error::NotAllowed(_))), "{wrong:?}");
        });
    }
}

#[test]
fn a_deleted_user_cannot_log_in_anywhere() {
    let mut cluster = Cluster::start(3, SEVERAL);
    let mut admin = connect(&cluster, 0);
    until("the cluster serves", || {
        (send(&mut admin, "ACL SETUSER root on >toor ~* +@all") == OK).then_some(())
    });
    // An authenticated connection stays open when the default user is disabled.
    assert_eq!(send(&mut admin, &format!("ACL SETUSER alice on #{SWORDFISH} ~* +@all")), OK);
    assert_eq!(send(&mut admin, "ACL SETUSER default off"), OK);
    assert_eq!(send(&mut admin, "SET k v"), OK);
    let mut alices: Vec<_> = (0..3).map(|at| connect(&cluster, at)).collect();
    for alice in &mut alices {
        assert_eq!(send(alice, "AUTH alice swordfish"), OK);
        assert_eq!(send(alice, "GET k"), Ok(Value::BulkString(b"v".to_vec())));
    }
    // New permissions apply at once, also to open connections.
    assert_eq!(send(&mut admin, "ACL SETUSER alice -get"), OK);
    for alice in &mut alices {
        until("the rule is known", || (send(alice, "GET k") == refused("NOPERM")).then_some(()));
    }
    // An HTTP connection can carry requests of several users. It must not accept an old password.
    let mut kept = Kept::connect(cluster.http_address(1)).expect("the port is open");
    let mut ask = |who: &str| {
        let reply = kept.ask("GET", "/get/k", &[("authorization", who)], b"");
        reply.expect("it is answered").status
    };
    assert_eq!(send(&mut admin, "ACL SETUSER alice +get"), OK);
    until("she may", || (ask(RIGHT) == 200).then_some(()));
    assert_eq!(send(&mut admin, "ACL SETUSER alice <swordfish >herring"), OK);
    until("it is known", || (ask(RIGHT) == 401).then_some(()));
    assert_eq!(ask(WRONG), 200, "her password is another one now");
    assert_eq!(send(&mut admin, "AUTH alice swordfish"), refused("WRONGPASS"));
    cluster.kill(2);
    assert_eq!(send(&mut admin, "ACL DELUSER alice"), Ok(Value::Int(1)));
    for alice in &mut alices[..2] {
        until("the node closes her connection", || {
            (send(alice, "PING") == refused("no answer")).then_some(())
        });
    }
    // The log of the restarted node contains the user, but not yet its deletion.
    cluster.restart(2);
    for at in 0..3 {
        let mut client = connect(&cluster, at);
        let refusal = until("the node knows the users", || {
            let reply = send(&mut client, "AUTH alice herring");
            (reply != refused("LOADING")).then_some(reply)
        });
        assert_eq!(refusal, refused("WRONGPASS"), "node {at}");
        assert_eq!(send(&mut client, "GET k"), refused("NOAUTH"), "default is off at node {at}");
    }
    // After a restart of all nodes, logins fail until the users are known.
    (0..3).for_each(|at| cluster.kill(at));
    (0..3).for_each(|at| cluster.restart(at));
    for at in 0..3 {
        let mut client = connect(&cluster, at);
        let reply = until("the node knows the users", || {
            let reply = send(&mut client, "GET k");
            (reply != refused("LOADING")).then_some(reply)
        });
        assert_eq!(reply, refused("NOAUTH"), "node {at}");
        assert_eq!(send(&mut client, "AUTH root toor"), OK);
        assert_eq!(send(&mut client, "GET k"), Ok(Value::BulkString(b"v".to_vec())));
        let in_cluster_mode = format!("redis://{}/", cluster.cluster_address(at));
        let mut other = open(&in_cluster_mode);
        for line in ["GET k", "CLUSTER SLOTS"] {
            assert_eq!(send(&mut other, line), refused("NOAUTH"), "node {at}");
        }
    }
}

#[test]
fn acl_commands_work_as_in_redis() {
    let cluster = Cluster::start(1, &["--password", "secret"]);
    let mut admin = connect(&cluster, 0);
    assert_eq!(send(&mut admin, "ACL LIST"), refused("NOAUTH"));
    assert_eq!(send(&mut admin, "AUTH secret"), OK);
    let text = |value: Result<Value, String>| match value {
        Ok(Value::BulkString(bytes)) => String::from_utf8(bytes).expect("text"),
        other => panic!("{other:?}"),
    };
    let texts = |value: Result<Value, String>| match value {
        Ok(Value::Array(values)) => values.into_iter().map(|value| text(Ok(value))).collect(),
        other => panic!("{other:?}"),
    };
    let list: Vec<String> = texts(send(&mut admin, "ACL LIST"));
    assert_eq!(list, ["user default on settingspass ~* &* +@all"]);
    assert_eq!(text(send(&mut admin, "ACL WHOAMI")), "default");
    assert_eq!(text(send(&mut admin, "ACL GENPASS")).len(), 64);
    assert_eq!(text(send(&mut admin, "ACL GENPASS 5")).len(), 2);
    assert!(texts(send(&mut admin, "ACL CAT")).contains(&"dangerous".to_owned()));
    assert!(texts(send(&mut admin, "ACL CAT string")).contains(&"append".to_owned()));
    for (line, code) in [
        ("ACL SETUSER bob +nosuch", "ERR"),
        ("ACL SETUSER bob <swordfish", "ERR"),
        ("ACL DELUSER default", "ERR"),
        ("ACL CAT nosuch", "ERR"),
        ("ACL SAVE", "ERR"),
        ("ACL GENPASS 0", "ERR"),
    ] {
        assert_eq!(send(&mut admin, line), refused(code), "{line}");
    }
    assert_eq!(
        send(&mut admin, "ACL GETUSER bob"),
        Ok(Value::Nil),
        "a failed command changes nothing"
    );
    assert_eq!(send(&mut admin, "ACL SETUSER bob on >swordfish ~b:* +get"), OK);
    let list: Vec<String> = texts(send(&mut admin, "ACL LIST"));
    assert!(list[0].starts_with("user bob on #$argon2id$v=19$"), "{list:?}");
    assert_eq!(send(&mut admin, &format!("ACL SETUSER bob >swordfish #{SWORDFISH}")), OK);
    assert_eq!(texts(send(&mut admin, "ACL LIST")), list, "no password is stored twice");
    assert_eq!(send(&mut admin, "ACL DRYRUN bob GET b:1"), OK);
    let why = text(send(&mut admin, "ACL DRYRUN bob GET a:1"));
    assert_eq!(why, "User bob has no permissions to access the 'a:1' key");
    // The hash in the list can create a user with the same password.
    let hash = list[0].split(' ').find(|word| word.starts_with('#')).expect("there is one");
    assert_eq!(send(&mut admin, &format!("ACL SETUSER carol on {hash} +ping")), OK);
    let mut carol = connect(&cluster, 0);
    assert_eq!(send(&mut carol, "AUTH carol swordfish"), OK);
    assert_eq!(send(&mut carol, "GET b:1"), refused("NOPERM"));
    let Ok(Value::Array(log)) = send(&mut admin, "ACL LOG") else { panic!("it is a list") };
    assert_eq!(log.len(), 1, "the log contains carol's refused command");
    assert_eq!(send(&mut admin, "ACL LOG RESET"), OK);
    assert_eq!(send(&mut carol, "RING SET factor 1"), refused("NOPERM"));
    // The password in the settings is valid until a rule removes it.
    assert_eq!(send(&mut admin, "ACL SETUSER default >other <secret"), OK);
    let mut client = connect(&cluster, 0);
    assert_eq!(send(&mut client, "AUTH secret"), refused("WRONGPASS"));
    assert_eq!(send(&mut client, "AUTH other"), OK);
    // Users are not keys.
    assert_eq!(send(&mut client, "DBSIZE"), Ok(Value::Int(0)));
    assert_eq!(send(&mut client, "FLUSHALL"), OK);
    assert_eq!(texts(send(&mut client, "ACL USERS")), ["bob", "carol", "default"]);
}

#[test]
fn requirepass_is_the_password_of_default_at_all_nodes() {
    let cluster = Cluster::start(3, &[]);
    let mut operator = connect(&cluster, 0);
    until("the node serves", || send(&mut operator, "SET k v").ok());
    assert_eq!(send(&mut operator, "CONFIG SET timeout 0 requirepass first"), refused("ERR"));
    assert_eq!(send(&mut operator, "CONFIG SET requirepass first"), OK);
    assert_eq!(send(&mut operator, "CONFIG SET REQUIREPASS second"), OK);
    for at in 0..3 {
        until("only the second password is accepted", || {
            let mut client = connect(&cluster, at);
            let replies = ["GET k", "AUTH first", "AUTH second"].map(|it| send(&mut client, it));
            (replies == [refused("NOAUTH"), refused("WRONGPASS"), OK]).then_some(())
        });
    }
    // The space stands before an empty password.
    assert_eq!(send(&mut operator, "CONFIG SET requirepass "), OK);
    until("no password is needed", || send(&mut connect(&cluster, 2), "GET k").ok());
}
