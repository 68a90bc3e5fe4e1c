//! A start that is refused changes nothing, a flag that is forgotten deletes nothing, and no flag
//! is ignored in silence.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::info::connect;
use driftless_tests::launched::{Launched, ports_in_a_row};
use driftless_tests::ring;
use redis::{Commands as _, cmd};

/// The standard error of a command, as an error if it has failed.
fn run(line: &str, path: &Path) -> Result<String, String> {
    let output = Command::new(binary()).args(line.split(' ')).arg(path).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    if output.status.success() { Ok(said) } else { Err(said) }
}

fn setting(url: &str, name: &str) -> String {
    let ask = || cmd("CONFIG").arg("GET").arg(name).query(&mut connect(url).ok()?).ok();
    let (_, value): (String, String) = until("the node answers", ask);
    value
}

#[test]
fn a_node_remembers_what_it_keeps_until_it_is_told_otherwise() {
    let names = ["retention-s", "backup-keep", "backup-keep-daily"];
    let flags = ["--retention-s=1h", "--backup-keep=99", "--backup-keep-daily=7"];
    let mut cluster = Cluster::start_steady(1, &flags);
    for (flags, wanted) in [
        (&[][..], ["3600", "99", "7"]),
        (&["--retention-s=0", "--backup-keep=24"], ["0", "24", "7"]),
        (&[], ["0", "24", "7"]),
    ] {
        cluster.kill(0);
        cluster.set_arguments(0, flags);
        cluster.restart(0);
        assert_eq!(names.map(|name| setting(&cluster.url(0), name)), wanted);
    }
}

#[test]
fn a_refused_change_of_engines_rewrites_nothing() {
    // One against one is a tie, which a node with unchanged settings would outlast.
    let mut cluster = Cluster::start(2, &["--partitions=2"]);
    ring::settled(&cluster, 0);
    cluster.kill(1);
    let folder = cluster.data_dir(1);
    let files = || ["node.toml", "engine-0"].map(|it| folder.join(it).metadata().unwrap().ino());
    let before = files();
    let peer = cluster.nodes_address(0).to_string();
    cluster.set_arguments(1, &["--node-num=2", "--peers", &peer, "--engines=2"]);
    let said = cluster.refusal(1);
    assert!(said.contains("setting engines: this node has 2"), "{said}");
    cluster.kill(0);
    let _taken = TcpListener::bind(cluster.address(1)).unwrap();
    assert!(cluster.refusal(1).contains("the port is in use"));
    assert_eq!(files(), before);
}

#[test]
fn a_local_cluster_takes_new_flags_or_refuses_them() {
    let mut cluster = Launched::start(1);
    let folder = cluster.directory().to_owned();
    let port = ports_in_a_row(2);
    let start = |flags: &str| run(&format!("cluster start --detach {flags} --data-dir"), &folder);
    let moved = format!("--fsync never --first-port {port}");
    let said = start(&moved).unwrap();
    assert!(said.contains("ignores fsync") && said.contains("ignores first-port"), "{said}");
    assert!(start("--engines 2").unwrap_err().contains("setting engines: stop the cluster"));
    cluster.stop();
    cluster.start_missing();
    assert_eq!(setting(&cluster.url(0), "fsync"), "always", "an ignored flag is not stored");
    cluster.stop();

    let stored = fs::read(folder.join("cluster.toml")).unwrap();
    let taken = TcpListener::bind(("127.0.0.1", port + 1)).unwrap();
    assert!(start(&format!("{moved} --nodes 2")).unwrap_err().contains("node 2: "));
    assert_eq!(fs::read(folder.join("cluster.toml")).unwrap(), stored);
    drop(taken);

    start(&moved).unwrap();
    let fsync = setting(&format!("redis://127.0.0.1:{port}"), "fsync");
    cluster.stop();
    assert_eq!(fsync, "never");
}

#[test]
fn the_client_names_flags_without_effect() {
    let cluster = Cluster::start_steady(1, &[]);
    let port = cluster.address(0).port();
    let file = cluster.log_path(0).with_extension("resp");
    let said = run(&format!("cli -p {port} -n 3 --pattern a* --save"), &file).unwrap();
    assert!(said.contains("ignores -n") && said.contains("ignores --pattern"), "{said}");
    let said = run(&format!("cli -p {port} --pattern a* --load"), &file).unwrap();
    assert!(said.contains("ignores --pattern, because a load writes all keys"), "{said}");
}

#[test]
fn the_prompt_keeps_its_keyspace_and_its_transaction_when_it_connects_again() {
    let cluster = Cluster::start_steady(1, &[]);
    let mut other = connect(&cluster.url(0)).unwrap();
    other.set::<_, _, ()>("precious", 1).unwrap();
    let mut prompt = Command::new(binary());
    prompt.args(["cli", "-p", &cluster.address(0).port().to_string()]);
    // Errors share the pipe, so that none leaves this test waiting for a line.
    let (output, writer) = std::io::pipe().unwrap();
    prompt.stdin(Stdio::piped()).stdout(writer.try_clone().unwrap()).stderr(writer);
    let mut prompt = { prompt }.spawn().unwrap();
    let mut input = prompt.stdin.take().unwrap();
    let lines = BufReader::new(output).lines().map(Result::unwrap);
    let mut lines = lines.filter(|line| !line.is_empty());
    for (line, reply, is_cut) in [
        ("select 3", "OK", true),
        ("flushdb", "OK", false),
        ("multi", "OK", true),
        ("set half 1", "QUEUED", false),
        ("exec", "EXECABORT", false),
        ("dbsize", "0", false),
    ] {
        writeln!(input, "{line}").unwrap();
        let said = lines.next().unwrap();
        assert!(said.starts_with(reply), "{line}: {said}");
        if is_cut {
            cmd("CLIENT").arg(&["KILL", "TYPE", "normal"]).exec(&mut other).unwrap();
            // A turn sends its replies before it closes sockets. This reply is of a later turn.
            cmd("PING").exec(&mut other).unwrap();
        }
    }
    drop(input);
    assert!(!prompt.wait().unwrap().success());
    assert_eq!(other.get("precious"), Ok(1));
}
