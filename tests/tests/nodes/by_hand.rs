//! What a user tries on a local cluster: the failure of one node, and a scratch node beside it.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use driftless_core::budget::{Budget, Holder};
use driftless_tests::cluster::{binary, until};
use driftless_tests::launched::ports_in_a_row;
use rustix::process::{Pid, Signal, kill_process};

/// An empty folder, and the commands that run in its terminals.
struct Terminals {
    folder: PathBuf,
    running: Vec<Child>,
}

impl Terminals {
    fn new(name: &str) -> Self {
        let name = format!("driftless-by-hand-{name}-{}", std::process::id());
        let folder = std::env::temp_dir().join(name);
        fs::create_dir_all(&folder).unwrap();
        Self { folder, running: Vec::new() }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(binary());
        command.args(line.split(' ')).current_dir(&self.folder);
        command
    }

    /// The output of a command, as an error if the command fails.
    fn run(&self, line: &str) -> Result<String, String> {
        let output = self.command(line).output().unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        if output.status.success() { Ok(said) } else { Err(said) }
    }

    /// Starts a command that stays, and waits until it prints these words.
    fn open(&mut self, line: &str, words: &str) {
        let mut command = self.command(line);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        self.running.push(child);
        assert!(lines.any(|said| said.unwrap().contains(words)), "`{line}` has ended");
    }

    /// Sends the signal of Ctrl-C to these commands, and waits for their end.
    fn interrupt(&mut self) {
        for mut child in self.running.drain(..) {
            let _ = kill_process(Pid::from_child(&child), Signal::INT);
            let _ = child.wait();
        }
    }

    /// The state of each node of the cluster.
    fn states(&self) -> Vec<&'static str> {
        let (Ok(table) | Err(table)) = self.run("cluster status");
        let rows = table.lines().filter_map(|row| row.split_whitespace().nth(3));
        // A busy machine may keep a node from answering.
        let state = |cell| match cell {
            "up" | "silent" => Some("runs"),
            "down" => Some("down"),
            _ => None,
        };
        rows.filter_map(state).collect()
    }
}

impl Drop for Terminals {
    fn drop(&mut self) {
        self.interrupt();
        let _ = self.run("cluster stop --kill");
        let _ = fs::remove_dir_all(&self.folder);
    }
}

#[test]
fn one_node_stops_and_starts_while_the_others_stay_as_they_are() {
    let mut terminals = Terminals::new("failure");
    let port = ports_in_a_row(3);
    terminals.open(&format!("cluster start --first-port {port}"), "Ctrl-C");
    let log = |node: u32| terminals.folder.join(format!("data/cluster/node{node}.log"));
    let has_handed_over =
        |node| fs::read_to_string(log(node)).unwrap().contains("transfers its leaderships");

    assert_eq!(terminals.run("cluster stop 1 --kill").unwrap(), "node 1 is stopped\n");
    assert_eq!(terminals.states(), ["down", "runs", "runs"]);
    let set = format!("cli -p {} set greeting hello", port + 1);
    until("two nodes take a write", || terminals.run(&set).ok().filter(|it| it.contains("OK")));
    terminals.run("cluster stop 2").unwrap();
    until("node 2 logs its orderly stop", || has_handed_over(2).then_some(()));
    assert!(!has_handed_over(1), "a killed node has no time for that");
    for said in [1, 2, 3].map(|node| fs::read_to_string(log(node)).unwrap()) {
        assert!(!said.contains("lost lines"), "{said}");
    }

    assert!(terminals.run("cluster start 1").unwrap().starts_with("node 1 is ready"));
    assert_eq!(terminals.run("cluster start 1").unwrap(), "node 1 runs already\n");
    assert_eq!(terminals.states(), ["runs", "down", "runs"]);
    let get = format!("cli -p {port} get greeting");
    until("node 1 has the write", || terminals.run(&get).ok().filter(|it| it.contains("hello")));

    terminals.interrupt();
    assert_eq!(terminals.states(), ["down"; 3], "Ctrl-C stops the restarted node too");
}

#[test]
fn a_command_for_a_stopped_node_names_the_others() {
    let terminals = Terminals::new("hints");
    let port = ports_in_a_row(3);
    terminals.run(&format!("cluster start --detach --first-port {port}")).unwrap();
    terminals.run("cluster stop 1 --kill").unwrap();
    let hint =
        format!("try -p {} or -p {}, or run `driftless cluster start 1`", port + 1, port + 2);
    for command in ["status", "cli", "ring status"] {
        // The port of a killed node may stay open for a moment.
        let complaint = || terminals.run(&format!("{command} -p {port}")).err();
        until(&hint, || complaint().filter(|said| said.contains(&hint)));
    }
    terminals.run("cluster stop --kill").unwrap();
    let complaint = || terminals.run(&format!("status -p {port}")).err();
    until("all are down", || complaint().filter(|said| said.contains("data/cluster is stopped")));
}

#[test]
fn a_node_that_starts_with_other_variables_is_noticed() {
    let terminals = Terminals::new("variables");
    let port = ports_in_a_row(3);
    let run = |line: &str, variables: &[(&str, &str)]| {
        let output = terminals.command(line).envs(variables.iter().copied()).output().unwrap();
        (
            output.status.success(),
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
        )
    };
    let remembered = ("DRIFTLESS_RETENTION_S", "60");
    let first = [("DRIFTLESS_PASSWORD", "right"), ("DRIFTLESS_MAXMEMORY", "50mb"), remembered];
    assert!(run(&format!("cluster start --detach --first-port {port}"), &first).0);
    assert!(run("cluster stop 1", &first).0);
    let errors = run(&format!("cli -p {} info errorstats", port + 1), &first).1;
    assert!(errors.contains("Errorstats") && !errors.contains("NOAUTH"), "{errors}");
    let (is_started, said) = run("cluster start 1", &[("DRIFTLESS_PASSWORD", "typo")]);
    assert!(!is_started && said.contains("rejects DRIFTLESS_PASSWORD"), "{said}");
    let (is_started, said) = run("cluster start 1", &first[..1]);
    assert!(is_started && said.contains("DRIFTLESS_MAXMEMORY is not set here"), "{said}");
    assert!(!said.contains(remembered.0), "{said}");
}

#[test]
fn a_wrong_number_starts_and_stops_nothing() {
    let terminals = Terminals::new("numbers");
    let port = ports_in_a_row(1);
    let start = format!("cluster start --first-port {port}");
    assert!(terminals.run(&format!("{start} 3")).unwrap_err().contains("a count with --nodes"));
    assert!(!terminals.folder.join("data").exists());
    terminals.run(&format!("{start} --nodes 1 --detach")).unwrap();
    for line in ["cluster stop 0", "cluster stop 2 --kill", "cluster start 2"] {
        assert!(terminals.run(line).unwrap_err().contains("choose from 1 to 1"), "{line}");
    }
    assert_eq!(terminals.states(), ["runs"]);
}

#[test]
fn a_scratch_node_has_its_own_ports_and_keys() {
    let mut terminals = Terminals::new("scratch");
    let port = ports_in_a_row(2);
    let scratch = port + 1;
    terminals.run(&format!("cluster start --nodes 1 --first-port {port} --detach")).unwrap();
    terminals.open(&format!("serve --first-port {scratch}"), "is ready");
    terminals.run(&format!("health --first-port {scratch}")).unwrap();
    let ask = |port: u16, words: &str| terminals.run(&format!("cli -p {port} {words}")).ok();
    until("it takes a write", || ask(scratch, "set greeting hello").filter(|it| it.contains("OK")));
    until("the cluster lacks it", || ask(port, "exists greeting").filter(|it| it.trim() == "0"));
    assert!(terminals.folder.join(format!("data/port{scratch}/node.toml")).exists());
}

#[test]
fn the_nodes_of_a_local_cluster_share_the_memory_of_the_machine() {
    let terminals = Terminals::new("memory");
    let first = ports_in_a_row(4);
    let machine = driftless::system::shared_memory().unwrap();
    let check = |nodes: u16, sharers: u64| {
        let budget = Budget::of_process((machine / sharers).max(256 << 20));
        let limit = format!("maxmemory:{}", budget.share(Holder::Keys));
        for port in first..first + nodes {
            until(&limit, || {
                let info = terminals.run(&format!("cli -p {port} INFO memory")).ok()?;
                info.lines().any(|line| line.trim_end() == limit).then_some(())
            });
        }
    };
    terminals.run(&format!("cluster start --detach --first-port {first}")).unwrap();
    check(3, 3);
    terminals.run("cluster start --detach --nodes 4").unwrap();
    check(4, 3);
    terminals.run("cluster stop").unwrap();
    terminals.run("cluster start --detach").unwrap();
    check(4, 4);
}
