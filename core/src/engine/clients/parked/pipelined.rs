//! The scripts that a client has pipelined behind one that goes to the coordinator.
//!
//! **Invariant: a script leaves together with all earlier ones that have no reply yet.** They are
//! one write, so no retry can change their order.

use alloc::borrow::Cow;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::command::{self, CommandId, Spec, each_reply};
use crate::config::{Limits, Size};
use crate::context::{Context, writes};
use crate::message::Ticket;
use crate::resp::{Value, decode};

/// The most scripts behind the first one, and the bytes of all. Further ones wait in the driver.
const MOST_SCRIPTS: Size = Size::new(127, 2);
const MOST_BYTES: Size = Size::new(128 << 10, 4 << 10);

/// The scripts behind one submission.
#[derive(Debug, Default)]
pub(super) struct Pipelined {
    /// The command that may join, if any. EVALSHA does not join EVAL, whose text it could overtake.
    command: Option<CommandId>,
    scripts: VecDeque<Script>,
    bytes: usize,
    /// How many of them are on their way with the first one.
    sent: usize,
}

/// A script that has its place among the replies.
#[derive(Debug)]
pub(super) struct Script {
    pub(super) ticket: Ticket,
    /// The arguments of an EXEC with only this script.
    pub(super) words: Vec<u8>,
}

impl Pipelined {
    pub(super) fn behind(first: &Spec) -> Self {
        let command = (first.runs_script() && writes(first)).then_some(first.id);
        Self { command, ..Self::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.scripts.len()
    }

    pub(super) fn memory(&self) -> usize {
        self.bytes
    }

    /// Whether a command can join. `bytes` are its own, and those of the first script.
    pub(super) fn takes(&self, spec: &Spec, bytes: usize, limits: &Limits) -> bool {
        self.command == Some(spec.id)
            && self.len() < MOST_SCRIPTS.within(limits)
            && self.bytes + bytes <= MOST_BYTES.within(limits)
    }

    pub(super) fn push(&mut self, script: Script) {
        assert!(self.command.is_some(), "any other command waits behind a submission");
        self.bytes += script.words.len();
        self.scripts.push_back(script);
    }

    pub(super) fn pop(&mut self) -> Option<Script> {
        self.scripts.pop_front().inspect(|script| self.bytes -= script.words.len())
    }

    /// The words to send for the `first` script, with all others if they fit in `most` bytes.
    pub(super) fn join<'a>(&mut self, first: &'a [u8], most: usize) -> Cow<'a, [u8]> {
        assert_eq!(self.sent, 0, "one write of a client is on its way at a time");
        if self.scripts.is_empty() || self.command.is_none() || first.len() + self.bytes > most {
            return first.into();
        }
        self.sent = self.len();
        let others = self.scripts.iter().map(|script| &script.words[..]);
        command::join_scripts([first].into_iter().chain(others)).into()
    }

    /// Whether any are on their way.
    pub(super) fn are_sent(&self) -> bool {
        self.sent > 0
    }

    /// They were refused together, so each goes alone from now on.
    pub(super) fn separate(&mut self) {
        self.command = None;
        self.sent = 0;
    }

    /// Replies to the scripts that have run. An error concerns all that were sent.
    pub(super) fn reply(&mut self, first: Ticket, answer: &[u8], context: &mut Context<'_>) {
        let sent = core::mem::take(&mut self.sent);
        let replies = match decode(answer) {
            Ok(Some((Value::Array(replies), _))) => each_reply(replies.encoded()).collect(),
            _ => alloc::vec![answer; 1 + sent],
        };
        assert!((1..=1 + sent).contains(&replies.len()), "the first scripts have run");
        context.reply_bytes(first, replies[0]);
        for reply in &replies[1..] {
            context.reply_bytes(self.pop().expect("it was sent").ticket, reply);
            context.sessions.tally.across.pipelined_scripts += 1;
        }
    }
}
