//! An unmodified Redis client against a real node: it gets the replies of Redis.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::Info;
use redis::{Commands, Connection, ErrorKind, RedisResult, ServerErrorKind, Value, cmd, pipe};

fn connect(url: &str) -> Connection {
    let client = redis::Client::open(url).expect("the address is well formed");
    client.get_connection().expect("the node takes connections")
}

/// Sends raw bytes, and returns all replies until either side closes the connection.
fn raw(cluster: &Cluster, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(cluster.address(0)).expect("the node takes connections");
    stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a timeout can be set");
    // The node may close the connection before all bytes are sent.
    let _ = stream.write_all(bytes);
    let _ = stream.shutdown(Shutdown::Write);
    let mut reply = Vec::new();
    if let Err(error) = stream.read_to_end(&mut reply) {
        assert_eq!(
            error.kind(),
            std::io::ErrorKind::ConnectionReset,
            "the node answers or closes the connection"
        );
    }
    reply
}

#[test]
fn one_node_serves_an_unmodified_client() {
    let cluster = Cluster::start(1, &["--partitions", "1"]);
    for protocol in ["", "?protocol=resp3"] {
        let mut client = connect(&format!("{}{protocol}", cluster.url(0)));
        strings(&mut client).expect("strings work");
        many_keys(&mut client).expect("commands on many keys work");
        deadlines(&mut client).expect("deadlines work");
        errors(&mut client);
        pipelines(&mut client).expect("pipelines work");
        transactions(&mut client).expect("transactions work");
        collections(&mut client).expect("collections work");
        queues(&mut client, &cluster).expect("queues work");
        keyspaces(&mut client).expect("keyspaces work");
        cmd("FLUSHALL").exec(&mut client).expect("FLUSHALL works");
    }
    figures(&mut connect(&cluster.url(0)));
    protocols_differ_where_they_should(&cluster);
    bytes_are_answered_as_redis_does(&cluster);
    invalid_bytes_are_refused_while_others_are_served(&cluster);
}

fn strings(client: &mut Connection) -> RedisResult<()> {
    assert_eq!(client.get::<_, Option<String>>("s")?, None);
    client.set::<_, _, ()>("s", "one")?;
    assert_eq!(client.get::<_, String>("s")?, "one");
    assert_eq!(client.append::<_, _, u64>("s", "two")?, 6);
    assert_eq!(client.strlen::<_, u64>("s")?, 6);
    assert_eq!(client.getrange::<_, String>("s", -3, -1)?, "two");
    assert_eq!(client.setrange::<_, _, u64>("s", 3, "TWO")?, 6);
    assert_eq!(client.getset::<_, _, String>("s", "three")?, "oneTWO");
    assert!(!client.set_nx::<_, _, bool>("s", "four")?);
    assert_eq!(client.get_del::<_, String>("s")?, "three");
    assert_eq!(client.incr::<_, _, i64>("n", 5)?, 5);
    assert_eq!(client.decr::<_, _, i64>("n", 7)?, -2);
    assert_eq!(cmd("INCRBYFLOAT").arg("f").arg("1.5").query::<String>(client)?, "1.5");
    let every_byte: Vec<u8> = (0..=255).collect();
    client.set::<_, _, ()>(&every_byte, &every_byte)?;
    assert_eq!(client.get::<_, Vec<u8>>(&every_byte)?, every_byte);
    let large = vec![b'x'; 3 << 20];
    client.set::<_, _, ()>("large", &large)?;
    assert_eq!(client.get::<_, Vec<u8>>("large")?, large);
    Ok(())
}

fn many_keys(client: &mut Connection) -> RedisResult<()> {
    client.mset::<_, _, ()>(&[("a", 1), ("b", 2), ("c", 3)])?;
    let got: Vec<Option<i64>> = client.mget(&["c", "none", "a"])?;
    assert_eq!(got, [Some(3), None, Some(1)]);
    assert_eq!(client.exists::<_, u64>(&["a", "a", "none"])?, 2);
    client.rename::<_, _, ()>("a", "d")?;
    assert_eq!(cmd("TYPE").arg("d").query::<String>(client)?, "string");
    assert!(cmd("COPY").arg("d").arg("e").query::<bool>(client)?);
    let mut names: Vec<String> = client.keys("[b-e]")?;
    names.sort();
    assert_eq!(names, ["b", "c", "d", "e"]);
    let mut scanned: Vec<String> = client.scan_match("?")?.collect::<RedisResult<_>>()?;
    scanned.retain(|name| "bcde".contains(name.as_str()));
    scanned.sort();
    scanned.dedup();
    assert_eq!(scanned, ["b", "c", "d", "e"]);
    assert_eq!(client.del::<_, u64>(&["b", "c", "d", "e", "none"])?, 4);
    Ok(())
}

fn deadlines(client: &mut Connection) -> RedisResult<()> {
    client.set_ex::<_, _, ()>("t", "v", 100)?;
    let left: i64 = client.ttl("t")?;
    assert!((90..=100).contains(&left), "{left}");
    assert!(client.persist::<_, bool>("t")?);
    assert_eq!(client.ttl::<_, i64>("t")?, -1);
    assert!(client.pexpire::<_, bool>("t", 1)?);
    until("a key ends at its deadline", || {
        let there: bool = client.exists("t").expect("EXISTS works");
        (!there).then_some(())
    });
    assert_eq!(client.ttl::<_, i64>("t")?, -2);
    Ok(())
}

fn errors(client: &mut Connection) {
    let text = |result: RedisResult<Value>| {
        let error = result.expect_err("this is an error");
        format!("{} {}", error.code().unwrap_or("?"), error.detail().unwrap_or("?"))
    };
    client.set::<_, _, ()>("word", "x").expect("SET works");
    let not_a_number = cmd("INCR").arg("word").query(client);
    assert_eq!(text(not_a_number), "ERR value is not an integer or out of range");
    let arity = cmd("GET").query(client);
    assert_eq!(text(arity), "ERR wrong number of arguments for 'get' command");
    let syntax = cmd("SET").arg("a").arg("b").arg("NO").query(client);
    assert_eq!(text(syntax), "ERR syntax error");
    let unknown: RedisResult<Value> = cmd("NOSUCH").arg("a").query(client);
    let error = unknown.expect_err("there is no such command");
    assert_eq!(error.kind(), ErrorKind::Server(ServerErrorKind::ResponseError), "{error}");
}

fn pipelines(client: &mut Connection) -> RedisResult<()> {
    let mut pipeline = pipe();
    for number in 0..5_000 {
        pipeline.set(format!("p{number}"), number).ignore();
        pipeline.get(format!("p{number}"));
    }
    let replies: Vec<u32> = pipeline.query(client)?;
    assert!(replies.into_iter().eq(0..5_000), "answers come in the order of the commands");
    Ok(())
}

fn transactions(client: &mut Connection) -> RedisResult<()> {
    client.set::<_, _, ()>("counter", 1)?;
    let mut transaction = pipe();
    transaction.atomic().incr("counter", 1).set("other", 1).ignore().incr("counter", 1);
    assert_eq!(transaction.query::<(u32, u32)>(client)?, (2, 3));
    // WATCH, GET, MULTI, SET and EXEC, until no other client interferes.
    let (old, new) = redis::transaction(client, &["counter"], |client, transaction| {
        let old: u32 = client.get("counter")?;
        transaction.set("counter", old * 2).ignore().get("counter");
        let new: Option<(u32,)> = transaction.query(client)?;
        Ok(new.map(|(new,)| (old, new)))
    })?;
    assert_eq!((old, new), (3, 6));
    Ok(())
}

fn collections(client: &mut Connection) -> RedisResult<()> {
    assert_eq!(client.rpush::<_, _, u32>("list", &["a", "b", "c"])?, 3);
    assert_eq!(client.lpop::<_, String>("list", None)?, "a");
    assert_eq!(client.lrange::<_, Vec<String>>("list", 0, -1)?, ["b", "c"]);
    client.hset_multiple::<_, _, _, ()>("hash", &[("name", "x"), ("size", "7")])?;
    assert_eq!(client.hincr::<_, _, _, u32>("hash", "size", 1)?, 8);
    let hash: BTreeMap<String, String> = client.hgetall("hash")?;
    assert!(hash.into_iter().eq([("name", "x"), ("size", "8")].map(|(a, b)| (a.into(), b.into()))));
    assert_eq!(client.sadd::<_, _, u32>("set", &["a", "b", "a"])?, 2);
    assert!(client.sismember::<_, _, bool>("set", "b")?);
    client.zadd_multiple::<_, _, _, ()>("sorted", &[(2.5, "b"), (1.0, "a")])?;
    let sorted: Vec<(String, f64)> = client.zrange_withscores("sorted", 0, -1)?;
    assert_eq!(sorted, [("a".into(), 1.0), ("b".into(), 2.5)]);
    let error = client.get::<_, Option<String>>("list").expect_err("a list is no string");
    assert_eq!(error.code(), Some("WRONGTYPE"));
    Ok(())
}

/// The measurements of a real node are not zero.
fn figures(client: &mut Connection) {
    let text: String = cmd("INFO").arg("everything").query(client).expect("INFO works");
    let number = |name: &str| {
        let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        let value = value.unwrap_or_else(|| panic!("{name} is not in {text}"));
        value.trim_end().parse::<f64>().expect("it is a number")
    };
    assert!(number("used_memory_rss") > 1e6 && number("total_net_input_bytes") > 1e6, "{text}");
    assert!(number("total_net_output_bytes") > 1e6 && number("total_error_replies") > 0.0);
    let set = text.lines().find_map(|line| line.strip_prefix("cmdstat_set:calls="));
    assert!(set.is_some_and(|set| !set.contains(",usec=0,")), "{text}");
    assert!(text.contains("\r\nerrorstat_ERR:count="), "{text}");
    until("the node has measured its processor time", || {
        let text: String = cmd("INFO").arg("cpu").query(client).expect("INFO works");
        let time = text.lines().find_map(|line| line.strip_prefix("used_cpu_user:"))?;
        time.trim_end().parse::<f64>().ok().filter(|seconds| *seconds > 0.0)
    });
}

/// A client waits until another one pushes an element.
fn queues(client: &mut Connection, cluster: &Cluster) -> RedisResult<()> {
    assert_eq!(client.blpop::<_, Option<(String, String)>>("queue", 0.01)?, None);
    let url = cluster.url(0);
    let pushes = std::thread::spawn(move || {
        let waits = || Info::ask(&url).expect("INFO works").number("blocked_clients") == 1;
        until("the other client waits", || waits().then_some(()));
        connect(&url).rpush::<_, _, u64>("queue", &["a", "b"])
    });
    let popped: (String, String) = client.blpop("queue", 0.0)?;
    assert_eq!(popped, ("queue".to_owned(), "a".to_owned()));
    assert_eq!(pushes.join().expect("it does not panic")?, 2);
    assert_eq!(client.blpop::<_, (String, String)>("queue", 0.0)?.1, "b");
    // A client that disconnects takes no element, even if it has sent more commands.
    let mut gone = TcpStream::connect(cluster.address(0))?;
    gone.write_all(b"BLPOP queue 0\r\nPING\r\n")?;
    let waiting = || Info::ask(&cluster.url(0)).expect("INFO works").number("blocked_clients");
    until("the client waits", || (waiting() == 1).then_some(()));
    drop(gone);
    until("the client is gone", || (waiting() == 0).then_some(()));
    assert_eq!(client.rpush::<_, _, u64>("queue", "c")?, 1);
    assert_eq!(client.lpop::<_, Option<String>>("queue", None)?.as_deref(), Some("c"));
    Ok(())
}

fn keyspaces(client: &mut Connection) -> RedisResult<()> {
    client.set::<_, _, ()>("k", "zero")?;
    cmd("SELECT").arg(3).exec(client)?;
    assert_eq!(client.get::<_, Option<String>>("k")?, None);
    client.set::<_, _, ()>("k", "three")?;
    assert_eq!(cmd("DBSIZE").query::<u64>(client)?, 1);
    cmd("FLUSHDB").exec(client)?;
    cmd("SELECT").arg(0).exec(client)?;
    assert_eq!(client.get::<_, String>("k")?, "zero");
    Ok(())
}

fn protocols_differ_where_they_should(cluster: &Cluster) {
    let old = raw(cluster, b"GET none\r\n");
    assert_eq!(old, b"$-1\r\n");
    let new = raw(cluster, b"HELLO 3\r\nGET none\r\n");
    assert!(new.starts_with(b"%") && new.ends_with(b"_\r\n"), "{}", String::from_utf8_lossy(&new));
}

fn bytes_are_answered_as_redis_does(cluster: &Cluster) {
    let table: [(&[u8], &[u8]); 6] = [
        (b"PING\r\n", b"+PONG\r\n"),
        (b"*1\r\n$4\r\nPING\r\n", b"+PONG\r\n"),
        (b"\r\n\r\nECHO \"a b\"\r\n", b"$3\r\na b\r\n"),
        (b"SET i 1\r\nINCR i\r\nGET i\r\n", b"+OK\r\n:2\r\n$1\r\n2\r\n"),
        (b"QUIT\r\nPING\r\n", b"+OK\r\n"),
        (b"BLPOP none 0\r\nPING\r\n", b"*-1\r\n+PONG\r\n"),
    ];
    for (sent, expected) in table {
        let got = raw(cluster, sent);
        let sent = String::from_utf8_lossy(sent);
        let text = String::from_utf8_lossy(&got);
        assert_eq!(got, expected, "{sent:?} was answered by {text:?}");
    }
}

fn invalid_bytes_are_refused_while_others_are_served(cluster: &Cluster) {
    let mut bystander = connect(&cluster.url(0));
    let nested = b"*1\r\n".repeat(100_000);
    let noise: Vec<u8> =
        (0..100_000_u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 13) as u8).collect();
    let table: [(&str, &[u8], bool); 6] = [
        ("a length of 1 GB", b"*2\r\n$3\r\nGET\r\n$1073741824\r\n", false),
        ("a negative length", b"*1\r\n$-5\r\n", true),
        ("a million million arguments", b"*1000000000000\r\n", true),
        ("arrays in arrays", &nested, true),
        ("an endless line", &vec![b'a'; 1 << 20], true),
        ("noise", &noise, false),
    ];
    for (what, bytes, says_so) in table {
        let reply = raw(cluster, bytes);
        let text = String::from_utf8_lossy(&reply);
        assert!(!says_so || text.contains("-ERR"), "{what} was answered by {text:?}");
        let pong: String = cmd("PING").query(&mut bystander).expect("others are served");
        assert_eq!(pong, "PONG", "after {what}");
    }
}

#[test]
fn readers_of_a_stream_wait_at_any_node() -> RedisResult<()> {
    let cluster = Cluster::start(3, &[]);
    let mut producer = connect(&cluster.url(0));
    let add = |id: &str| cmd("XADD").arg(&["jobs", id, "kind", "mail"]).clone();
    until("the cluster takes streams", || add("1-*").exec(&mut producer).ok());
    cmd("XGROUP").arg(&["CREATE", "jobs", "workers", "$"]).exec(&mut producer)?;
    let reads = [
        "XREAD BLOCK 0 STREAMS jobs $",
        "XREADGROUP GROUP workers ann BLOCK 0 STREAMS jobs >",
        "XREAD BLOCK 0 STREAMS other jobs $ 1-9",
    ];
    let readers = (0..).zip(reads).map(|(at, read)| {
        let url = cluster.url(at);
        let mut reader = connect(&url);
        let words: Vec<&str> = read.split(' ').collect();
        reader.send_packed_command(&cmd(words[0]).arg(&words[1..]).get_packed_command())?;
        let waits = || Info::ask(&url).expect("INFO works").number("blocked_clients") == 1;
        until("the reader waits", || waits().then_some(()));
        // This write reaches the leader behind the first try of the reader.
        connect(&url).del::<_, ()>("none")?;
        Ok(reader)
    });
    let readers = readers.collect::<RedisResult<Vec<_>>>()?;
    add("2-0").exec(&mut producer)?;
    let wanted: Value = cmd("XREAD").arg(&["STREAMS", "jobs", "1-9"]).query(&mut producer)?;
    for mut reader in readers {
        assert_eq!(reader.recv_response()?, wanted);
    }
    assert_eq!(cmd("XACK").arg(&["jobs", "workers", "2-0"]).query::<u64>(&mut producer)?, 1);
    Ok(())
}
