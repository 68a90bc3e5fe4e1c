//! Blocking commands. One may return nil only at its timeout, and only if its keys had nothing for
//! it at some moment after that. It may wait that long only if their leader could not serve it.

use std::collections::VecDeque;

use driftless_core::PartitionId;
use driftless_core::placement::Partitioning;

use super::log::Log;
use super::request::{Request, Work};
use super::state::State;
use crate::check::model::database::{Bytes, Expected, Value};
use crate::check::observe::Moment;

/// The time in which an undisturbed cluster serves a read.
const READS_MS: u64 = 250;
/// How long a leader may remember a client that waits no more, if messages are lost.
const LINGERS_MS: u64 = 4_000;

/// A blocking command has waited, although its keys have something for it.
#[derive(Debug)]
pub(crate) struct Missed {
    pub(crate) partition: PartitionId,
    /// When the command began to wait.
    pub(crate) began: Moment,
    /// From then on, it has waited and could have had a reply.
    pub(crate) ready: Moment,
    /// The end of the time that was looked at.
    pub(crate) until: Moment,
    /// When the partition last had no leader, or a stalled one.
    pub(crate) stalled: Moment,
    /// The number of other commands to which the leader may have offered its element.
    pub(crate) rivals: u64,
    /// Whether it has begun with a read of the last ids, which any slow link may delay.
    pub(crate) needs_majority: bool,
    /// The reply that it could have had.
    pub(crate) right: Expected,
}

/// The keys of the latest blocking commands, each with the time at which it was sent.
#[derive(Debug, Default)]
pub(super) struct Waits(VecDeque<(Moment, Vec<Bytes>)>);

impl Waits {
    pub(super) fn sent(&mut self, at: Moment, request: &Request) {
        while self.0.pop_front_if(|(sent, _)| sent.plus_ms(LINGERS_MS) < at).is_some() {}
        self.0.push_back((at, request.keys()));
    }

    /// What a command has missed that has waited since `began`, up to `until`.
    pub(super) fn missed(
        &self,
        request: &Request,
        [began, until, now]: [Moment; 3],
        (log, partitioning): (&Log, &Partitioning),
    ) -> Option<Missed> {
        let site = log.site(partitioning);
        let keys = request.keys();
        let steps = &log.steps[log.steps_since(began)];
        let steps = &steps[..steps.partition_point(|(at, _)| *at <= until)];
        // An entry counts only if it comes after each id that `$` may stand for.
        let first =
            steps.iter().take_while(|(at, _)| until == now || *at <= began.plus_ms(READS_MS));
        let mut forms: Vec<_> = first.filter_map(|it| with_last_ids(request, &it.1)).collect();
        forms.dedup_by(|one, other| one.words == other.words);
        let needs_majority = !forms.is_empty();
        forms.extend((!needs_majority).then(|| request.clone()));
        let forms: Vec<_> = forms.into_iter().map(Work::of).collect();
        let reply = |(at, state): &(Moment, State)| {
            // A leader may see a key expire before its log does.
            let mut state = state.clone();
            state.database.expire(i64::MAX);
            let replies = forms.iter().map(|work| Some(state.run(work, site)).filter(has_element));
            let response = replies.reduce(Option::and).flatten()?;
            (!state.is_sealed).then_some((began.max(*at), response))
        };
        let (ready, right) = steps.iter().rev().map_while(reply).last()?;
        let rivals = self.0.iter().filter(|(_, others)| others.iter().any(|it| keys.contains(it)));
        let rivals = rivals.skip(1).count() as u64;
        let partition = site.partition;
        let stalled = log.pace.stalled(now);
        Some(Missed { partition, began, ready, until, stalled, rivals, needs_majority, right })
    }
}

/// Whether the reply of a blocking command delivers something.
pub(super) fn has_element(reply: &Expected) -> bool {
    matches!(reply, Expected::Bulk(_) | Expected::Rows(..))
}

/// The command that a blocking XREAD becomes if it begins in this state: `$` is the last id then.
pub(super) fn with_last_ids(request: &Request, state: &State) -> Option<Request> {
    request.timeout().filter(|_| request.spec.name == "xread")?;
    let mut fixed = request.clone();
    let keys = request.keys();
    let ids = fixed.words.iter_mut().rev().zip(keys.into_iter().rev());
    for (id, key) in ids.filter(|(id, _)| **id == b"$") {
        *id = match state.database.get(&(request.keyspace, key)).map(|item| &item.value) {
            Some(Value::Stream(stream)) => format!("{}-{}", stream.last.0, stream.last.1).into(),
            _ => "0-0".into(),
        };
    }
    (fixed.words != request.words).then_some(fixed)
}
