//! **`ShortTurns`**: the work of a turn follows from its inputs and the limits, never from the
//! size of a keyspace or a collection.
//!
//! The store reports each key and item that a walk really visits. A turn takes any number of
//! commands, so each of its tasks has a bound of its own. All other visits are background work,
//! which has a bound for each partition. The replies to writes have one bound together, because the
//! engine holds them all until the turn ends.
//!
//! Finds: `LongCallStays`, `EntryOutlastsTurn`.

use std::cell::RefCell;

use driftless_core::config::Limits;
use driftless_core::effort::{self, Effort, Task};
use driftless_core::ids::KEYSPACES;
use driftless_core::store::{Content, Type};
use driftless_core::{Engine, Keyspace};

use crate::coverage::excuse::Excuse;

/// The name in violations.
pub(crate) const NAME: &str = "ShortTurns";

/// The call of a script may always visit this many items.
const MIN_STEPS: usize = 64;
/// A script rounds the limit up to a power of two. A command may then walk its items four times:
/// to find, to claim, to return and to remove them.
const VISITS_A_STEP: usize = 2 * 4;
/// A flush leaves traces for WATCH of up to 1,024 keys in each keyspace.
const FLUSH_VISITS: usize = 1_024 * KEYSPACES as usize;
/// The encoding of a value follows from two walks over at most 512 items.
const ENCODING_VISITS: usize = 2 * 512;
/// An import removes the keys of an earlier attempt in up to two steps of about 1,024.
const SWEEP_VISITS: usize = 2 * 1_024;
/// The patch of a list takes at least this many bytes of an import.
const PATCH_BYTES: usize = 32;
/// Background jobs that no limit sizes, such as the check of memory, visit fewer items than this.
const FIXED_VISITS: usize = 16 << 10;
/// A write counts a step for itself, and one for each full 2 KB of its reply.
const REPLY_BYTES_A_STEP: usize = 4 << 10;

thread_local! {
    /// `None` between turns, where checkers and long commands walk stores too.
    static TURN: RefCell<Option<TurnWork>> = const { RefCell::new(None) };
}

/// Begins to count the work of this thread.
pub(crate) fn begin_turn(limits: &Limits) {
    static OBSERVER: fn(Effort) = |effort| {
        TURN.with_borrow_mut(|turn| turn.iter_mut().for_each(|turn| turn.note(effort)));
    };
    effort::observe(&OBSERVER);
    TURN.set(Some(TurnWork::new(limits)));
}

/// What has taken too long in the turn, whose inputs had `input_bytes`.
pub(crate) fn end_turn(node: usize, engine: &Engine, input_bytes: usize) -> Option<String> {
    let turn = TURN.take().expect("the turn has begun");
    let what = turn.judge(engine.finished().len(), input_bytes, || longest_list(engine))?;
    Some(format!("in a turn of node {}, {what}", node + 1))
}

/// The most elements of a list in the partitions of the last turn.
fn longest_list(engine: &Engine) -> usize {
    let mut longest = 0;
    for view in engine.finished().iter().filter_map(|id| engine.view(*id)) {
        for keyspace in (0..KEYSPACES).map(Keyspace) {
            view.store().scan(keyspace, 0, usize::MAX, &mut |_, value| {
                if let Content::Items(items) = value.content
                    && items.value_type() == Type::List
                {
                    longest = longest.max(items.len());
                }
            });
        }
    }
    longest
}

/// The work of one turn so far.
#[derive(Debug, Default)]
struct TurnWork {
    max_of_task: usize,
    max_of_partition: usize,
    /// Another thread can take over a command with up to this many keys.
    max_keys: usize,
    /// The tasks that have not ended, outermost first.
    open: Vec<OpenTask>,
    background: usize,
    /// The length that a list needs for its patches to explain the longest import.
    patched: usize,
    replies: Replies,
    too_long: Option<String>,
}

/// The bytes of the replies to writes.
#[derive(Debug, Default)]
struct Replies {
    max: usize,
    sum: usize,
    largest: usize,
}

impl Replies {
    fn add(&mut self, bytes: usize) {
        self.sum += bytes;
        self.largest = self.largest.max(bytes);
    }

    /// The last reply of a turn may pass the bound, as may a long command of each partition.
    fn judge(&self, partitions: usize) -> Option<String> {
        let max = self.max.saturating_add(self.largest * (partitions + 1));
        let sum = self.sum;
        (sum > max).then(|| format!("writes build {sum} bytes of replies, of {max} allowed"))
    }
}

#[derive(Debug)]
struct OpenTask {
    task: Task,
    visits: usize,
}

impl TurnWork {
    fn new(limits: &Limits) -> Self {
        let steps = limits.steps.max(limits.write_steps).max(MIN_STEPS);
        let max_of_task = steps.saturating_mul(VISITS_A_STEP);
        // An item takes at least one byte of a chunk.
        let max_of_partition = max_of_task.saturating_add(limits.chunk_bytes + FIXED_VISITS);
        let max_keys = limits.steps.min(limits.write_steps);
        let max = limits.write_steps.saturating_mul(REPLY_BYTES_A_STEP);
        let replies = Replies { max, ..Replies::default() };
        Self { max_of_task, max_of_partition, max_keys, replies, ..Self::default() }
    }

    fn note(&mut self, effort: Effort) {
        match effort {
            Effort::Begin(task) => self.open.push(OpenTask { task, visits: 0 }),
            Effort::End => self.end_task(),
            Effort::Reply(bytes) => self.replies.add(bytes),
            Effort::Visit => {
                *self.open.last_mut().map_or(&mut self.background, |it| &mut it.visits) += 1;
            }
        }
    }

    fn end_task(&mut self) {
        let OpenTask { task, visits } = self.open.pop().expect("a task ends within its turn");
        let max = self.max_of_task.saturating_add(match task {
            Task::Command { name: "flushall" | "flushdb", .. } => FLUSH_VISITS,
            Task::Command { name: "object|encoding" | "debug|object", .. } => ENCODING_VISITS,
            // A step removes 16 records of a stream, or compares 8 of them twice.
            Task::Command { name: "xadd" | "xgroup|destroy" | "xreadgroup" | "xtrim", bytes } => {
                self.max_of_task.saturating_mul(2).saturating_add(bytes)
            }
            Task::Command { name: "ring|import", bytes } => SWEEP_VISITS + bytes,
            Task::Command { bytes, .. } => bytes,
            _ => 0,
        });
        if visits <= max {
            return;
        }
        let removes_range =
            matches!(task, Task::Command { name, .. } if name.starts_with("zremrange"));
        match self.open.first().map_or(task, |outermost| outermost.task) {
            Task::Command { name: "ring|import", bytes } => {
                self.patched = self.patched.max((visits - max).div_ceil(1 + bytes / PATCH_BYTES));
            }
            Task::EventualTransaction if self.needs_whole_store(task) => {
                Excuse::LongEventualTransaction.count();
            }
            Task::EventualWrite | Task::EventualTransaction if removes_range => {
                Excuse::LongEventualRemoval.count();
            }
            Task::FlushingWriteSet => Excuse::LongFlushingWriteSet.count(),
            _ => self.too_long = Some(format!("{task:?} visits {visits} items of {max} allowed")),
        }
    }

    /// Whether a command may have keys that it does not name, or too many to hand over.
    fn needs_whole_store(&self, task: Task) -> bool {
        let Task::Command { name, bytes } = task else { return false };
        let combines_keys = ["union", "inter", "diff"].iter().any(|part| name.contains(part));
        matches!(name, "keys" | "scan" | "sort" | "sort_ro")
            || combines_keys && bytes > self.max_keys
    }

    fn judge(
        self,
        partitions: usize,
        input_bytes: usize,
        longest_list: impl FnOnce() -> usize,
    ) -> Option<String> {
        if self.patched > 0 && !Excuse::LongPatch.count_if(self.patched <= longest_list()) {
            return Some("an import visits more items than the patches of lists explain".into());
        }
        let max = self.max_of_partition.saturating_mul(partitions + 1).saturating_add(input_bytes);
        let visits = self.background;
        let what = || format!("background work visits {visits} items of {max} allowed");
        let too_long = self.too_long.or_else(|| self.replies.judge(partitions));
        too_long.or_else(|| (visits > max).then(what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a turn passes in which the innermost of some tasks makes all visits, beside a list
    /// of 500 elements.
    fn passes(tasks: &[Task], visits: usize) -> bool {
        let mut turn = TurnWork::new(&Limits { steps: 100, write_steps: 4, ..Limits::default() });
        let begins = tasks.iter().map(|task| Effort::Begin(*task));
        let efforts =
            begins.chain(vec![Effort::Visit; visits]).chain(vec![Effort::End; tasks.len()]);
        efforts.for_each(|effort| turn.note(effort));
        turn.judge(0, 0, || 500).is_none()
    }

    #[test]
    fn long_work_is_found_unless_it_has_an_excuse() {
        let [exec, keys] = ["exec", "keys"].map(|name| Task::Command { name, bytes: 0 });
        assert!(passes(&[exec, keys], 800) && !passes(&[exec, keys], 801));
        assert!(passes(&[Task::EventualTransaction, keys], 801));
        assert!(passes(&[], 801) && !passes(&[], 100_000));
    }

    #[test]
    fn an_excuse_covers_only_its_cause() {
        let [members, import] =
            ["smembers", "ring|import"].map(|name| Task::Command { name, bytes: 0 });
        assert!(!passes(&[Task::EventualTransaction, members], 801));
        let max = 800 + SWEEP_VISITS + 500;
        assert!(passes(&[import], max) && !passes(&[import], max + 1));
    }
}
