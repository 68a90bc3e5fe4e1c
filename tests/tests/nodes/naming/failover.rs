//! With several addresses, a tool tries the next one, but only before it has sent a command.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};

use driftless_tests::cluster::{Cluster, binary, free_port, until};

use super::{AGREES, Fakes, Replies, run, write};

const FULL: Replies = |_| Some("-ERR max number of clients reached\r\n");
const LOADS: Replies = |_| Some("-LOADING this node is loading\r\n");

#[test]
fn a_node_that_cannot_serve_gets_no_command() {
    let fakes = Fakes::default();
    let closed = format!("127.0.0.1:{}", free_port());
    let others = [FULL, LOADS, |_| None, |_| Some(""), |_| Some("HTTP/1.1 400\r\n")];
    let others = others.map(|replies| fakes.start("unfit", replies).to_string()).join(",");
    let good = fakes.start("good", AGREES);
    let ended = run(&format!("cli -u redis://{closed},{others},{good} INCR n"), "");
    assert_eq!((ended.code, &*fakes.heard()), (Some(0), "good INCR n"), "{ended:?}");
    assert_eq!(ended.errors.matches("driftless: skips 127.0.0.1:").count(), 6, "{ended:?}");

    let full = fakes.start("full", FULL);
    let ended = run(&format!("cli -u redis://{closed},{full} INCR n"), "");
    assert_eq!((ended.code, &*fakes.heard()), (Some(1), ""));
    assert!(ended.errors.starts_with(&format!("Could not connect to {closed}: Connection ref")));
    assert!(ended.errors.ends_with(&format!("; {full}: ERR max number of clients reached\n")));

    // If no node serves, one that answers tells why.
    let ended = run(&format!("cli -u redis://{closed},{} INCR n", fakes.start("loads", LOADS)), "");
    assert_eq!((ended.code, &*fakes.heard()), (Some(1), "loads INCR n"), "{ended:?}");
}

#[test]
fn a_wrong_password_goes_to_one_node() {
    let fakes = Fakes::default();
    let [a, b] = ["a", "b"].map(|name| fakes.start(name, |_| Some("-WRONGPASS no\r\n")));
    for tool in ["cli PING", "ring status", "status", "restore --last-flush", "follow --finish"] {
        let ended = run(&format!("DRIFTLESS_URL=redis://wrong@{a},{b} {tool}"), "");
        assert!(ended.errors.contains(&format!("{a}: WRONGPASS")), "{tool}: {ended:?}");
        let heard = fakes.heard();
        assert!(ended.code == Some(1) && !heard.contains("b "), "{tool}: {heard}");
    }
}

#[test]
fn a_lost_reply_repeats_no_write() {
    let fakes = Fakes::default();
    let dies = fakes.start("a", |command| AGREES(command).filter(|_| !command.ends_with(" n")));
    let line = format!("cli -u redis://{dies},{}", fakes.start("b", AGREES));
    let ended = run(&format!("{line} INCR n"), "");
    assert_eq!((ended.code, &*fakes.heard()), (Some(1), "a INCR n"));
    let ended = run(&line, "INCR n\nPING\n");
    assert_eq!((ended.code, &*fakes.heard()), (Some(1), "a INCR n, a PING"));
    assert!(ended.errors.contains("may have run or not"), "{ended:?}");
    run(&line, "GET n\n");
    assert_eq!(fakes.heard(), "a GET n, a GET n");
}

#[test]
fn all_tools_work_while_the_first_node_is_down() {
    let mut cluster = Cluster::start(3, &["--password=secret"]);
    (0..3).for_each(|at| cluster.await_caught_up(at));
    let all: Vec<_> = (0..3).map(|at| cluster.address(at).to_string()).collect();
    let file = write(&cluster, "file", format!("addresses = {all:?}\npassword = \"secret\""));

    let mut prompt = Command::new(binary());
    prompt.args(["cli", "-u", &file, "-n", "2"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut prompt = prompt.spawn().unwrap();
    let mut input = prompt.stdin.take().unwrap();
    let mut output = BufReader::new(prompt.stdout.take().unwrap()).lines();
    let mut ask = |line: &str| {
        writeln!(input, "{line}").unwrap();
        output.next().unwrap().unwrap()
    };
    assert_eq!(ask("INCR n"), "1");
    cluster.kill(0);
    let says = |tool: &str, text: &str| {
        let line = format!("DRIFTLESS_URL={file} {tool}");
        let ended = run(&line, "");
        (ended.output + &ended.errors).contains(text).then_some(())
    };
    until("another node leads", || says("cli SET k v", "OK"));
    assert_eq!(ask("INCR n"), "2", "the prompt goes on in its keyspace");
    drop(input);
    assert!(prompt.wait().unwrap().success());

    let backup = write(&cluster, "backup", "");
    for (tool, text) in [
        ("status", "3 nodes, "),
        ("ring nodes", "ring-voter"),
        ("cli --scan", "k\n"),
        (&format!("cli --save {backup}"), "2 keys are saved"),
        (&format!("cli --load {backup} --keys-only"), " 0 failed"),
        (&format!("compare redis://secret@{}", all[2]), "Both sides are equal"),
        ("follow --finish", "migration"),
        ("cli FLUSHDB", "OK"),
        ("restore --last-flush --yes", "1 of 1 keys are restored"),
    ] {
        until(tool, || says(tool, text));
    }

    // A node without its cluster leaves the work to another address.
    cluster.kill(1);
    let fakes = Fakes::default();
    let line = format!("cli -u redis://secret@{},{} PING", all[2], fakes.start("other", AGREES));
    let heard = until("the node is skipped", || {
        let ended = run(&line, "");
        let heard = fakes.heard();
        ended.errors.contains("cut off").then_some(heard)
    });
    assert_eq!(heard, "other AUTH secret, other PING");
}
