//! The options of XADD and XTRIM that remove old entries.
//!
//! With `~`, Redis removes only whole nodes of its tree, which mostly have 100 entries. Here the
//! reply must not depend on pages. So `~` removes whole hundreds of entries, or all of them. With
//! [`Store::retention`], it also removes the rest of the excess once that is large.

use alloc::vec::Vec;

use crate::command::edition::Edition;
use crate::command::run::{Keys, Stop};
use crate::command::types::numbers::integer;
use crate::command::types::streams::references::Policy;
use crate::command::types::streams::{REMOVED_IN_A_STEP, ids, is};
use crate::resp::Args;
use crate::store::{Store, Stream, StreamEdit, StreamId};

/// Entries that `~` removes together.
pub(super) const BATCH: usize = 100;
/// Bytes of fields and values that it does not spare: the size of a node in Redis.
const BATCH_BYTES: usize = 4 << 10;
/// Most entries that `~` removes without LIMIT.
const LIMIT: usize = 100 * BATCH;

/// The entries that stay.
#[derive(Clone, Copy, Debug)]
enum Keep {
    Last(usize),
    From(StreamId),
}

/// Which entries a command removes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Trim {
    keep: Option<Keep>,
    is_rough: bool,
    /// Redis propagates `~` as `=`, and leaves a LIMIT in place that then means nothing.
    ignores_limit: bool,
    limit: Option<usize>,
    policy: Option<Policy>,
}

/// The entries that a command is about to remove.
#[derive(Debug)]
pub(super) enum Removal {
    First(usize),
    Chosen(Policy, Vec<StreamId>),
}

impl Removal {
    pub(super) fn count(&self) -> usize {
        match self {
            Self::First(count) => *count,
            Self::Chosen(_, ids) => ids.len(),
        }
    }

    pub(super) fn apply(&self, edit: &mut StreamEdit<'_, '_>) {
        match self {
            Self::First(count) => edit.trim(*count),
            Self::Chosen(policy, ids) => {
                for id in ids {
                    policy.detach(*id, edit);
                    edit.trim_one(*id);
                }
            }
        }
    }
}

impl Trim {
    /// Reads the option at `at`, if it is one of these. Returns the place behind it.
    pub(super) fn take(
        &mut self,
        args: &Args<'_>,
        at: usize,
        edition: Edition,
    ) -> Result<Option<usize>, &'static str> {
        if edition == Edition::Current
            && self.policy.is_none()
            && let Some(policy) = Policy::named(args.at(at))
        {
            self.policy = Some(policy);
            return Ok(Some(at + 1));
        }
        let (option, Some(next)) = (args.at(at), args.get(at + 1)) else { return Ok(None) };
        let natural = |text, error| usize::try_from(integer(text)?).map_err(|_| error);
        if is(option, "LIMIT") {
            self.limit = Some(natural(next, "ERR The LIMIT argument must be >= 0.")?);
            return Ok(Some(at + 2));
        }
        if !is(option, "MAXLEN") && !is(option, "MINID") {
            return Ok(None);
        }
        if self.keep.is_some() {
            return Err(
                "ERR syntax error, MAXLEN and MINID options at the same time are not compatible",
            );
        }
        let has_sign = matches!(next, b"~" | b"=") && at + 2 < args.len();
        let at = at + 1 + usize::from(has_sign);
        self.is_rough = has_sign && next == b"~";
        self.ignores_limit = has_sign && !self.is_rough && edition == Edition::Current;
        self.keep = Some(if is(option, "MAXLEN") {
            Keep::Last(natural(args.at(at), "ERR The MAXLEN argument must be >= 0.")?)
        } else {
            Keep::From(ids::exact(args.at(at))?)
        });
        Ok(Some(at + 1))
    }

    /// Checks that the options fit together. `is_needed`: the command does nothing else.
    pub(super) fn check(&self, is_needed: bool) -> Result<(), &'static str> {
        match (self.keep, self.limit) {
            (None, Some(1..)) => {
                Err("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
            }
            (None, _) if is_needed => {
                Err("ERR syntax error, XTRIM must be called with a trimming strategy")
            }
            (_, Some(_)) if !self.is_rough && !self.ignores_limit => {
                Err("ERR syntax error, LIMIT cannot be used without the special ~ option")
            }
            _ => Ok(()),
        }
    }

    /// The entries to remove from a stream, once it has the entry `added` too. Claims the time.
    pub(super) fn plan(
        &self,
        stream: Option<Stream<'_>>,
        added: Option<StreamId>,
        keys: &Keys<'_>,
    ) -> Result<Removal, Stop<'static>> {
        let policy = self.policy.unwrap_or_default();
        let Some(stream) = stream.filter(|_| policy != Policy::Keep) else {
            let count = self.count(stream, added, keys.store);
            return keys.afford(count / REMOVED_IN_A_STEP).map(|()| Removal::First(count));
        };
        let mut excess = Self { is_rough: false, ..*self }.count(Some(stream), added, keys.store);
        let limit = Some(self.limit.unwrap_or(LIMIT)).filter(|limit| self.is_rough && *limit > 0);
        // ACKED spares all that a group has yet to read, so a backlog costs nothing.
        let read =
            stream.groups().map(|(_, it)| it.last_id).min().filter(|_| policy == Policy::Acked);
        let mut rest = stream.entries(0..usize::MAX).map(|entry| entry.id).chain(added);
        let mut chosen = Vec::new();
        while excess > 0 {
            let batch: Vec<_> = rest.by_ref().take(BATCH).collect();
            policy.afford(batch.len(), stream, keys)?;
            if batch.first().is_none_or(|first| read.is_some_and(|read| read < *first))
                || limit.is_some_and(|limit| chosen.len() + batch.len() > limit)
            {
                break;
            }
            // Redis ends with the first node that it could not remove whole.
            let is_last = excess < batch.len();
            for id in batch {
                let goes = excess > 0 && !policy.spares(id, stream);
                chosen.extend(goes.then_some(id));
                excess = excess
                    .saturating_sub((goes || matches!(self.keep, Some(Keep::From(_)))).into());
            }
            if is_last {
                break;
            }
        }
        Ok(Removal::Chosen(policy, chosen))
    }

    /// Their number, if groups do not matter.
    fn count(&self, stream: Option<Stream<'_>>, added: Option<StreamId>, store: &Store) -> usize {
        let Some(keep) = self.keep else { return 0 };
        let len = stream.map_or(0, Stream::len) + usize::from(added.is_some());
        let excess = match keep {
            Keep::Last(max) => len.saturating_sub(max),
            Keep::From(first) if added.is_some_and(|id| id < first) => len,
            Keep::From(first) => stream.map_or(0, |it| it.ranks(first, StreamId::MAX).start),
        };
        if !self.is_rough {
            return excess;
        }
        let max = match self.limit.unwrap_or(LIMIT) {
            0 => excess,
            limit => excess.min(limit),
        };
        let rest = max % BATCH;
        let Some(stream) = stream.filter(|_| max < len && rest > 0) else { return max };
        // Under MAXLEN, each XADD adds one entry to the rest, which stands for the others.
        let sample = if added.is_some() && matches!(keep, Keep::Last(_)) { 1 } else { rest };
        let pairs = stream.entries(max - sample..max).flat_map(|entry| entry.pairs());
        let bytes: usize = pairs.map(|[field, value]| field.size() + value.size()).sum();
        let is_large = bytes * rest / sample >= BATCH_BYTES && store.retention().is_some();
        if is_large { max } else { max - rest }
    }
}
