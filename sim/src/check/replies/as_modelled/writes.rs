//! Counts the writes that clients send, and those in the logs. None may take effect more often than
//! it was sent and not refused.

use std::collections::BTreeMap;

use driftless_core::WallTime;
use driftless_core::command::Scope;
use driftless_core::command::spec::flag;

use super::log::Applied;
use super::request::{Fingerprint, Request};
use super::waits::has_element;
use super::{Finding, NAME};
use crate::check::model::database::Bytes;
use crate::check::observe::Moment;
use crate::check::unix_time_kept::{self, UnixTimeKept};
use crate::coverage::excuse::Excuse;
use crate::generate::KEYSPACES;

/// All writes that look the same in a log.
#[derive(Debug, Default)]
struct Tally {
    allowed: usize,
    applied: usize,
    /// Whether one was lost with its entry. Then it may enter the log again.
    may_repeat: bool,
    /// If they name a Unix time: when each was sent, and that time.
    times: Vec<(Moment, u64)>,
}

#[derive(Debug, Default)]
pub(super) struct Writes {
    tallies: BTreeMap<Fingerprint, Tally>,
    pub(super) unix_times: UnixTimeKept,
    /// The keys of each blocking pop whose client has left. An engine may put back what it took.
    pub(super) abandoned: Vec<Bytes>,
}

/// Whether a command takes effect once, and whole.
fn is_counted(request: &Request) -> bool {
    request.spec.scope == Scope::Write
}

/// Whether a Unix time among the arguments is a deadline, if the command succeeds.
fn takes_deadline(request: &Request) -> bool {
    let name = request.spec.name;
    name.ends_with("expireat") || ["set", "getex", "msetex", "hgetex", "hsetex"].contains(&name)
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

    pub(super) fn undone(&mut self, request: &Request) {
        self.tallies.entry(request.fingerprint()).or_default().may_repeat = true;
    }

    pub(super) fn applied(
        &mut self,
        at: Moment,
        Applied { work, reply, now, .. }: &Applied,
    ) -> Result<(), Finding> {
        for request in work.requests.iter().filter(|it| KEYSPACES.contains(&it.keyspace)) {
            // A blocking command is tried until it finds something.
            if !request.spec.has(flag::BLOCKING) || !work.is_transaction && has_element(reply) {
                self.count(request, |tally| tally.applied += 1)?;
            }
        }
        let [request] = &work.requests[..] else { return Ok(()) };
        // A command that fails sets no deadline, so the leader need not shift its time.
        let is_deadline = !work.is_transaction && takes_deadline(request) && !reply.may_be_error();
        if let Some((_, time @ ..0x1_0000_0000_0000)) = request.unix_time().filter(|_| is_deadline)
            && let Some(Tally { times, .. }) = self.tallies.get(&request.fingerprint())
            && let left = WallTime(time).ahead_of(WallTime(now.unsigned_abs()))
            && !times.iter().any(|sent| self.unix_times.lasts(*sent, left, at))
        {
            let asked: Vec<_> = times.iter().map(|(_, time)| time).collect();
            let what = format!("`{request}` leaves {left} ms, but should last until `{asked:?}`");
            return Err((unix_time_kept::NAME, what));
        }
        Ok(())
    }

    fn count(&mut self, request: &Request, change: fn(&mut Tally)) -> Result<(), Finding> {
        if !is_counted(request) {
            return Ok(());
        }
        let tally = self.tallies.entry(request.fingerprint()).or_default();
        change(tally);
        let Tally { allowed, applied, may_repeat, .. } = *tally;
        if applied <= allowed || Excuse::LostWrite.count_if(may_repeat) {
            return Ok(());
        }
        if ["lpush", "rpush", "zadd"].contains(&request.spec.name)
            && let Some(at) = self.abandoned.iter().position(|key| *key == request.words[1])
        {
            self.abandoned.swap_remove(at);
            tally.allowed += 1;
            Excuse::ElementPutBack.count();
            return Ok(());
        }
        let sent = format!("was sent {allowed} times without a refusal or a timeout");
        Err((NAME, format!("`{request}` took effect {applied} times, but {sent}")))
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::NodeId;

    use super::super::request::Work;
    use super::*;
    use crate::check::model::database::Expected;

    fn request(line: &str) -> Request {
        Request::new(5, line.split(' ').map(Bytes::from).collect()).expect("a command")
    }

    /// Whether a write is accepted in a log whose time is 60 s.
    fn accepts(writes: &mut Writes, line: &str, reply: Expected) -> bool {
        let applied =
            Applied { work: Work::of(request(line)), reply, now: 60_000, is_unsure: false };
        writes.applied(Moment(0), &applied).is_ok()
    }

    #[test]
    fn only_a_time_that_becomes_a_deadline_must_be_shifted() {
        for (line, reply, is_right) in [
            ("HGETEX h PXAT 9000 FIELDS 2 f", Expected::Error("ERR"), true),
            ("RPUSH l PXAT 9000", Expected::Integer(2), true),
            ("HGETEX h PXAT 9000 FIELDS 1 f", Expected::strings(["v"]), false),
        ] {
            let writes = &mut Writes::default();
            writes.unix_times.clock_shows(Moment(0), NodeId(1), WallTime(1_000));
            writes.sent(Moment(0), &request(line));
            assert_eq!(accepts(writes, line, reply), is_right, "{line}");
        }
    }

    #[test]
    fn a_pop_that_has_timed_out_takes_nothing() {
        let writes = &mut Writes::default();
        let pop = "BLPOP l 1";
        writes.sent(Moment(0), &request(pop));
        assert!(writes.refused(&request(pop)).is_ok());
        assert!(accepts(writes, pop, Expected::Null));
        assert!(!accepts(writes, pop, Expected::strings(["l", "a"])));
    }

    #[test]
    fn an_abandoned_pop_excuses_one_push_to_its_key() {
        let writes = &mut Writes { abandoned: vec!["l".into()], ..Writes::default() };
        let pushes = ["LPUSH m a", "LPUSH l a", "LPUSH l b"];
        assert_eq!(
            pushes.map(|it| accepts(writes, it, Expected::Integer(1))),
            [false, true, false]
        );
    }
}
