//! The interactive client, fed by a pipe.

use std::env::temp_dir;
use std::fmt::Write as _;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

use driftless::reply::Reply;
use driftless_sim::testing::by_volume;
use driftless_tests::cluster::{Cluster, SEVERAL, binary, until};
use driftless_tests::launched::{Launched, Row, ports_in_a_row};
use serde_json::Value;

/// Sends lines to the client. Returns its output, and whether it succeeded.
pub(crate) fn session(arguments: &[&str], lines: &str) -> (String, bool) {
    let mut client = Command::new(binary())
        .arg("cli")
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the client starts");
    let mut input = client.stdin.take().expect("it was asked to be piped");
    input.write_all(lines.as_bytes()).expect("the client listens");
    drop(input);
    let output = client.wait_with_output().expect("the client ends");
    (String::from_utf8(output.stdout).expect("the output is UTF-8"), output.status.success())
}

/// Replaces the numbers of servers by `N`, because any server may lead a key.
fn numberless(text: &str) -> String {
    let mut parts = text.split("(Server ");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        let rest = part.trim_start_matches(|digit: char| digit.is_ascii_digit());
        format!("{text}(Server N{rest}")
    })
}

#[test]
fn a_session_prints_answers_for_people() {
    let cluster = Cluster::start_steady(3, SEVERAL);
    let servers: Vec<_> = (0..3).map(|at| cluster.lines_address(at).to_string()).collect();
    let servers = servers.join(",");
    let arguments = ["--servers", servers.as_str()];
    let lines = "set user:alice Alice\nget user:alice\nexpire user:alice 300\nget user:alice\n\
                 set user:bob Bob B.\ndel user:bob\nget user:bob\nfly\nset a\nexit\n";
    let begun = Instant::now();
    let (mut said, well) = session(&arguments, lines);
    // The TTL falls with each whole second that the session has taken.
    for passed in 1..=begun.elapsed().as_secs() {
        said = said.replace(&format!("Alice\n  TTL: {}", 300 - passed), "Alice\n  TTL: 300");
    }
    let expected = "\
✓ SUCCESS (Server N)
  Key set successfully

✓ SUCCESS (Server N)
  Key: user:alice
  Value: Alice
  TTL: No expiration

✓ SUCCESS (Server N)
  Expiration set successfully
  TTL: 300 seconds

✓ SUCCESS (Server N)
  Key: user:alice
  Value: Alice
  TTL: 300 seconds

✓ SUCCESS (Server N)
  Key set successfully

✓ SUCCESS (Server N)
  Key deleted successfully

✗ ERROR (Server N)
  Key not found

Unknown command: fly

Usage: set key value

Goodbye!
";
    assert_eq!(numberless(&said), expected);
    assert!(!well, "the exit code reports a failure");
    servers_by_number(&cluster, &arguments);
}

fn servers_count_the_requests_that_show_their_number(arguments: &[&str]) {
    let (said, _) = session(arguments, "stats\nmset a 1 b 2 c 3 d 4 e 5 f 6 g 7 h 8\nstats\n");
    let counts = said.lines().filter_map(|line| line.strip_prefix("  SET: "));
    let counts: Vec<usize> = counts.map(|count| count.parse().unwrap()).collect();
    for at in 0..3 {
        let shown = said.matches(&format!("(Server {})\n  Key set", at + 1)).count();
        assert_eq!(counts[3 + at] - counts[at], shown, "{said}");
    }
}

fn servers_by_number(cluster: &Cluster, arguments: &[&str]) {
    let (said, well) = session(arguments, "servers\nkeys\nstats 2\nkeys 4\n");
    assert!(!well, "there is no fourth server");
    let wide = "=".repeat(70);
    let narrow = "=".repeat(61);
    assert!(
        said.starts_with(&format!("{wide}\nSERVER CONFIGURATION\n{wide}\nServer 1: ")),
        "{said}"
    );
    assert!(said.contains("Total Servers: 3\nSharding: Enabled (Consistent Hashing)\n"), "{said}");
    assert!(said.contains("Retry Policy: 3 retries with 0.5s delay\n"), "{said}");
    for at in 0..3 {
        let number = at + 1;
        let port = cluster.lines_address(at).port();
        let title = format!(
            "{narrow}\nServer {number} (Port {port})\n{narrow}\n✓ SUCCESS (Server {number})\n  Keys ("
        );
        assert!(said.contains(&title), "{said}");
    }
    assert_eq!(said.matches("Keys (1): user:alice").count(), 1, "{said}");
    assert!(said.contains("✓ SUCCESS (Server 2)\n  Total Requests: "), "{said}");
    assert!(said.contains("  Keys with TTL: "), "{said}");
    assert!(said.contains("There is no server 4\n"), "{said}");
    servers_count_the_requests_that_show_their_number(arguments);
    let (said, _) = session(&[arguments, &["--json"]].concat(), "get user:alice\n");
    assert!(
        said.starts_with(r#"{"status":"success","key":"user:alice","value":"Alice","ttl":"#),
        "{said}"
    );
}

#[test]
fn a_dead_server_is_retried_before_another_one() {
    let mut cluster = Cluster::start(3, SEVERAL);
    let servers: Vec<_> = (0..3).map(|at| cluster.lines_address(at).to_string()).collect();
    // The client tries the first server first for the key "c".
    assert_eq!(u32::from(b'c') % 3, 0);
    let all = servers.join(",");
    let (said, well) = session(&["--servers", &all], "set c 0\n");
    assert!(well, "{said}");
    cluster.kill(0);
    let quick = ["--retry-delay-ms", "10"];
    let (said, well) = session(&[&["--servers", &all], &quick[..]].concat(), "set c 1\n");
    assert!(well, "{said}");
    let begins = "[RETRY] Server 1 failed, retrying... (1/3)\n✓ SUCCESS (Server ";
    assert!(said.starts_with(begins), "{said}");
    let (said, well) = session(&[&["--servers", &servers[0]], &quick[..]].concat(), "get a\n");
    assert!(!well);
    let expected = "\
[RETRY] Server 1 failed, retrying... (1/3)
[RETRY] Server 1 failed, retrying... (2/3)
[RETRY] Server 1 failed, retrying... (3/3)
✗ ERROR (Server 1)
  Server 1 unavailable after 3 retries

";
    assert_eq!(said, expected);
}

#[test]
fn commands_from_a_pipe_are_run() {
    let cluster = Cluster::start(1, &[]);
    let port = cluster.address(0).port().to_string();
    let (said, well) = session(&["-p", &port], "set a 1\nincr a\nmget a b\n");
    assert_eq!((said.as_str(), well), ("OK\n2\n2\n\n", true));
    let (said, well) = session(&["-p", &port, "--json"], "mget a b\nhget\n");
    assert_eq!(said.lines().next(), Some(r#"["2",null]"#));
    assert!(said.contains(r#"{"error":"ERR"#) && !well, "{said}");
}

#[test]
fn flags_have_the_meaning_of_redis_cli() {
    let cluster = Cluster::start(3, &["--password", "p@ss", "--partitions", "8"]);
    let uri = |port: u16| format!("redis://default:p%40ss@127.0.0.1:{port}/3");
    let uri = uri(cluster.address(0).port());
    let said =
        |arguments: &[&str], lines: &str| session(&[&["-u", &uri], arguments].concat(), lines);
    assert_eq!(said(&["-r", "3", "incr", "n"], ""), ("1\n2\n3\n".to_owned(), true));
    assert_eq!(said(&["--no-raw", "get", "n"], ""), ("\"3\"\n".to_owned(), true));
    assert_eq!(said(&["-x", "set", "word"], "a\nb"), ("OK\n".to_owned(), true));
    assert_eq!(said(&["--raw", "get", "word"], ""), ("a\nb\n".to_owned(), true));
    assert_eq!(said(&["--scan", "--pattern", "w*"], ""), ("word\n".to_owned(), true));
    let (info, well) = said(&["--no-raw", "info", "server"], "");
    assert!(
        well && info.starts_with("# Server\r\nredis_version:"),
        "INFO is shown as text: {info}"
    );

    let port = cluster.cluster_address(0).port().to_string();
    let lines: Vec<_> = (0..20).map(|at| format!("set key:{at} {at}\n")).collect();
    let lines = lines.concat();
    let login = ["-p", &port, "--pass", "p@ss"];
    // At first one node may lead all partitions.
    until("some keys are led elsewhere", || (!session(&login, &lines).1).then_some(()));
    assert_eq!(session(&[&login[..], &["-c"]].concat(), &lines), ("OK\n".repeat(20), true));
}

#[test]
fn unknown_flags_are_named_and_a_closed_pipe_is_no_panic() {
    let run = |line: &str| {
        let line = line.replace("driftless", &binary().display().to_string());
        let output = Command::new("sh").args(["-c", &line]).output().expect("there is a shell");
        (output.status.success(), String::from_utf8(output.stderr).expect("the output is UTF-8"))
    };
    let (well, said) = run("driftless cli --bigkeys");
    let refused = "driftless: --bigkeys is not supported: see `driftless cli --help`\n";
    assert_eq!((well, said.as_str()), (false, refused));
    // The reader is gone before the first line is written.
    let (_, said) = run("(sleep 0.2; driftless config list) | true");
    assert_eq!(said, "");
}

/// The sorted commands of a saved file, each with its keyspace.
fn saved(mut file: &[u8]) -> Vec<String> {
    let mut commands = Vec::new();
    let mut keyspace = String::new();
    while !file.is_empty() {
        let (reply, used) = Reply::parse(file).expect("it is RESP").expect("it is whole");
        file = &file[used..];
        let text = format!("{reply:?}");
        if text.contains("Bulk([83, 69, 76, 69, 67, 84])") {
            keyspace = text;
        } else if !text.starts_with("Array([Bulk([69, 67, 72, 79])") {
            // The marks, which are ECHO commands, differ in their time.
            commands.push(format!("{keyspace} {text}"));
        }
    }
    commands.sort_unstable();
    commands
}

#[test]
fn saved_keys_can_be_loaded_elsewhere() {
    let first = Cluster::start(3, SEVERAL);
    let second = Cluster::start(1, &["--partitions", "3"]);
    let from = first.address(1).port().to_string();
    let to = second.address(0).port().to_string();
    let mut lines =
        "set {soon} gone px 1\nset {later} kept ex 1000\nset \"\\x00\\r\\n\\xff\" \"\\xfe\\n\"\n"
            .to_owned();
    let large = "v".repeat(3 << 20);
    let _ = write!(lines, "set large {large}\nselect 3\nset three 3\nselect 15\n");
    for at in 0..3_000 {
        let _ = writeln!(lines, "set key:{at} {at} ex {}", 500 + at);
    }
    // Elections during the load may refuse some commands, so it is repeated.
    until("all is loaded", || load(first.address(0).port(), lines.as_bytes(), &[]).2.then_some(()));
    let directory = temp_dir().join(format!("driftless-save-{}", std::process::id()));
    fs::create_dir_all(&directory).expect("the system has a directory for temporary files");
    let path = |name: &str| directory.join(name).display().to_string();
    let (said, well) = session(&["-p", &from, "--json", "--save", &path("a")], "");
    assert_eq!((said.as_str(), well), ("{\"keys\":3004}\n", true));
    let file = fs::read(path("a")).expect("it is there");
    let (said, complaints, well) = load(second.address(0).port(), &file, &[]);
    assert!(well && said.starts_with("3012 commands: 3012 done, 0 failed"), "{said}{complaints}");
    let (_, well) = session(&["-p", &to, "--save", &path("b")], "");
    assert!(well);
    assert_eq!(saved(&file), saved(&fs::read(path("b")).expect("it is there")));
    let names: Vec<_> = fs::read_dir(&directory).expect("it is there").collect();
    assert_eq!(names.len(), 2, "no draft is left beside the files");
    let (_, well) = session(&["-p", &to, "--save", &path("no/such/directory")], "");
    assert!(!well);
    fs::remove_dir_all(&directory).expect("it is still there");
}

#[test]
fn saved_collections_keep_their_elements_and_deadlines() {
    let first = Cluster::start(1, &[]);
    let second = Cluster::start(1, &["--partitions", "3"]);
    let ports = [&first, &second].map(|cluster| cluster.address(0).port());
    let each = |text: &dyn Fn(u32) -> String| (0..2_500).map(text).collect::<String>();
    let members = each(&|at| format!(" {at}"));
    let fields = each(&|at| format!(" f:{at} {at}"));
    let scored = each(&|at| format!(" {}.5 m:{at}", at % 7));
    let lines = format!(
        "rpush list{members}\nsadd set{members}\nhset hash{fields}\nzadd zset{scored}\n\
         rpush ends \"\\xff\" \"\" a\npexpireat ends 4000000000000\n\
         hset session a 1 b 2 c 3\nhpexpireat session 4000000000001 fields 2 a b\n\
         hpexpireat hash 4000000000002 fields 1 f:2000\n"
    );
    until("all is loaded", || {
        let (_, _, well) = load(ports[0], format!("flushall\n{lines}").as_bytes(), &[]);
        well.then_some(())
    });
    let path = temp_dir().join(format!("driftless-collections-{}", std::process::id()));
    let (said, well) =
        session(&["-p", &ports[0].to_string(), "--save", &path.display().to_string()], "");
    assert!(well && said.starts_with("6 keys are saved"), "{said}");
    let file = fs::read(&path).expect("it is there");
    fs::remove_file(&path).expect("it is still there");
    // A list would grow with the second load if the file did not delete it first.
    for _ in 0..2 {
        until("all is loaded", || load(ports[1], &file, &[]).2.then_some(()));
    }
    let ordered = ["lrange list 0 -1", "zrange zset 0 -1 withscores", "lrange ends 0 -1"];
    let others = ["smembers set", "hgetall hash", "pexpiretime ends", "ttl list", "dbsize"];
    let fields = ["hpexpiretime session fields 3 a b c", "hpexpiretime hash fields 2 f:0 f:2000"];
    for command in ordered.into_iter().chain(others).chain(fields) {
        let replies = ports.map(|port| {
            let (said, well) = session(&["-p", &port.to_string(), "--json"], command);
            assert!(well, "{command}: {said}");
            let mut reply: Value = serde_json::from_str(&said).expect("the answer is JSON");
            if let (Value::Array(items), false) = (&mut reply, ordered.contains(&command)) {
                items.sort_unstable_by_key(Value::to_string);
            }
            reply
        });
        assert!(replies[0] == replies[1], "{command}");
    }
}

#[test]
fn saved_streams_keep_their_groups_and_pending_entries() {
    let first = Cluster::start(1, &[]);
    let second = Cluster::start(1, &[]);
    let ports = [&first, &second].map(|cluster| cluster.address(0).port());
    // Two pending entries are gone: one is trimmed, and one is deleted.
    let lines = "flushall\nxadd s 1 a 1\nxadd s 2 a 2 b 3\nxadd s 3 a 4\nxadd s 4 a 5\nxadd s 5 a 6\n\
                 xgroup create s g 0\nxgroup create s late $\nxgroup createconsumer s g idle\n\
                 xreadgroup group g ann count 3 streams s >\nxclaim s g bob 0 2 retrycount 7\n\
                 xtrim s minid 2\nxdel s 3 5\npexpireat s 4000000000000\nxadd empty maxlen 0 9 a 1\n";
    until("all is loaded", || load(ports[0], lines.as_bytes(), &[]).2.then_some(()));
    let (file, well) = session(&["-p", &ports[0].to_string(), "--save", "-"], "");
    assert!(well, "{file}");
    until("all is loaded", || load(ports[1], file.as_bytes(), &[]).2.then_some(()));
    for command in ["xinfo stream s full", "xinfo stream empty", "pexpiretime s"] {
        let replies = ports.map(|port| {
            let (said, well) = session(&["-p", &port.to_string()], command);
            assert!(well, "{command}: {said}");
            // No command sets the times of a consumer.
            let lines: Vec<&str> = said.lines().collect();
            let is_time = |at: usize| at > 0 && lines[at - 1].contains("-time");
            let kept = (0..lines.len()).filter(|at| !is_time(*at) && !lines[*at].contains("-time"));
            kept.map(|at| lines[at].to_owned()).collect::<Vec<_>>()
        });
        assert_ne!(replies[0], [] as [String; 0]);
        assert_eq!(replies[0], replies[1], "{command}");
    }
}

#[test]
fn the_status_of_a_cluster_needs_its_password() {
    let launched = Launched::start(1);
    let port = launched.port(0).to_string();
    let (said, _) = session(&["-p", &port], "acl setuser default >swordfish\n");
    assert_eq!(said, "OK\n");
    let (said, well) = launched.status_for(&[]);
    assert!(
        said.contains(
            "driftless: node 1: NOAUTH Authentication required.: see --user and --password"
        ),
        "{said}"
    );
    assert!(!well && said.contains(" up "), "{said}");
    let (said, well) = launched.status_for(&["--password", "herring"]);
    assert!(!well && said.contains("node 1: WRONGPASS "), "{said}");
    let (said, well) = launched.status_for(&["--password", "swordfish"]);
    assert!(well && said.contains(" up "), "{said}");
}

/// Runs the program in a folder. Returns its output, and whether it succeeded.
fn run_in(folder: &Path, arguments: &[&str]) -> (String, bool) {
    let output = Command::new(binary()).args(arguments).current_dir(folder).output();
    let output = output.expect("the program starts");
    let said = [output.stdout, output.stderr].concat();
    (String::from_utf8_lossy(&said).into_owned(), output.status.success())
}

#[test]
fn any_node_reports_the_state_of_the_cluster() {
    let mut launched = Launched::start(3);
    let port = launched.port(1).to_string();
    let status = |extra: &[&str]| run_in(&temp_dir(), &[&["status", "-p", &port], extra].concat());
    let (said, _) = until("all nodes are well", || Some(status(&[])).filter(|(_, well)| *well));
    assert!(said.contains("no problems") && said.matches(" alive ").count() == 3, "{said}");
    assert_eq!(said.matches(env!("CARGO_PKG_VERSION")).count(), 3, "each has a version: {said}");
    launched.kill(2);
    let (said, _) = until("a killed node is missed", || {
        Some(status(&[])).filter(|(said, well)| !well && said.contains("node 3 is dead"))
    });
    let row = said.lines().find(|line| line.contains(" dead ")).expect("it has a row");
    assert!(row.ends_with('-'), "unknown numbers are not shown as 0: {row}");
    assert_eq!(launched.status()[2].state, "down");
    let (json, _) = status(&["--json"]);
    let json: Value = serde_json::from_str(json.lines().next().expect("a line")).expect("JSON");
    assert_eq!(
        (&json["nodes"][2]["state"], &json["nodes"][2]["keys"]),
        (&"dead".into(), &Value::Null)
    );
}

#[test]
fn a_cluster_of_three_grows_to_five() {
    let mut launched = Launched::start_with_headroom(3, 5);
    launched.grow(5);
    let leads = |row: &Row| row.leads.is_some_and(|leads| leads >= 3);
    until("each node leads its share", || {
        (launched.status().iter().filter(|row| leads(row)).count() == 5).then_some(())
    });
}

#[test]
fn a_cluster_is_found_and_stopped_from_any_folder() {
    let folder = temp_dir().join(format!("driftless-folder-{}", std::process::id()));
    fs::create_dir_all(&folder).expect("the system has a directory for temporary files");
    let port = ports_in_a_row(1).to_string();
    let start = ["cluster", "start", "--nodes", "1", "--first-port", &port, "--data-dir", "here"];
    let (said, well) = run_in(&folder, &[&start[..], &["--detach"]].concat());
    assert!(well && said.contains("page: http://127.0.0.1:"), "{said}");
    let here = folder.join("here");
    let here = here.to_str().expect("the folder has a plain name");
    let (said, _) = run_in(&temp_dir(), &["cluster", "status", "--data-dir", here]);
    assert!(said.contains(" up "), "{said}");
    let (said, well) = run_in(&temp_dir(), &["cluster", "stop", "--data-dir", here]);
    assert!(well, "{said}");
    let (said, _) = run_in(&folder, &["cluster", "status", "--data-dir", "here"]);
    assert!(said.contains(" down "), "the node has stopped: {said}");
    fs::remove_dir_all(&folder).expect("the folder is still there");
}

#[test]
fn a_cluster_names_a_port_that_is_in_use_and_the_remedy() {
    let folder = temp_dir().join(format!("driftless-in-use-{}", std::process::id()));
    fs::create_dir_all(&folder).expect("the system has a directory for temporary files");
    let port = ports_in_a_row(1);
    let _taken = TcpListener::bind(("127.0.0.1", port)).expect("the port is free");
    let port = port.to_string();
    let start = ["cluster", "start", "--nodes", "1", "--first-port", &port, "--detach"];
    let (said, well) = run_in(&folder, &[&start[..], &["--data-dir", "here"]].concat());
    fs::remove_dir_all(&folder).expect("the folder is still there");
    assert!(!well, "{said}");
    for part in [&port, "the port is in use", "(--first-port)"] {
        assert!(said.contains(part), "{said}");
    }
}

/// Loads a file of commands. Returns the output, the errors, and whether the client succeeded.
fn load(port: u16, file: &[u8], arguments: &[&str]) -> (String, String, bool) {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    let name = format!("driftless-load-{}-{number}", std::process::id());
    let path = temp_dir().join(name);
    fs::write(&path, file).expect("the system has a directory for temporary files");
    let mut client = Command::new(binary());
    client.args(["cli", "-p", &port.to_string(), "--load"]).arg(&path).args(arguments);
    let output = client.output().expect("the client starts and ends");
    fs::remove_file(&path).expect("the file is still there");
    let text = |bytes| String::from_utf8(bytes).expect("the output is UTF-8");
    // On a slow machine, a load reports its progress.
    let complaints = text(output.stderr);
    let complaints =
        complaints.split_inclusive('\n').filter(|line| !line.starts_with("Progress: "));
    (text(output.stdout), complaints.collect(), output.status.success())
}

#[test]
fn commands_of_a_file_are_pipelined() {
    let cluster = Cluster::start(1, &[]);
    let port = cluster.address(0).port();
    let lines: Vec<_> = (0..50_000).map(|at| format!("set key:{at} \"value {at}\"\n")).collect();
    // Each time, the client has to wait at other places of the file.
    for _ in 0..by_volume(1, 5) {
        let (said, complaints, well) = load(port, lines.concat().as_bytes(), &[]);
        assert!(said.starts_with("50000 commands: 50000 done, 0 failed, in "), "{said}");
        assert_eq!((complaints.as_str(), well), ("", true));
    }
    let asked = "dbsize\nget key:49999\n";
    let (said, _) = session(&["-p", &port.to_string()], asked);
    assert_eq!(said, "50000\nvalue 49999\n");

    // Arrays, as `redis-cli --pipe` takes them, from the standard input.
    let arrays = "*3\r\n$3\r\nset\r\n$1\r\na\r\n$3\r\n1\n2\r\n*2\r\n$4\r\nincr\r\n$1\r\nb\r\n";
    let (said, well) = session(&["-p", &port.to_string(), "--load", "-", "--json"], arrays);
    assert_eq!((said.as_str(), well), ("{\"commands\":2,\"done\":2,\"failed\":0}\n", true));
}

#[test]
fn failed_commands_are_named_by_line() {
    let cluster = Cluster::start(1, &[]);
    let port = cluster.address(0).port();
    let file =
        b"set a text\n\nincr a\nset \"b\nget\nset c 1\n*1\r\n$4\r\nping\r\n*1\r\n:\r\nset d 1\n";
    let (said, complaints, well) = load(port, file, &[]);
    assert!(said.starts_with("7 commands: 3 done, 4 failed, in "), "{said}");
    assert!(!well, "the exit code reports a failure");
    let expected = "\
line 3: ERR value is not an integer or out of range
line 4: Invalid argument(s)
line 5: ERR wrong number of arguments for 'get' command
line 10: ERR Protocol error: expected '$', got ':': nothing from here on was sent
";
    assert_eq!(complaints, expected);
    let (_, complaints, _) = load(port, "incr a\n".repeat(1_000).as_bytes(), &[]);
    assert_eq!(complaints.lines().count(), 11);
    assert!(complaints.ends_with("\nand 990 more\n"), "{complaints}");
}

/// A server without pipelining: it answers each command before it reads the next. It closes the
/// connection after `max` commands.
fn slow_server(reply_bytes: usize, max: usize) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").expect("the machine has a free port");
    let port = listener.local_addr().expect("it is bound").port();
    std::thread::spawn(move || {
        let (stream, _) = listener.accept().expect("the client comes");
        let mut commands = BufReader::new(stream.try_clone().expect("a stream has two handles"));
        let mut stream = stream;
        let reply = format!("${reply_bytes}\r\n{}\r\n", "x".repeat(reply_bytes));
        for _ in 0..max {
            // `*2`, `$4`, `echo`, `$N`, the word
            let mut line = String::new();
            for _ in 0..5 {
                line.clear();
                if commands.read_line(&mut line).expect("the client sends text") == 0 {
                    return;
                }
            }
            stream.write_all(reply.as_bytes()).expect("the client takes its answers");
        }
    });
    port
}

#[test]
fn a_server_without_pipelining_causes_no_deadlock() {
    // Far more in both directions than the buffers of sockets.
    let word = "y".repeat(32 << 10);
    let lines = format!("echo {word}\n").repeat(1_000);
    let port = slow_server(32 << 10, usize::MAX);
    let (said, complaints, well) = load(port, lines.as_bytes(), &[]);
    assert!(said.starts_with("1000 commands: 1000 done, 0 failed, in "), "{said}{complaints}");
    assert!(well);
}

#[test]
fn a_closed_connection_ends_the_load_with_the_line() {
    let port = slow_server(10, 700);
    let (said, complaints, well) = load(port, "echo y\n".repeat(100_000).as_bytes(), &[]);
    let done: u32 = said.split(' ').next().and_then(|word| word.parse().ok()).expect("a number");
    assert!(done <= 700, "the server answered at most 700 commands: {said}");
    assert!(said.starts_with(&format!("{done} commands: {done} done, 0 failed, in ")), "{said}");
    assert!(complaints.starts_with(&format!("Error: line {}: ", done + 1)), "{complaints}");
    assert!(!well);
}
