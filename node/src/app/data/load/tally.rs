//! Counts the replies of a load, and shows its errors.

use std::io;
use std::sync::Arc;

use driftless::backup::Place;

use super::sender::{Refused, Role, Sent, Window, shown};
use crate::app::connect::resp::{Replies, Reply};
use crate::app::data::progress::Progress;

/// Largest number of errors that are shown.
const MAX_SHOWN: u64 = 10;
const TOO_LARGE: &str =
    "; the value exceeds the request limit, which --max-result-bytes of the server sets";

/// Outcomes of the commands.
#[derive(Debug)]
pub(super) struct Tally {
    done: u64,
    failed: u64,
    shown: u64,
    /// The current file of an AOF.
    file: Option<String>,
    /// The commands of an open transaction. They count once it has ended.
    queued: Option<Vec<Sent>>,
    progress: Arc<Progress>,
}

impl Tally {
    pub(super) fn new(progress: Arc<Progress>) -> Self {
        Self { done: 0, failed: 0, shown: 0, file: None, queued: None, progress }
    }

    /// Takes the replies to a window. An error ends the load.
    pub(super) fn take(&mut self, window: Window, replies: &mut Replies) -> io::Result<()> {
        self.file = window.file.or(self.file.take());
        self.done += window.written;
        for Refused { place, name, commands, problem } in window.refused {
            // All its commands have failed, and one of them shows the error.
            self.failed += commands - 1;
            self.take_one(place, shown(&name), Reply::Error(problem))?;
        }
        // The writer says by itself what it waits for.
        if window.commands.is_empty() {
            return Ok(());
        }
        self.progress.wait_for("the server");
        for sent in window.commands {
            let reply = match &sent.role {
                Role::Wrong(problem) => Reply::Error(problem.clone()),
                _ => replies.next().map_err(|error| self.lost(&sent, &error))?,
            };
            self.reply(sent, reply)?;
        }
        self.progress.wait_for("the input");
        if let Some(replied) = window.replied {
            let _ = replied.send(());
        }
        Ok(())
    }

    /// Counts the reply to a command for a user, a setting or a value.
    pub(super) fn take_one(&mut self, place: Place, name: &[u8], reply: Reply) -> io::Result<()> {
        self.count(&Sent { place, key: Some(name.to_vec()), role: Role::Plain }, reply)
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        self.queued.is_some()
    }

    pub(super) fn has_done_any(&self) -> bool {
        self.done > 0
    }

    /// Whether there were commands, and all have failed.
    pub(super) fn has_only_failed(&self) -> bool {
        self.done == 0 && self.failed > 0
    }

    /// The numbers of commands that are done and that have failed.
    pub(super) fn finish(mut self) -> (u64, u64) {
        if self.shown > MAX_SHOWN {
            eprintln!("and {} more", self.shown - MAX_SHOWN);
        }
        self.failed += self.queued.map_or(0, |queued| queued.len() as u64);
        (self.done, self.failed)
    }

    fn reply(&mut self, sent: Sent, reply: Reply) -> io::Result<()> {
        let is_error = matches!(reply, Reply::Error(_));
        match (&sent.role, &mut self.queued) {
            (Role::Multi, None) if !is_error => self.queued = Some(Vec::new()),
            (Role::Exec, Some(_)) => return self.exec(&sent, reply),
            (Role::Discard, Some(queued)) if !is_error => {
                self.done += queued.len() as u64;
                self.queued = None;
            }
            (_, Some(queued)) if !is_error => {
                queued.push(sent);
                return Ok(());
            }
            _ => (),
        }
        self.count(&sent, reply)
    }

    fn exec(&mut self, exec: &Sent, reply: Reply) -> io::Result<()> {
        let queued = self.queued.take().unwrap_or_default();
        let problem = match reply {
            Reply::Array(replies) => {
                self.done += 1;
                return queued.iter().zip(replies).try_for_each(|(sent, it)| self.count(sent, it));
            }
            Reply::Error(text) => text,
            _ => "the transaction did not run, because a watched key had changed".to_owned(),
        };
        self.failed += queued.len() as u64;
        self.count(exec, Reply::Error(problem))?;
        let select = queued.iter().find(|sent| sent.role == Role::Select);
        select.map_or(Ok(()), |select| Err(self.stop_at(select)))
    }

    fn count(&mut self, sent: &Sent, reply: Reply) -> io::Result<()> {
        let Reply::Error(problem) = reply else {
            self.done += 1;
            return Ok(());
        };
        self.failed += 1;
        self.shown += 1;
        if self.shown <= MAX_SHOWN {
            let advice = if problem.ends_with("invalid bulk length") { TOO_LARGE } else { "" };
            self.progress.say(&format!("{}: {problem}{advice}", self.name(sent)));
        }
        if sent.role == Role::Select { Err(self.stop_at(sent)) } else { Ok(()) }
    }

    fn stop_at(&self, select: &Sent) -> io::Error {
        let why =
            "SELECT has failed, so the load stops: later keys would go into the wrong keyspace";
        io::Error::other(format!("{}: {why}", self.name(select)))
    }

    fn lost(&self, sent: &Sent, error: &io::Error) -> io::Error {
        let problem = match error.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
                "the server does not answer".to_owned()
            }
            io::ErrorKind::UnexpectedEof => "the server closed the connection".to_owned(),
            _ => error.to_string(),
        };
        let rest = "all earlier commands were answered, later ones may have been run or not";
        io::Error::other(format!("{}: {problem}; {rest}", self.name(sent)))
    }

    /// The file, the place and the key of a command.
    fn name(&self, sent: &Sent) -> String {
        let file = self.file.as_ref().map_or_else(String::new, |file| format!("{file}, "));
        let key = sent.key.as_ref().map(|key| format!(", \"{}\"", key.escape_ascii()));
        format!("{file}{}{}", sent.place, key.unwrap_or_default())
    }
}
