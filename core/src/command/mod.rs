//! Commands: a row in a table and a function for each, side by side in one file a family.
//!
//! `.github/CONTRIBUTING.md` says how to add one.

#![expect(clippy::unnecessary_wraps, reason = "the functions of commands have one type")]

pub mod access;
mod accessed;
mod across;
mod audience;
mod blocking;
mod budget;
mod changes;
mod channels;
mod choice;
mod closed;
pub mod connection;
pub mod contents;
mod cost;
mod counting;
mod cursor;
mod dates;
mod dump;
mod edition;
mod events;
mod eventual;
mod evict;
mod expiry;
mod first_of;
mod flush;
pub mod glob;
mod guard;
mod import;
mod inspect;
mod key_counts;
mod key_range;
mod keys;
mod keyspaces;
mod likeness;
mod long;
mod long_call;
mod merge;
mod moments;
mod named_keys;
mod notes;
mod operation;
mod quota;
mod reading_transaction;
mod restore;
mod ring;
mod run;
mod scan;
mod scope;
mod scripts;
mod search;
mod shared_settings;
mod sort;
mod spanning;
pub mod spec;
mod table;
mod tables;
#[cfg(test)]
mod tests;
mod texts;
mod transaction;
pub mod types;
mod users;
mod uses;
mod watch;

pub(crate) use accessed::{access_hash, accessed_by, counts_as_access};
pub(crate) use across::accessed_by_calls;
pub(crate) use across::{
    Batch, BatchLimits, Draft, DraftLimits, Excerpt, Execution, Horizons, Host, LOCKED,
    LongWriteSet, Next, Pass, Ran, ReadAcross, Site, Step, TOO_LARGE, UNAVAILABLE, WriteSet,
    dated_replies, each_command, may_cross, meets_locks, refuses_locked,
};
pub(crate) use audience::stored::has_audience;
pub(crate) use audience::{Audience, Party, Update};
pub(crate) use blocking::{awaited_keys, awaited_kind};
pub use blocking::{put_back, timeout};
pub(crate) use budget::{Budget, SavedBudget};
pub(crate) use changes::ChangesOptions;
pub(crate) use channels::begin_message;
pub use channels::{ByChannel, ChannelKind};
pub(crate) use channels::{Subscribers, encode_message, is_of_events, put_subscription};
pub(crate) use closed::{CLOSED, meets_closed};
pub(crate) use cost::{Ceiling, Growth, largest_reply, needs_memory};
pub use counting::Counting;
pub(crate) use cursor::{Cursor, ScanStep};
pub(crate) use dates::{Date, LATEST};
pub(crate) use eventual::rewrites;
pub use eventual::{Merging, Reason};
pub(crate) use eventual::{Unmergeable, refusal_in_eventual};
pub(crate) use evict::encode_evict;
pub(crate) use flush::{Effect, is_flush};
pub(crate) use guard::{Guard, broken_guard};
pub use import::Import;
pub(crate) use import::{Imported, RING_IMPORT};
pub(crate) use key_counts::{KEY_COUNTS, KeyCounts};
pub(crate) use key_range::{KEYRANGE, KEYRANGE_STEP, RangeQuery};
pub(crate) use keyspaces::{
    MOVE, MOVE_APART, SWAP_APART, SWAPDB, crosses_keyspaces, home_of_swap, keyspaces_of,
    swaps_apart,
};
pub(crate) use likeness::Likeness;
pub(crate) use long::{Identity, can_run_later, reply_bound};
pub use long::{LongCommand, LongResult, keys_of};
pub(crate) use long_call::{Detour, LongCall};
pub(crate) use merge::merge;
pub(crate) use moments::{may_name_moment, shift_moments, shows_moment};
pub(crate) use notes::{Note, Notes};
pub use operation::{
    Applied, apply, check, encode, encode_bounded, encode_close, encode_expire, encode_seal,
    is_import, verify,
};
pub(crate) use operation::{BeforeReturn, apply_within, encode_audience, encode_quota, reads_any};
pub(crate) use operation::{SEALED, items_for, writes_users, written};
pub(crate) use operation::{
    changes_indexes, consulted, encode_offset, encode_trace_removals, offset_in,
};
pub(crate) use operation::{
    encode_retention, first_key, is_seal, names_its_keys, words_of, written_in,
};
pub(crate) use quota::{Built, EXEC_OOM, Grant, OOM, Quota};
pub(crate) use reading_transaction::{EXEC_RO, resolve_sent};
pub(crate) use ring::closes_keyspace;
pub(crate) use ring::{RING_APPLY, named_node, stored_ring};
pub use run::{Applying, Found, Outcome, Reading, Refusal, read};
pub(crate) use run::{Stop, read_within};
pub use scan::{PLACE_BITS, ScanOptions, Scanned, scan};
pub(crate) use scan::{Start, put_step};
pub use scope::{Merge, Scope};
pub(crate) use scripts::{
    Effects, Envelope, Interpreter, KILLED, MAX_TEXT, Micros, NOT_BUSY, Publication, Reported,
    Retry, ReturnedMessages, ScriptRead, ScriptReport, ScriptWrite, Sha, UNKILLABLE, keeps_script,
    steps_of_turn,
};
pub(crate) use scripts::{FUNCTION_VIA, ITEMS_OF_CALLS, Originals, has_script, via_node};
pub(crate) use search::{
    FT_CURSOR, FT_SEARCH, Inquiry, LATER as SEARCH_LATER, Next as SearchNext, Question,
    REPLACED as SEARCH_REPLACED, Reach, SEARCH_STEPS_AN_ITEM, StepLimit, is_slow_step,
    level_of_definition, paging_in, put_table, refusal_of_definition,
};
pub(crate) use sort::sort_as_read;
pub use sort::{patterns, strays};
pub(crate) use spanning::{Spanning, Stage, each_reply, may_span};
pub use spec::Spec;
pub use table::{CommandId, Unresolved, all, every, lookup, resolve, subcommand};
pub(crate) use tables::DBSIZE;
pub use transaction::{Collected, may_join, may_join_from_0_8};
pub(crate) use transaction::{EXEC, Queued, max_replies, queued_in, replies_too_long};
use types::comparisons::exceeds_level;
pub(crate) use types::numbers::{decimal, parse_integer};
pub(crate) use types::streams::idle::{count_pending, longest_idle};
pub(crate) use types::streams::waiting::{Awaited, first_try, later_try};
pub use users::kept_users;
pub(crate) use uses::{Use, uses};

pub(crate) const WATCH: CommandId = CommandId::named("watch");
pub(crate) const IDLETIME: CommandId = CommandId::named("object|idletime");
