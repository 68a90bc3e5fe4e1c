//! A `redis-server` to compare with.

use std::env::temp_dir;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use driftless_tests::cluster::{free_port, until};

use crate::Failure;
use crate::costs::Server;

/// The version of a program, or an error that asks to install it.
pub(crate) fn version_of(program: &str) -> Result<String, Failure> {
    match Command::new(program).arg("--version").output() {
        Ok(output) => Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
        Err(error) => Err(format!(
            "`{program}` cannot be started ({error}): this comparison needs redis-server and \
             redis-benchmark; on Debian and Ubuntu: apt install redis-server redis-tools"
        )
        .into()),
    }
}

/// A redis-server. It writes nothing to disk, unless its options say so.
pub(crate) struct RedisServer {
    process: Child,
    port: u16,
}

impl RedisServer {
    pub(crate) fn start() -> Result<Self, Failure> {
        Self::start_with(&temp_dir().join("dump.rdb"))
    }

    /// Starts a server that reads this RDB file if it exists, and writes it at a SAVE.
    pub(crate) fn start_with(file: &Path) -> Result<Self, Failure> {
        Self::start_program(Path::new("redis-server"), file, &[])
    }

    /// The same for any program that takes the options of Redis, with some more of these.
    pub(crate) fn start_program(
        program: &Path,
        file: &Path,
        options: &[&str],
    ) -> Result<Self, Failure> {
        let port = free_port();
        let mut command = Command::new(program);
        command
            .args(["--port", &port.to_string(), "--bind", "127.0.0.1"])
            .args(["--save", "", "--appendonly", "no", "--dir"])
            .arg(file.parent().ok_or("the RDB file has no folder")?)
            .arg("--dbfilename")
            .arg(file.file_name().unwrap_or_default())
            .args(options);
        Self::spawn(&mut command, port)
    }

    /// Starts a server or a Sentinel with only the settings of a file, which names this port.
    pub(crate) fn start_configured(
        file: &Path,
        port: u16,
        options: &[&str],
    ) -> Result<Self, Failure> {
        Self::spawn(Command::new("redis-server").arg(file).args(options), port)
    }

    fn spawn(command: &mut Command, port: u16) -> Result<Self, Failure> {
        let process = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn()?;
        let redis = Self { process, port };
        until("redis-server takes connections", || TcpStream::connect(redis.address()).ok());
        Ok(redis)
    }

    pub(crate) fn address(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.port))
    }

    /// Whether the process has ended.
    pub(crate) fn has_ended(&mut self) -> bool {
        !matches!(self.process.try_wait(), Ok(None))
    }

    pub(crate) fn server(&self) -> Server {
        Server { process: self.process.id(), port: self.port }
    }
}

impl Drop for RedisServer {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
