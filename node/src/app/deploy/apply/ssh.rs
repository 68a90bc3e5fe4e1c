//! The operator's own `ssh` to one machine: its tunnels, and its words if it fails.

use std::io::{self, BufRead as _, BufReader};
use std::net::{Ipv4Addr, TcpListener};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use crate::app::process::output::without_controls;

/// `ssh` takes the first value of an option, so these win over the operator's.
const OPTIONS: [&str; 3] = ["ConnectTimeout=15", "ServerAliveInterval=15", "RemoteCommand=none"];
/// The exit status of `ssh` for its own failures.
const FAILED: i32 = 255;
/// What `ssh` says if no machine has answered, in lower case. All else is a reply of some kind.
const SILENCE: [&str; 7] = [
    "connection refused",
    "timed out",
    "no route to host",
    "network is unreachable",
    "host is down",
    "could not resolve hostname",
    "open failed: connect failed",
];
/// A master process of `ssh` may keep its output open.
const LAST_WORDS_WITHIN: Duration = Duration::from_millis(300);

#[derive(Debug)]
pub(super) struct Ssh {
    process: Child,
    tunnels: Vec<u16>,
    /// The lines of its standard error.
    words: Receiver<String>,
}

/// Why a machine has no shell.
#[derive(Debug)]
pub(super) enum Closed {
    /// `ssh` has not reached it.
    Silent(String),
    Refused(String),
}

impl Ssh {
    /// Starts `sh` on a machine. Each target is an address there, which gets a port here.
    pub(super) fn start(
        name: &str,
        targets: &[String],
    ) -> io::Result<(Self, ChildStdin, ChildStdout)> {
        let mut ssh = Command::new("ssh");
        ssh.arg("-T").args(OPTIONS.iter().flat_map(|it| ["-o", it]));
        let listeners = targets.iter().map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)));
        let mut tunnels = Vec::new();
        for (listener, target) in listeners.collect::<io::Result<Vec<_>>>()?.iter().zip(targets) {
            let port = listener.local_addr()?.port();
            ssh.args(["-L", &format!("127.0.0.1:{port}:{target}")]);
            tunnels.push(port);
        }
        ssh.args([name, "sh"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = ssh.spawn()?;
        let input = process.stdin.take().expect("it is piped");
        let output = process.stdout.take().expect("it is piped");
        let errors = BufReader::new(process.stderr.take().expect("it is piped"));
        let (sender, words) = channel();
        std::thread::spawn(move || {
            for line in errors.split(b'\n').map_while(Result::ok) {
                let line = without_controls(String::from_utf8_lossy(&line).trim());
                // A tunnel fails whenever its node is down. Other lines may ask for a login.
                if !line.starts_with("channel ") {
                    eprintln!("{line}");
                }
                let _ = sender.send(line);
            }
        });
        Ok((Self { process, tunnels, words }, input, output))
    }

    pub(super) fn tunnels(&self) -> &[u16] {
        &self.tunnels
    }

    /// It has ended before its shell began. `printed` is its standard output.
    pub(super) fn failure(&mut self, host: &str, printed: &str) -> Closed {
        let status = self.process.wait().ok().and_then(|it| it.code());
        let words = std::iter::from_fn(|| self.words.recv_timeout(LAST_WORDS_WITHIN).ok());
        let printed = printed.lines().map(|it| without_controls(it.trim()));
        judge(host, status, &words.chain(printed).filter(|it| !it.is_empty()).collect::<Vec<_>>())
    }
}

impl Drop for Ssh {
    /// Waits until the machine has cleaned up and released its lock.
    fn drop(&mut self) {
        let _ = self.process.wait();
    }
}

fn judge(host: &str, status: Option<i32>, lines: &[String]) -> Closed {
    let is_silence = |line: &&String| SILENCE.iter().any(|it| line.to_lowercase().contains(it));
    if let Some(line) = lines.iter().find(is_silence).filter(|_| status == Some(FAILED)) {
        return Closed::Silent(format!("{host} does not answer ({line})"));
    }
    // The cause stands at the end, behind any banner.
    let last = lines[lines.len().saturating_sub(3)..].join(" ");
    Closed::Refused(format!("ssh has not logged in to {host}: {last}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_machine_that_gives_no_reply_is_silent() {
        for (status, said, is_silent) in [
            (FAILED, "ssh: connect to host db1 port 22: No route to host", true),
            (FAILED, "channel 0: open failed: connect failed: Connection refused", true),
            (FAILED, "Connection timed out during banner exchange", true),
            (FAILED, "Host key verification failed.", false),
            (FAILED, "ops@db1: Permission denied (publickey).", false),
            (142, "Please login as the user ubuntu rather than the user root.", false),
            (1, "Your session has timed out.", false),
        ] {
            let closed = judge("db1", Some(status), &[said.to_owned()]);
            assert_eq!(matches!(closed, Closed::Silent(_)), is_silent, "{said}");
            let (Closed::Silent(problem) | Closed::Refused(problem)) = closed;
            assert!(problem.contains(said), "{problem}");
        }
    }
}
