//! What a write may cost, as its row says: how far it can grow keys, and whether its reply can be
//! large. All checks of memory ask here, so a command costs the same however it arrives.
//!
//! **Invariant: each write that can add bytes to keys has a [`Growth`], whatever flags Redis gives
//! it.** The deadline of a key is no growth: it has a fixed size, and frees the key in the end.

use crate::command::long::keys_of;
use crate::command::scope::Scope;
use crate::command::spec::Spec;
use crate::command::spec::flag::DENYOOM;
use crate::command::table::CommandId;
use crate::command::transaction::Transaction;
use crate::ids::Keyspace;
use crate::resp::Args;
use crate::store::Store;

const SET: CommandId = CommandId::named("set");

/// How far a write can grow keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Growth {
    None,
    /// By about the bytes of its arguments.
    Arguments,
    /// By more than that. It claims these bytes before it stores them.
    Claimed,
    /// The same, and often by a whole value.
    Amplified,
    /// By what its commands do: it is a transaction, or runs a script.
    OfCommands,
}

/// The limit of a node at which a growing write is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ceiling {
    /// `maxmemory`, and the limit of the disk.
    Full,
    /// The hard limit. Redis runs such a write on a full node, where it may help to make room.
    HardLimit,
}

impl Spec {
    /// Grows keys further than its flags say.
    pub(super) const fn growing(self, growth: Growth) -> Self {
        let copies = matches!(growth, Growth::Amplified | Growth::OfCommands);
        Self { growth, rereads: self.rereads || copies, ..self }
    }

    /// Is a write that may visit much of a value, and leave it there.
    pub(super) const fn rereading(self) -> Self {
        Self { rereads: true, ..self }
    }

    /// Is a write whose reply holds values of its keys.
    pub(super) const fn returning(self) -> Self {
        Self { returns_values: true, ..self }
    }

    /// Where the command is refused. The commands of a transaction or script have their own.
    #[inline]
    pub(crate) fn ceiling(&self) -> Option<Ceiling> {
        match self.growth {
            Growth::None | Growth::OfCommands => None,
            _ if self.has(DENYOOM) => Some(Ceiling::Full),
            Growth::Arguments | Growth::Claimed | Growth::Amplified => Some(Ceiling::HardLimit),
        }
    }

    /// Whether a write may store far more than its arguments, and so needs a quota.
    #[inline]
    pub(crate) fn builds(&self) -> bool {
        self.growth >= Growth::Claimed
    }

    /// Whether it stores all that it claims. Other writes claim what they return.
    #[inline]
    pub(super) fn stores_its_claims(&self) -> bool {
        self.builds() && self.has(DENYOOM)
    }

    /// Whether the reply to a write may hold values of its keys.
    #[inline(always)]
    pub(crate) fn may_return_values(&self, args: &Args<'_>) -> bool {
        let is_get = |word: &[u8]| word.eq_ignore_ascii_case(b"GET");
        self.returns_values
            || args.len() > 3 && self.id == SET && (3..args.len()).any(|at| is_get(args.at(at)))
    }
}

/// Whether a node at its hard limit refuses a command, or a command of its transaction.
pub(crate) fn needs_memory(spec: &Spec, args: &Args<'_>) -> bool {
    let any = |it: Transaction<'_>| it.commands.iter().any(|it| it.spec.ceiling().is_some());
    spec.ceiling().is_some() || spec.scope == Scope::Exec && Transaction::parse(args).is_ok_and(any)
}

/// About the most bytes of the reply to a write that [returns values](Spec::may_return_values).
pub(crate) fn largest_reply(
    spec: &Spec,
    keyspace: Keyspace,
    args: &Args<'_>,
    store: &Store,
) -> usize {
    let of_keys = |spec: &Spec, keyspace, args: &Args<'_>| -> usize {
        let values = keys_of(spec, args, keyspace).filter_map(|key| store.get(key));
        values.map(|value| super::long::reply_size(value.content)).sum()
    };
    if spec.scope != Scope::Exec {
        return of_keys(spec, keyspace, args);
    }
    let mut sum = 0_usize;
    let mut written = 0_usize;
    for command in Transaction::parse(args).map_or_default(|it| it.commands) {
        let spec = command.spec;
        let args = &command.args;
        if spec.only_replies() || spec.may_return_values(args) {
            sum = sum.saturating_add(written).saturating_add(of_keys(spec, command.keyspace, args));
        }
        // Later commands may return what this one stores, or brings from another key.
        if spec.builds() {
            written = usize::MAX;
        } else if !spec.only_replies() {
            let moved = if spec.is_plain { 0 } else { of_keys(spec, command.keyspace, args) };
            written = written.saturating_add(args.bytes_len() + moved);
        }
    }
    sum
}
