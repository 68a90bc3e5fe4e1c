//! `cli --watch`: each change once and in order, through crashes and reshardings.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};

use driftless_tests::cluster::{Cluster, SEVERAL, TIMEOUT, binary, until};
use driftless_tests::ring;
use driftless_tests::running::Running;
use serde_json::{Value, json};

use crate::cli::session;

/// A client that watches the keys `w*`.
struct Watcher {
    client: Running,
    port: String,
    lines: Receiver<String>,
}

impl Watcher {
    fn start(cluster: &Cluster) -> Self {
        let port = cluster.address(0).port().to_string();
        let mut command = Command::new(binary());
        command.args(["cli", "-p", &port, "--json", "--watch", "w*"]).stdout(Stdio::piped());
        let mut client = Running::start(&mut command);
        let shown = BufReader::new(client.stdout.take().expect("it was asked to be piped"));
        let (tell, lines) = channel();
        std::thread::spawn(move || {
            shown.lines().map_while(Result::ok).try_for_each(|it| tell.send(it))
        });
        Self { client, port, lines }
    }

    fn write(&self, commands: &str) {
        let (said, well) = session(&["-p", &self.port], commands);
        assert!(well, "{said}");
    }

    /// The next change, without its time.
    fn next(&self) -> Value {
        parse(&self.lines.recv_timeout(TIMEOUT).expect("a change is shown"))
    }

    /// Writes until a change is shown, since earlier ones are not. All later ones must follow.
    fn expect_changes(&mut self) {
        let mut written = 0;
        let first = until("a change is shown", || {
            assert!(
                self.client.try_wait().expect("it is a child").is_none(),
                "the client has ended"
            );
            written += 1;
            self.write(&format!("set w {written}\nset other 1\n"));
            self.lines.try_recv().ok()
        });
        let first = parse(&first);
        let first: u64 = first["value"].as_str().expect("a text").parse().expect("a number");
        for value in first + 1..=written {
            let value = value.to_string();
            let expected = json!({"seen_ms": null, "change": "set", "key": "w", "value": value, "ends_at_ms": null});
            assert_eq!(self.next(), expected, "each once and in order");
        }
    }
}

fn parse(line: &str) -> Value {
    let mut change: Value = serde_json::from_str(line).expect("it says JSON");
    assert!(change["seen_ms"].as_u64().is_some_and(|seen| seen > 1_700_000_000_000), "{line}");
    change["seen_ms"].take();
    change
}

#[test]
fn watching_continues_after_a_crash_of_the_node() {
    let mut cluster = Cluster::start(1, SEVERAL);
    let mut watcher = Watcher::start(&cluster);
    watcher.expect_changes();
    cluster.kill(0);
    cluster.restart(0);
    watcher.write("del w\nset ww \"\\xff\"\n");
    let mut rest = [watcher.next()["change"].clone(), watcher.next()["change"].clone()];
    rest.sort_by_key(ToString::to_string);
    assert_eq!(rest, ["removed", "set"], "in two partitions, so in any order");
}

#[test]
fn watching_continues_and_begins_after_a_resharding() {
    let cluster = Cluster::start(1, &[]);
    ring::settled(&cluster, 0);
    // Its partition gets a number between the old and the new ones.
    ring::change(&cluster, &["set", "kind.3", "eventual"]);
    let mut watcher = Watcher::start(&cluster);
    watcher.expect_changes();
    ring::change(&cluster, &["set", "partitions", "3"]);
    watcher.expect_changes();
    Watcher::start(&cluster).expect_changes();
}
