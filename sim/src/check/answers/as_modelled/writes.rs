//! Counts the writes that clients send, and those in the logs. None may take effect more often than
//! it was sent and not refused.

use std::collections::BTreeMap;

use driftless_core::WallTime;
use driftless_core::command::Scope;
use driftless_core::command::spec::flag;

use super::log::Applied;
use super::request::{Fingerprint, Request, show};
use super::{Finding, NAME};
use crate::check::observe::Moment;
use crate::check::unix_time_kept::{self, UnixTimeKept};
use crate::generate::KEYSPACES;

/// All writes that look the same in a log.
#[derive(Debug, Default)]
struct Tally {
    allowed: usize,
    applied: usize,
    /// If they name a Unix time: when each was sent, and that time.
    times: Vec<(Moment, u64)>,
}

#[derive(Debug, Default)]
pub(super) struct Writes {
    tallies: BTreeMap<Fingerprint, Tally>,
    pub(super) unix_times: UnixTimeKept,
    /// Whether a client has left while it waited for an element. An engine may put that back.
    pub(super) may_put_back: bool,
    /// Whether committed entries were replaced. Then a write may enter the log again.
    pub(super) may_repeat: bool,
}

/// Whether a command enters a log once, and whole. One that waits is tried again and again.
fn is_counted(request: &Request) -> bool {
    let Request { spec, .. } = request;
    spec.scope == Scope::Write && !spec.has(flag::BLOCKING)
}

impl Writes {
    pub(super) fn sent(&mut self, at: Moment, request: &Request) {
        if is_counted(request) {
            let tally = self.tallies.entry(request.fingerprint()).or_default();
            tally.allowed += 1;
            tally.times.extend(request.unix_time().map(|(_, time)| (at, time)));
        }
    }

    pub(super) fn refused(&mut self, request: &Request) -> Result<(), Finding> {
        self.count(request, |tally| tally.allowed = tally.allowed.saturating_sub(1))
    }

    pub(super) fn applied(
        &mut self,
        at: Moment,
        Applied { work, now, .. }: &Applied,
    ) -> Result<(), Finding> {
        for request in work.requests.iter().filter(|it| KEYSPACES.contains(&it.keyspace)) {
            self.count(request, |tally| tally.applied += 1)?;
        }
        let [request] = &work.requests[..] else { return Ok(()) };
        let is_deadline =
            !work.is_transaction && !request.spec.runs_script() && request.spec.name != "restore";
        if let Some((_, time @ ..0x1_0000_0000_0000)) = request.unix_time().filter(|_| is_deadline)
            && let Some(Tally { times, .. }) = self.tallies.get(&request.fingerprint())
            && let left = WallTime(time).ahead_of(WallTime(now.unsigned_abs()))
            && !times.iter().any(|sent| self.unix_times.lasts(*sent, left, at))
        {
            let what = format!("{} leaves {left} ms, which is too little", show(&request.words));
            return Err((unix_time_kept::NAME, what));
        }
        Ok(())
    }

    fn count(&mut self, request: &Request, change: fn(&mut Tally)) -> Result<(), Finding> {
        let is_put_back =
            self.may_put_back && ["lpush", "rpush", "zadd"].contains(&request.spec.name);
        if !is_counted(request) || is_put_back || self.may_repeat {
            return Ok(());
        }
        let fingerprint = request.fingerprint();
        let tally = self.tallies.entry(fingerprint.clone()).or_default();
        change(tally);
        let (Tally { allowed, applied, .. }, shown) = (tally, || show(&fingerprint));
        if applied <= allowed {
            return Ok(());
        }
        Err((
            NAME,
            format!(
                "{} took effect {applied} times, but was sent and not refused {allowed} times",
                shown()
            ),
        ))
    }
}
