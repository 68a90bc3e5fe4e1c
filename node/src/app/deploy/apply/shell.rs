//! A shell of root on one machine, through the operator's own `ssh` and `sudo`.
//!
//! One connection serves the whole run, so `sudo` asks once, and its end releases the lock.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::process::{ChildStdin, ChildStdout, Command};

use super::ssh::{Closed, Ssh};
use crate::app::deploy::init::advice::quoted;
use crate::app::process::output::without_controls;

const AGENT: &str = include_str!("agent.sh");
/// Begins each line that is meant for this program, and is not the output of a command.
const MARK: &str = "@driftless-apply:";
const PASSWORD_TRIES: usize = 3;

#[derive(Debug)]
pub(super) struct Shell {
    host: String,
    /// Closing it ends the shell, so it is dropped before `ssh` is waited for.
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    ssh: Ssh,
}

/// What a shell has printed up to a mark.
struct Reply {
    printed: String,
    /// The word behind the mark.
    word: String,
}

/// The password for `sudo`. The machines probably share it, so the operator types it once.
#[derive(Debug, Default)]
pub(super) struct SudoPassword(Option<String>);

impl Shell {
    /// Connects to the machine of a host, which `ssh` knows by `name`. Opens tunnels to the
    /// `targets`, becomes root, and takes the lock of the machine.
    pub(super) fn open(
        (host, name): (&str, &str),
        targets: &[String],
        password: &mut SudoPassword,
    ) -> Result<Self, Closed> {
        let started = Ssh::start(name, targets);
        let (ssh, input, output) =
            started.map_err(|error| Closed::Refused(format!("cannot run ssh: {error}")))?;
        let mut shell = Self { host: host.to_owned(), input, output: BufReader::new(output), ssh };
        shell.write(format!("exec 2>&1; echo; echo {MARK}$(id -u)\n").as_bytes());
        let user = shell.read_or_last_words();
        let user = user.map_err(|printed| shell.ssh.failure(host, &printed))?;
        if user.word != "0" {
            shell.become_root(password).map_err(Closed::Refused)?;
        }
        shell.prepare().map_err(Closed::Refused)?;
        Ok(shell)
    }

    fn become_root(&mut self, password: &mut SudoPassword) -> Result<(), String> {
        let sudo = format!("exec sudo -S -p '{MARK}password\n' sh -c 'echo {MARK}root; exec sh'");
        let mut reply = self.exchange(&sudo)?;
        for attempt in 0..PASSWORD_TRIES {
            if reply.word == "root" {
                break;
            }
            if attempt > 0 || password.0.is_none() {
                let typed = ask_for_password(&self.host).map_err(|error| {
                    format!("{}: sudo needs a password, and a terminal for it: {error}", self.host)
                })?;
                password.0 = Some(typed);
            }
            reply = self.exchange(password.0.as_deref().unwrap_or_default())?;
        }
        if reply.word == "root" { Ok(()) } else { Err(format!("{}: sudo refuses", self.host)) }
    }

    fn prepare(&mut self) -> Result<(), String> {
        self.exchange(&format!("{AGENT}\nexec 8<&0 9>>/run/driftless-apply.lock; echo {MARK}"))?;
        self.call(&["check_system"])?;
        let locked = self.exchange(&format!("(set -e; lock); printf '\\n{MARK}%s\\n' $?"))?;
        self.outcome(locked)?;
        self.exchange(&format!("trap clean_up EXIT; trap exit HUP PIPE TERM; echo {MARK}"))
            .map(drop)
    }

    pub(super) fn host(&self) -> &str {
        &self.host
    }

    /// The ports of this machine that lead to the targets.
    pub(super) fn tunnels(&self) -> &[u16] {
        self.ssh.tunnels()
    }

    /// Calls a function of the agent, and returns what it has printed.
    pub(super) fn call(&mut self, words: &[&str]) -> Result<String, String> {
        let reply = self.exchange(&line_of(words))?;
        self.outcome(reply)
    }

    /// The same for a function that reads bytes.
    pub(super) fn send(&mut self, words: &[&str], bytes: &[u8]) -> Result<String, String> {
        let length = bytes.len().to_string();
        let ready = format!("{MARK}ready");
        // The shell reads ahead, so it would swallow bytes that came with the command.
        let mut reply = self.exchange(&line_of(&[words, &[&length, &ready]].concat()))?;
        if reply.word == "ready" {
            self.write(bytes);
            reply = self.read()?;
        }
        self.outcome(reply)
    }

    fn outcome(&self, Reply { printed, word }: Reply) -> Result<String, String> {
        if word == "0" { Ok(printed) } else { Err(self.problem(&printed)) }
    }

    fn exchange(&mut self, line: &str) -> Result<Reply, String> {
        self.write(format!("{line}\n").as_bytes());
        self.read()
    }

    /// If the connection has ended, the next read says so, with the last words of the machine.
    fn write(&mut self, bytes: &[u8]) {
        let _ = self.input.write_all(bytes);
    }

    fn read(&mut self) -> Result<Reply, String> {
        let reply = self.read_or_last_words();
        reply.map_err(|printed| self.problem(&format!("{printed}\nthe connection has ended")))
    }

    fn read_or_last_words(&mut self) -> Result<Reply, String> {
        let mut printed = String::new();
        loop {
            let mut line = Vec::new();
            if !matches!(self.output.read_until(b'\n', &mut line), Ok(1..)) {
                return Err(printed);
            }
            let line = String::from_utf8_lossy(&line);
            // Some versions of sudo put words of their own before the prompt.
            if let Some((_, word)) = line.split_once(MARK) {
                let printed = printed.trim().to_owned();
                return Ok(Reply { printed, word: word.trim().to_owned() });
            }
            printed.push_str(&line);
        }
    }

    fn problem(&self, printed: &str) -> String {
        let lines = printed.lines().map(|it| it.trim().trim_start_matches("driftless: "));
        let lines: Vec<_> = lines.filter(|it| !it.is_empty()).map(without_controls).collect();
        format!("{}: {}", self.host, lines.join("; "))
    }
}

/// A call in a shell of its own, which ends at the first failure. No child inherits the lock.
fn line_of(words: &[&str]) -> String {
    let words: Vec<_> = words.iter().map(|word| quoted(word)).collect();
    // Only the functions that read bytes get the input.
    let input = if words[0].starts_with("receive") { "" } else { " 8<&-" };
    format!("(set -e; {}) </dev/null 9>&-{input}; printf '\\n{MARK}%s\\n' $?", words.join(" "))
}

fn ask_for_password(host: &str) -> io::Result<String> {
    let mut terminal = File::options().read(true).write(true).open("/dev/tty")?;
    let set = |terminal: &File, mode: &str| {
        Command::new("stty").arg(mode).stdin(terminal.try_clone()?).status()
    };
    set(&terminal, "-echo")?;
    write!(terminal, "Password for sudo on {host}: ")?;
    let mut typed = String::new();
    let read = BufReader::new(&terminal).read_line(&mut typed);
    set(&terminal, "echo")?;
    writeln!(terminal)?;
    read.map(|_| typed.trim_end_matches(['\r', '\n']).to_owned())
}
