//! The program under the names `redis-cli` and `valkey-cli`.
//!
//! The real `redis-cli` has written the results in `transcript.txt`. To record them anew, put its
//! absolute path into `DRIFTLESS_TEST_REDIS_CLI`, and run the first test.

mod mocks;

use std::fmt::Write as _;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use driftless_tests::cargo::root;
use driftless_tests::cluster::{Cluster, binary, free_port, until};

/// Runs lines of the shell in a folder that has the client under both names. `cli` is short for
/// `redis-cli -p "$PORT"`, and nothing listens on the port `$CLOSED`.
pub(crate) struct Shell {
    folder: PathBuf,
    port: String,
    closed: String,
}

impl Shell {
    /// For the first node of a cluster, which also removes the folder.
    pub(crate) fn at(cluster: &Cluster) -> Self {
        Self::with_client(cluster, binary())
    }

    fn with_client(cluster: &Cluster, client: &Path) -> Self {
        let folder = cluster.log_path(0).with_file_name("shell");
        fs::create_dir(&folder).expect("the cluster has a folder");
        for (name, program) in
            [("redis-cli", client), ("valkey-cli", client), ("driftless", binary())]
        {
            symlink(program, folder.join(name)).expect("the folder is empty");
        }
        let port = cluster.address(0).port().to_string();
        Self { folder, port, closed: free_port().to_string() }
    }

    /// The output, the errors and the exit code of a line, as the transcript has them.
    pub(crate) fn run(&self, line: &str) -> String {
        let output = self.command(line).output().expect("there is a shell");
        let mut result = String::new();
        for (name, bytes) in [("out", output.stdout), ("err", output.stderr)] {
            for line in bytes.split_inclusive(|byte| *byte == b'\n') {
                let line = line.escape_ascii().to_string();
                writeln!(result, "{name} {}", line.replace("\\'", "'").replace("\\\"", "\""))
                    .unwrap();
            }
        }
        writeln!(result, "exit {}", output.status.code().expect("no signal ends it")).unwrap();
        result.replace(&format!(":{}", self.closed), ":$CLOSED")
    }

    /// Each line gives its result, in which ` | ` parts the lines.
    pub(crate) fn check(&self, cases: &[(&str, &str)]) {
        for (line, expected) in cases {
            assert_eq!(self.run(line).trim_end().replace('\n', " | "), *expected, "{line}");
        }
    }

    fn command(&self, line: &str) -> Command {
        let mut shell = Command::new("/bin/sh");
        shell.arg("-c").arg(format!("cli() {{ redis-cli -p \"$PORT\" \"$@\"; }}; {line}"));
        shell.current_dir(&self.folder).stdin(Stdio::null()).env_clear();
        shell.env("PATH", format!("{}:/usr/bin:/bin", self.folder.display()));
        shell.env("PORT", &self.port).env("CLOSED", &self.closed);
        shell
    }
}

fn node() -> Cluster {
    Cluster::start_steady(1, &["--fsync", "never"])
}

#[test]
fn output_and_exit_codes_are_those_of_redis_cli() {
    let path = root().join("tests/tests/nodes/redis_cli/transcript.txt");
    let recorded = fs::read_to_string(&path).expect("it is text");
    let real = env::var_os("DRIFTLESS_TEST_REDIS_CLI").map(PathBuf::from);
    let mut cluster = node();
    let shell = Shell::with_client(&cluster, real.as_deref().unwrap_or(binary()));
    let is_result = |line: &&str| ["out ", "err ", "exit "].iter().any(|it| line.starts_with(it));
    let mut played = String::new();
    for line in recorded.lines().filter(|line| !is_result(line)) {
        let result = line.strip_prefix("$ ").map_or_default(|line| shell.run(line));
        played.extend([line, "\n", &result]);
        assert!(real.is_some() || recorded.starts_with(&played), "{line}\n{result}");
    }
    match real {
        Some(_) => fs::write(&path, &played).expect("the transcript can be written"),
        None => assert_eq!(played, recorded),
    }
    until("the last line has stopped the node", || cluster.has_ended(0).then_some(()));
}

#[test]
fn a_command_never_runs_in_another_keyspace() {
    let cluster = node();
    Shell::at(&cluster).check(&[
        ("cli set a 1", r"out OK\n | exit 0"),
        ("cli -n 20 flushdb", r"err SELECT 20 failed: ERR DB index is out of range\n | exit 1"),
        ("echo flushdb | cli -n 20 2>/dev/null", "exit 0"),
        ("cli -n one flushdb", r"err Invalid number for -n.\n | exit 1"),
        ("REDISCLI_AUTH=needless cli -n 1 flushdb 2>/dev/null", r"out OK\n | exit 0"),
        ("printf 'connect 127.0.0.1 %s\nflushdb\n' $CLOSED | cli 2>/dev/null", "exit 0"),
        ("cli get a", r"out 1\n | exit 0"),
    ]);
}

#[test]
fn each_name_has_its_variables() {
    let cluster = Cluster::start(1, &["--password", "secret"]);
    let pong = r"out PONG\n | exit 0";
    let shell = Shell::at(&cluster);
    let serves = || shell.run("REDISCLI_AUTH=secret cli -e set a 1").ends_with("exit 0\n");
    until("the node serves", || serves().then_some(()));
    shell.check(&[
        ("VALKEYCLI_AUTH=secret REDISCLI_AUTH=no valkey-cli -p $PORT ping", pong),
        ("VALKEYCLI_AUTH=no REDISCLI_AUTH=secret cli ping", pong),
        ("REDISCLI_AUTH=secret VALKEYCLI_PORT=$PORT valkey-cli ping", pong),
        ("VALKEYCLI_AUTH=secret VALKEYCLI_USER=nobody cli ping", pong),
        ("valkey-cli --no-auth-warning -u valkey://:secret@127.0.0.1:$PORT ping", pong),
        ("REDISCLI_AUTH=secret driftless redis-cli -h 127.0.0.1 -p $PORT ping", pong),
        ("redis-cli --version | cut -d. -f1", r"out redis-cli 7\n | exit 0"),
        ("valkey-cli -v | cut -d. -f1", r"out valkey-cli 7\n | exit 0"),
    ]);
}

#[test]
fn a_missing_flag_is_refused_with_what_takes_its_place() {
    let cluster = Cluster::reserved(1);
    let shell = Shell::at(&cluster);
    for (flags, instead) in [
        ("--rdb dump.rdb", "driftless cli --save"),
        ("--cluster check", "driftless ring"),
        ("--bigkeys", "MEMORY USAGE"),
        ("--askpass ping", "REDISCLI_AUTH"),
    ] {
        let result = shell.run(&format!("cli {flags}"));
        let flag = flags.split(' ').next().unwrap();
        assert!(
            result.starts_with(&format!("err Driftless does not support {flag}: ")),
            "{result}"
        );
        assert!(result.contains(instead) && result.ends_with("exit 1\n"), "{result}");
    }
}

#[test]
fn subscribers_and_monitors_print_until_the_server_ends() {
    let mut cluster = node();
    let shell = Shell::at(&cluster);
    let cases = [
        ("subscribe news", "subscribe\nnews\n1\n", "message\nnews\nhello\n"),
        ("--json psubscribe 'n*'", "[\"psubscribe\",\"n*\",1]\n", "\"n*\",\"news\",\"hello\"]\n"),
        ("--no-raw monitor", "OK\n", "] \"publish\" \"news\" \"hello\"\n"),
    ];
    let listeners = cases.map(|(words, first, then)| {
        let mut command = shell.command(&format!("cli {words}"));
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        let mut read_until = move |end: &str| {
            let mut text = String::new();
            while !text.ends_with(end) {
                assert!(output.read_line(&mut text).unwrap() > 0, "{words}: {text}");
            }
        };
        read_until(first);
        (child, read_until, then)
    });
    shell.check(&[("cli publish news hello", r"out 2\n | exit 0")]);
    let children = listeners.map(|(child, mut read_until, then)| {
        read_until(then);
        child
    });
    cluster.kill(0);
    for child in children {
        let output = child.wait_with_output().unwrap();
        assert_eq!(
            String::from_utf8_lossy(&output.stderr),
            "Error: Server closed the connection\n"
        );
        assert_eq!(output.status.code(), Some(1));
    }
}
