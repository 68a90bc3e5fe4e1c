//! Libraries of other languages. Each is installed if it is missing, and counts until its input
//! ends.

use std::fs;
use std::io::{BufRead as _, BufReader, Lines};
use std::net::SocketAddr;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use driftless_tests::cargo::root;
use driftless_tests::counting::Counted;

use crate::Failure;

/// A running client.
pub(super) struct Library {
    /// With its version.
    pub(super) name: String,
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Library {
    /// `mode` is `plain` or `cluster`.
    pub(super) fn redis_py(mode: &str, protocol: SocketAddr) -> Result<Self, Failure> {
        let home = root().join("target/clients/python");
        let python = || Command::new(home.join("bin/python"));
        if !python().args(["-c", "import redis"]).output().is_ok_and(|it| it.status.success()) {
            run(Command::new("python3").args(["-m", "venv"]).arg(&home))?;
            run(python().args(["-m", "pip", "install", "--quiet", "redis"]))?;
        }
        Self::start("redis-py", python().args(["count.py", &protocol.port().to_string(), mode]))
    }

    /// Always in cluster mode.
    pub(super) fn ioredis(protocol: SocketAddr) -> Result<Self, Failure> {
        let home = root().join("target/clients");
        if !home.join("node_modules/ioredis").exists() {
            run(Command::new("npm")
                .args(["install", "--silent", "ioredis", "--prefix"])
                .arg(&home))?;
        }
        let mut node = Command::new("node");
        node.env("NODE_PATH", home.join("node_modules"));
        Self::start("ioredis", node.args(["count.cjs", &protocol.port().to_string()]))
    }

    /// Always in cluster mode. `None` without Go. With `GO111MODULE=off`, Go takes the library from
    /// `GOPATH` instead of the network.
    pub(super) fn go_redis(protocol: SocketAddr) -> Result<Option<Self>, Failure> {
        let home = root().join("target/clients/go");
        fs::create_dir_all(&home)?;
        let go = |words: &str| run(Command::new("go").args(words.split(' ')).current_dir(&home));
        let Ok(modules) = Command::new("go").args(["env", "GO111MODULE"]).output() else {
            println!("go-redis is left out, because Go is not installed");
            return Ok(None);
        };
        fs::copy(root().join("tests/ordinary_clients/count.go"), home.join("count.go"))?;
        if !modules.stdout.starts_with(b"off") {
            fs::write(home.join("go.mod"), "module count\ngo 1.21\n")?;
            go("mod tidy")?;
        }
        go("build -o count count.go")?;
        let mut count = Command::new(home.join("count"));
        Self::start("go-redis", count.arg(protocol.port().to_string())).map(Some)
    }

    /// The same, if it knows `SMIGRATED`.
    pub(super) fn recent_go_redis(protocol: SocketAddr) -> Result<Option<Self>, Failure> {
        let Some(library) = Self::go_redis(protocol)? else { return Ok(None) };
        let version = library.name.split([' ', '.']).filter_map(|part| part.parse::<u32>().ok());
        if version.ge([9, 18]) {
            return Ok(Some(library));
        }
        println!("{} is left out, because SMIGRATED needs 9.18", library.name);
        library.stop().map(|_| None)
    }

    /// Starts a client, and waits until it is connected. Then it prints its version.
    fn start(name: &str, command: &mut Command) -> Result<Self, Failure> {
        command.current_dir(root().join("tests/ordinary_clients"));
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut lines = BufReader::new(process.stdout.take().expect("it is piped")).lines();
        let version = lines.next().ok_or_else(|| format!("{name} does not connect"))??;
        Ok(Self { name: format!("{name} {version}"), process, lines })
    }

    pub(super) fn stop(mut self) -> Result<Counted, Failure> {
        drop(self.process.stdin.take());
        let line = self.lines.next().ok_or_else(|| format!("{} has failed", self.name))??;
        // After `MOVING`, a timer keeps redis-py alive for half a minute.
        self.process.kill()?;
        self.process.wait()?;
        let (replied, errors, wrong, longest_ms) = serde_json::from_str(&line)?;
        Ok(Counted { replied, errors, wrong, longest: Duration::from_millis(longest_ms) })
    }
}

fn run(command: &mut Command) -> Result<(), Failure> {
    if command.status()?.success() { Ok(()) } else { Err(format!("{command:?} failed").into()) }
}
