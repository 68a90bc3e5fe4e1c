//! Which keys an unsure model may take over from a replica. All others still have to be right.

use super::log::{Cause, Log};
use crate::check::model::database::Place;

/// Commands that change keys without naming them.
const OF_ALL_KEYS: [&[u8]; 3] = [b"flushall", b"flushdb", b"swapdb"];

/// Whether a write or an eviction has named a key since the model was last sure of all keys.
pub(super) fn may_differ(log: &Log, place: &Place) -> bool {
    let Some(sure_step) = log.steps.iter().rposition(|(_, state)| !state.is_unsure) else {
        return true;
    };
    let causes = || log.causes.range(sure_step + 1..).map(|(_, cause)| cause);
    let is_evicted_or_replaced = causes().any(|cause| match cause {
        Cause::Writes(_) => false,
        Cause::Eviction(named) => named.contains(place),
        Cause::Replacement => true,
    });
    let count = causes().filter(|cause| matches!(cause, Cause::Writes(_))).count();
    let writes = log.writes.iter().rev().take(count);
    let mut words = writes.flat_map(|(_, work)| &work.requests).flat_map(|it| &it.words);
    let changes_all = |word: &[u8]| OF_ALL_KEYS.iter().any(|it| it.eq_ignore_ascii_case(word));
    is_evicted_or_replaced || words.any(|word| *word == place.1 || changes_all(word))
}
