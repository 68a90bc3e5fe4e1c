//! A command that has its place among the replies: as it runs, and as it is kept for later.

use alloc::vec::Vec;

use crate::command::{self, Spec};
use crate::ids::{Keyspace, PartitionId};
use crate::message::{Agreed, Ticket};
use crate::resp::{Args, ArgsBuffer, Proto};
use crate::session::{Kept, Route, Sessions, Words};

/// A command that may run.
#[derive(Clone, Copy, Debug)]
pub(in crate::engine) struct Asked<'a> {
    pub(in crate::engine) spec: &'static Spec,
    pub(in crate::engine) args: Args<'a>,
    pub(in crate::engine) ticket: Ticket,
    pub(in crate::engine) keyspace: Keyspace,
    pub(in crate::engine) proto: Proto,
    pub(in crate::engine) agreed: Agreed,
    /// The partition of its only key, if that is known already.
    pub(in crate::engine) home: Option<PartitionId>,
}

impl<'a> Asked<'a> {
    /// Keeps it before it is sent, so that it can be sent again.
    pub(in crate::engine) fn keep(&self, words: Words, route: Route, sessions: &mut Sessions) {
        let Self { spec, keyspace, proto, agreed, ticket, .. } = *self;
        sessions.keep(ticket, Kept { spec, keyspace, proto, agreed, words, route });
    }

    /// A command that the engine has made up, in the first keyspace.
    pub(in crate::engine) fn internal(ticket: Ticket, args: Args<'a>) -> Self {
        let spec = command::resolve_sent(&args).expect("engines know it");
        let keyspace = Keyspace(0);
        let proto = Proto::Resp2;
        let agreed = Agreed::default();
        Self { spec, args, ticket, keyspace, proto, agreed, home: None }
    }
}

/// An [`Asked`] that owns its arguments.
#[derive(Debug)]
pub(in crate::engine) struct StoredCommand {
    pub(in crate::engine) spec: &'static Spec,
    /// [`Args::put`].
    args: Vec<u8>,
    pub(in crate::engine) ticket: Ticket,
    pub(in crate::engine::clients) keyspace: Keyspace,
    pub(in crate::engine::clients) proto: Proto,
    agreed: Agreed,
}

impl StoredCommand {
    pub(in crate::engine::clients) fn new(asked: &Asked<'_>) -> Self {
        let args = asked.args.encoded();
        Self::with_encoded(asked, args)
    }

    /// The same with other arguments, from [`Args::put`].
    pub(in crate::engine::clients) fn with_encoded(asked: &Asked<'_>, args: Vec<u8>) -> Self {
        let Asked { spec, ticket, keyspace, proto, agreed, .. } = *asked;
        Self { spec, args, ticket, keyspace, proto, agreed }
    }

    /// Makes it another command of the same client.
    pub(in crate::engine::clients) fn replace(&mut self, encoded: Vec<u8>) {
        self.args = encoded;
        self.spec =
            command::resolve(&self.args(&mut ArgsBuffer::default())).expect("it is in the table");
    }

    pub(in crate::engine::clients) fn asked<'a>(&'a self, buffer: &'a mut ArgsBuffer) -> Asked<'a> {
        let Self { spec, ticket, keyspace, proto, agreed, .. } = *self;
        Asked { spec, args: self.args(buffer), ticket, keyspace, proto, agreed, home: None }
    }

    pub(in crate::engine) fn args<'a>(&'a self, buffer: &'a mut ArgsBuffer) -> Args<'a> {
        buffer.decode(&self.args).expect("it was encoded here")
    }

    /// Its arguments, as [`Args::put`] writes them.
    pub(in crate::engine::clients) fn encoded(&self) -> &[u8] {
        &self.args
    }

    /// The bytes that its arguments take.
    pub(in crate::engine::clients) fn memory(&self) -> usize {
        self.args.capacity()
    }
}
