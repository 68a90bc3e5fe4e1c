//! Libraries of other languages. Each counts until its input ends.

use std::io::{BufRead as _, BufReader, Lines};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use driftless_tests::cargo::root;
use driftless_tests::counting::Counted;

use crate::Failure;

/// A running client.
pub(super) struct Library {
    pub(super) name: &'static str,
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

/// Installs the libraries, starts them, and waits until they are connected.
pub(super) fn start(cluster_port: u16, plain_port: u16) -> Result<Vec<Library>, Failure> {
    let installed = root().join("target/clients");
    let (python, modules) = (installed.join("python/bin/python"), installed.join("node_modules"));
    if !python.exists() || !modules.join("ioredis").exists() {
        run(Command::new("python3").args(["-m", "venv"]).arg(installed.join("python")))?;
        run(Command::new(&python).args(["-m", "pip", "install", "--quiet", "redis"]))?;
        run(Command::new("npm")
            .args(["install", "--silent", "ioredis", "--prefix"])
            .arg(&installed))?;
    }
    let start = |(name, mut command, script, mode): (_, Command, _, &str)| {
        let port = if mode == "plain" { plain_port } else { cluster_port };
        command
            .arg(root().join("tests/ordinary_clients").join(script))
            .args([&port.to_string(), mode]);
        command.env("NODE_PATH", &modules).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn()?;
        let mut lines = BufReader::new(process.stdout.take().expect("it is piped")).lines();
        lines.next().ok_or_else(|| format!("{name} does not connect"))??;
        Ok(Library { name, process, lines })
    };
    [
        ("redis-py", Command::new(&python), "count.py", "cluster"),
        ("plain redis-py at a node that stops", Command::new(&python), "count.py", "plain"),
        ("ioredis", Command::new("node"), "count.cjs", "cluster"),
    ]
    .into_iter()
    .map(start)
    .collect()
}

impl Library {
    pub(super) fn stop(mut self) -> Result<Counted, Failure> {
        drop(self.process.stdin.take());
        let line = self.lines.next().ok_or_else(|| format!("{} has failed", self.name))??;
        self.process.wait()?;
        let (answered, errors, wrong, longest_ms) = serde_json::from_str(&line)?;
        Ok(Counted { answered, errors, wrong, longest: Duration::from_millis(longest_ms) })
    }
}

fn run(command: &mut Command) -> Result<(), Failure> {
    if command.status()?.success() { Ok(()) } else { Err(format!("{command:?} failed").into()) }
}
