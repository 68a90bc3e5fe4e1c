//! The ways to name a cluster: flags, a URL, a connection file, and the variable for either.
//!
//! No test leaves the address out, because another program may listen at the usual one.

mod failover;
mod files;
mod precedence;

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::{fs, thread};

use driftless::reply::Reply;
use driftless::reply::value::elements;
use driftless_tests::cluster::{Cluster, binary};

/// How a run of the program has ended.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) code: Option<i32>,
    pub(crate) output: String,
    pub(crate) errors: String,
}

/// Runs a line of words, of which the first may set variables, as in a shell.
pub(crate) fn run(line: &str, input: &str) -> Ended {
    let mut command = Command::new(binary());
    command.env_clear();
    let mut words = line.split(' ').peekable();
    while let Some(variable) = words.next_if(|word| word.starts_with("DRIFTLESS_")) {
        let (name, value) = variable.split_once('=').unwrap();
        command.env(name, value);
    }
    command.args(words).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let ended = child.wait_with_output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Ended { code: ended.status.code(), output: text(ended.stdout), errors: text(ended.stderr) }
}

/// Writes a file that goes with the directory of a cluster, and returns its path.
fn write(cluster: &Cluster, name: &str, bytes: impl AsRef<[u8]>) -> String {
    let path = cluster.log_path(0).with_file_name(name);
    fs::write(&path, bytes).unwrap();
    path.display().to_string()
}

/// Servers that note the commands that they get.
#[derive(Default)]
struct Fakes(Arc<Mutex<Vec<String>>>);

/// The reply of a fake to a command. `None` closes the connection.
type Replies = fn(&str) -> Option<&'static str>;

const AGREES: Replies =
    |command| Some(if command.starts_with("INFO") { "$0\r\n\r\n" } else { "+OK\r\n" });

impl Fakes {
    fn start(&self, name: &'static str, replies: Replies) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let heard = Arc::clone(&self.0);
        thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let heard = Arc::clone(&heard);
                thread::spawn(move || {
                    while let Some(command) = next_command(&mut stream) {
                        heard.lock().unwrap().push(format!("{name} {command}"));
                        let Some(reply) = replies(&command) else { break };
                        _ = stream.write_all(reply.as_bytes());
                    }
                });
            }
        });
        address
    }

    /// The commands since the last call, except for INFO.
    fn heard(&self) -> String {
        let mut all = std::mem::take(&mut *self.0.lock().unwrap());
        all.retain(|line| !line.contains("INFO"));
        all.join(", ")
    }
}

fn next_command(stream: &mut TcpStream) -> Option<String> {
    let mut bytes = Vec::new();
    let mut byte = [0];
    loop {
        stream.read_exact(&mut byte).ok()?;
        bytes.extend(byte);
        if let Some((command, _)) = Reply::parse(&bytes).ok()? {
            return String::from_utf8(elements(command)?.join(&b' ')).ok();
        }
    }
}
