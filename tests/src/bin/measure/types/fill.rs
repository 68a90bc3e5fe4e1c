//! Writes collections.

use driftless_core::rng::{Rng, Seed};
use driftless_tests::info::connect;
use redis::{Commands as _, Connection, Pipeline, cmd, pipe};

use crate::Failure;
use crate::costs::Server;

/// Elements in a command.
const ELEMENTS: u64 = 100;
/// Commands that are sent before their replies are read.
const COMMANDS: usize = 20;
/// The largest score.
const SCORES: u64 = 1_000_000;

/// Sends commands, some at a time.
pub(crate) struct Filler {
    connection: Connection,
    commands: Pipeline,
    waiting: usize,
}

impl Filler {
    pub(crate) fn new(server: Server) -> Result<Self, Failure> {
        let connection = connect(&format!("redis://127.0.0.1:{}/", server.port))?;
        Ok(Self { connection, commands: pipe(), waiting: 0 })
    }

    /// Adds elements to a key: `element` appends that of a number to the arguments of a command.
    pub(super) fn add(
        &mut self,
        command: &str,
        key: &str,
        count: u64,
        mut element: impl FnMut(u64, &mut redis::Cmd),
    ) -> Result<(), Failure> {
        for first in (0..count).step_by(ELEMENTS as usize) {
            let mut command = cmd(command);
            command.arg(key);
            (first..count.min(first + ELEMENTS)).for_each(|at| element(at, &mut command));
            self.commands.add_command(command).ignore();
            self.waiting += 1;
            if self.waiting == COMMANDS {
                self.flush()?;
            }
        }
        Ok(())
    }

    /// Waits for all replies.
    pub(crate) fn flush(&mut self) -> Result<(), Failure> {
        if self.waiting > 0 {
            self.commands.query::<()>(&mut self.connection)?;
        }
        self.commands.clear();
        self.waiting = 0;
        Ok(())
    }

    /// Removes a key.
    pub(super) fn remove(&mut self, key: &str) -> Result<(), Failure> {
        Ok(self.connection.del(key)?)
    }

    /// A hash with fields of 18 + 16 bytes.
    pub(super) fn hash(&mut self, key: &str, count: u64) -> Result<(), Failure> {
        self.add("HSET", key, count, |at, command| {
            command.arg(format!("field:{at:012}")).arg(format!("{at:016}"));
        })
    }

    /// A set with members of 18 bytes.
    pub(crate) fn set(&mut self, key: &str, count: u64) -> Result<(), Failure> {
        self.add("SADD", key, count, |at, command| {
            command.arg(format!("member{at:012}"));
        })
    }

    /// A list with elements of 16 bytes.
    pub(super) fn list(&mut self, key: &str, count: u64) -> Result<(), Failure> {
        self.add("RPUSH", key, count, |at, command| {
            command.arg(format!("{at:016}"));
        })
    }

    /// A stream with entries of three fields, whose values have 3, 4 and 16 bytes.
    pub(super) fn stream(&mut self, key: &str, count: u64) -> Result<(), Failure> {
        (0..count).try_for_each(|at| {
            self.add("XADD", key, 1, |_, command| {
                command.arg("*").arg("sensor").arg(100 + at % 900).arg("value").arg("19.5");
                command.arg("place").arg(format!("room{at:012}"));
            })
        })
    }

    /// A sorted set with members of 18 bytes and random scores, `changes` of which are changed.
    pub(super) fn sorted(&mut self, key: &str, count: u64, changes: u64) -> Result<(), Failure> {
        let mut rng = Rng::new(Seed::from_number(1), 0);
        self.add("ZADD", key, count + changes, |at, command| {
            let member = if at < count { at } else { rng.up_to(count - 1) };
            command.arg(rng.up_to(SCORES)).arg(format!("member{member:012}"));
        })
    }
}
