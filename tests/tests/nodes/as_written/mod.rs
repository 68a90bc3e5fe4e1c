//! Command lines and files work as people write them.

mod files;
// Each cluster of these has a loopback address of its own, and macOS has only one.
#[cfg(target_os = "linux")]
mod one_node_down;
#[cfg(target_os = "linux")]
mod pages;
#[cfg(target_os = "linux")]
mod recipes;

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use driftless_tests::cluster::{TIMEOUT, binary};
use serde_json::Value;

/// The working and home folder of a test. Dropping it removes it.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Self {
        let name = format!("driftless-written-{name}-{}", std::process::id());
        let path = std::env::temp_dir().join(name);
        fs::create_dir_all(&path).expect("the system has a directory for temporary files");
        Self(path)
    }

    /// The program with the words of a line, and without the variables of this process.
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(binary());
        command.args(line.split(' ')).current_dir(&self.0).env_clear().env("HOME", &self.0);
        command
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the files and logs are in {}", self.0.display());
        } else {
            let _ = fs::remove_dir_all(&self.0);
        }
    }
}

/// Runs a program to its end. Returns all that it has printed.
fn run(command: &mut Command, input: &[u8]) -> String {
    let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = piped.spawn().expect("the program starts");
    process.stdin.take().expect("it is piped").write_all(input).expect("the input is short");
    let output = process.wait_with_output().expect("the program ends");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// Sends a line on a new connection. `None` if there is no reply.
fn say(address: SocketAddr, line: &str) -> Option<Value> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
    stream.write_all(format!("{line}\n").as_bytes()).ok()?;
    let reply = BufReader::new(stream).lines().next()?.ok()?;
    Some(serde_json::from_str(&reply).expect("an answer is JSON"))
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}
