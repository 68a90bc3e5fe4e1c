//! `daemonize yes`: the program starts itself again, in a session of its own.
//!
//! The standard input of that child is a socket. It brings the directives, which may have come from
//! a pipe. It takes back [`LISTENS`], or else the reason why the start has failed.

use std::env;
use std::io::{self, Read as _, Write as _};
use std::net::Shutdown;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::process::Stdio;

use super::config::Config;
use super::process;
use crate::app::process::Failure;
use crate::app::process::title;
use crate::app::stand_in::redis_conf::Directive;

/// The variable by which the child knows its role.
const ROLE: &str = "DRIFTLESS_IS_DAEMON";
const LISTENS: &str = "listens";

/// As in Redis, a supervised server stays in the foreground.
pub(super) fn is_wanted(config: &Config) -> bool {
    config.is_on("daemonize") && !process::is_supervised(config)
}

/// Starts the child, and returns once it listens and has written its `pidfile`.
pub(super) fn start(directives: &[Directive]) -> Result<(), Failure> {
    let outcome = spawn(directives).map_err(|error| format!("cannot daemonize: {error}"))?;
    match outcome.as_str() {
        LISTENS => Ok(()),
        "" => Err("the server has ended in the background: see its logfile".into()),
        _ => Err(outcome.into()),
    }
}

fn spawn(directives: &[Directive]) -> io::Result<String> {
    let (mut ours, theirs) = UnixStream::pair()?;
    title::again(&title::arguments())?
        .env(ROLE, "1")
        .stdin(OwnedFd::from(theirs))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    ours.write_all(&serde_json::to_vec(directives)?)?;
    ours.shutdown(Shutdown::Write)?;
    io::read_to_string(ours)
}

/// The process that has started this one, and waits for it.
#[derive(Debug)]
pub(super) struct Parent(UnixStream);

impl Parent {
    /// The parent, if this process is the child. It then leaves the session of its terminal.
    pub(super) fn find() -> Option<Self> {
        env::var_os(ROLE)?;
        // This fails only for a process that leads others already.
        _ = rustix::process::setsid();
        Some(Self(io::stdin().as_fd().try_clone_to_owned().ok()?.into()))
    }

    pub(super) fn directives(&mut self) -> io::Result<Vec<Directive>> {
        let mut bytes = Vec::new();
        self.0.read_to_end(&mut bytes)?;
        Ok(serde_json::from_slice(&bytes)?)
    }

    /// Lets the parent end with success.
    pub(super) fn release(self) {
        self.tell(LISTENS);
    }

    pub(super) fn tell(mut self, outcome: &str) {
        // The server goes on if its parent was killed.
        _ = self.0.write_all(outcome.as_bytes());
        _ = self.0.shutdown(Shutdown::Both);
    }
}
