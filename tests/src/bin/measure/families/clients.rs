//! A client for each way to a node. All fail on an error reply.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, ChildStdout, Stdio};
use std::time::Duration;

use driftless::reply::bytes_to_json;
use driftless_tests::cargo::root;
use driftless_tests::http::Kept;
use driftless_tests::process::processor_time;
use serde_json::{Value, json};
use tokio::runtime::{Builder, Runtime};

use super::load::Command;
use crate::Failure;

/// Sends all commands at once by the Redis protocol, and returns their replies.
pub(super) fn pipeline(
    connection: &mut redis::Connection,
    commands: &[Command],
) -> Result<Vec<redis::Value>, Failure> {
    let mut pipeline = redis::pipe();
    for command in commands {
        let mut encoded = redis::Cmd::new();
        for word in command {
            redis::RedisWrite::write_arg(&mut encoded, word);
        }
        pipeline.add_command(encoded);
    }
    Ok(pipeline.query(connection)?)
}

/// A client that waits for each reply.
pub(super) trait Client {
    fn send(&mut self, commands: &[Command]) -> Result<(), Failure>;

    /// The CPU time of a client library of ours so far.
    fn library_time(&self) -> Option<Duration> {
        None
    }
}

impl Client for redis::Connection {
    fn send(&mut self, commands: &[Command]) -> Result<(), Failure> {
        commands.chunks(1).try_for_each(|command| pipeline(self, command).map(drop))
    }
}

impl Client for Kept {
    fn send(&mut self, commands: &[Command]) -> Result<(), Failure> {
        for command in commands {
            let body = serde_json::to_vec(&to_json(command))?;
            let headers = [("content-type", "application/json")];
            let response = self.ask("POST", "/command", &headers, &body)?;
            if response.status != 200 {
                return Err(String::from_utf8_lossy(&response.body).into());
            }
        }
        Ok(())
    }
}

/// The line protocol, with JSON requests.
pub(super) struct Lines(BufReader<TcpStream>);

impl Lines {
    pub(super) fn connect(address: SocketAddr) -> Result<Self, Failure> {
        Ok(Self(BufReader::new(TcpStream::connect(address)?)))
    }
}

impl Client for Lines {
    fn send(&mut self, commands: &[Command]) -> Result<(), Failure> {
        for command in commands {
            let words = to_json(command);
            let request = json!({"command": words[0], "args": words[1..]});
            self.0.get_mut().write_all(format!("{request}\n").as_bytes())?;
            let mut reply = String::new();
            self.0.read_line(&mut reply)?;
            if !reply.starts_with(r#"{"status":"success""#) {
                return Err(reply.into());
            }
        }
        Ok(())
    }
}

/// The Rust client, which speaks gRPC.
pub(super) struct Rust {
    client: driftless_client::Client,
    runtime: Runtime,
    time: Duration,
}

impl Rust {
    pub(super) fn connect(address: SocketAddr) -> Result<Self, Failure> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let client = runtime.block_on(driftless_client::Client::connect([address.to_string()]))?;
        Ok(Self { client, runtime, time: Duration::ZERO })
    }
}

impl Client for Rust {
    fn send(&mut self, commands: &[Command]) -> Result<(), Failure> {
        let commands = commands.to_vec();
        let begun = processor_time(std::process::id());
        for command in commands {
            self.runtime.block_on(self.client.call(command))?;
        }
        self.time += processor_time(std::process::id()).saturating_sub(begun);
        Ok(())
    }

    fn library_time(&self) -> Option<Duration> {
        Some(self.time)
    }
}

/// The Python client of this checkout, which speaks HTTP.
pub(super) struct Python {
    process: Child,
    output: BufReader<ChildStdout>,
    time: Duration,
}

impl Python {
    pub(super) fn connect(address: SocketAddr) -> Result<Self, Failure> {
        let mut python = std::process::Command::new("python3");
        python.args(["-B", "-c", include_str!("client.py"), &address.to_string()]);
        python.env("PYTHONPATH", root().join("node/python/src"));
        let process = python.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut process = process.map_err(|error| format!("cannot run python3: {error}"))?;
        let output = BufReader::new(process.stdout.take().expect("it is piped"));
        Ok(Self { process, output, time: Duration::ZERO })
    }
}

impl Client for Python {
    fn send(&mut self, commands: &[Command]) -> Result<(), Failure> {
        let line: Value = commands.iter().map(to_json).collect();
        let input = self.process.stdin.as_mut().expect("it is piped");
        input.write_all(format!("{line}\n").as_bytes())?;
        let mut seconds = String::new();
        if self.output.read_line(&mut seconds)? == 0 {
            return Err("the Python client has ended. It needs the package urllib3".into());
        }
        self.time += Duration::from_secs_f64(seconds.trim().parse()?);
        Ok(())
    }

    fn library_time(&self) -> Option<Duration> {
        Some(self.time)
    }
}

impl Drop for Python {
    /// It ends with its input, which `wait` closes.
    fn drop(&mut self) {
        let _ = self.process.wait();
    }
}

fn to_json(command: &Command) -> Vec<Value> {
    command.iter().map(|word| bytes_to_json(word)).collect()
}
