//! The options of XADD and XTRIM that remove old entries.
//!
//! With `~`, Redis removes only whole nodes of its tree, which mostly have 100 entries. Here the
//! answer must not depend on pages. So `~` removes whole hundreds of entries, or all of them. With
//! [`Store::retention`], it also removes the rest of the excess once that is large.

use crate::command::numbers::integer;
use crate::command::streams::{ids, is};
use crate::resp::Args;
use crate::store::{Store, Stream, StreamId};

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
    limit: Option<usize>,
}

impl Trim {
    /// Reads the option at `at`, if it is one of these. Returns the place behind it.
    pub(super) fn take(
        &mut self,
        args: &Args<'_>,
        at: usize,
    ) -> Result<Option<usize>, &'static str> {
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
            (_, Some(_)) if !self.is_rough => {
                Err("ERR syntax error, LIMIT cannot be used without the special ~ option")
            }
            _ => Ok(()),
        }
    }

    /// The number of entries to remove from a stream, once it has the entry `added` too.
    pub(super) fn count(
        &self,
        stream: Option<Stream<'_>>,
        added: Option<StreamId>,
        store: &Store,
    ) -> usize {
        let Some(keep) = self.keep else { return 0 };
        let len = stream.map_or(0, Stream::len) + usize::from(added.is_some());
        let excess = match keep {
            Keep::Last(most) => len.saturating_sub(most),
            Keep::From(first) if added.is_some_and(|id| id < first) => len,
            Keep::From(first) => stream.map_or(0, |it| it.ranks(first, StreamId::MAX).start),
        };
        if !self.is_rough {
            return excess;
        }
        let most = match self.limit.unwrap_or(LIMIT) {
            0 => excess,
            limit => excess.min(limit),
        };
        let rest = most % BATCH;
        let Some(stream) = stream.filter(|_| most < len && rest > 0) else { return most };
        // Under MAXLEN, each XADD adds one entry to the rest, which stands for the others.
        let sample = if added.is_some() && matches!(keep, Keep::Last(_)) { 1 } else { rest };
        let pairs = stream.entries(most - sample..most).flat_map(|entry| entry.pairs());
        let bytes: usize = pairs.map(|[field, value]| field.size() + value.size()).sum();
        let is_large = bytes * rest / sample >= BATCH_BYTES && store.retention().is_some();
        if is_large { most } else { most - rest }
    }
}
