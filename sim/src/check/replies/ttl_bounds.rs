//! **`TtlBounds`**: a key with a time to live exists until its deadline, expires soon after, and
//! never returns.
//!
//! The rule is Driftless's own: a key expires when the *log's* stamp passes its deadline. A leader
//! that finds an overdue key waits for the log. Log time runs with the monotonic clocks, to one
//! part in a thousand. So whatever wall clocks show, a key may expire **too early** only by what
//! its log has gained under a leader that had just started, if wall clocks explain that. It
//! expires **too late** if the errors of all clocks do not explain the delay. Under a single
//! leader, the errors of the monotonic clocks must explain it. Real-time order is that of Herlihy
//! and Wing: the result of one read binds every read that begins after it.
//!
//! Across a resharding, a key may also end early by what `TtlKept` has measured and allowed.
//!
//! Finds: `SpanFromWallClock`, `LogClockStandsStill`, `LogClockJumps`, `OldDeadlineStays`,
//! `ExpireByOwnClock`, `StampGoesBack`, `FieldDeadlineStays`; also `ReadWithoutLease` on such keys.

use driftless_core::{NodeId, WallTime};

use crate::check::cluster_view::Violations;
use crate::check::history::{self, History, Kind, Operation, OperationId, Reply};
use crate::check::observe::Moment;
use crate::check::reply_matches_commit::{ReplyMatchesCommit, write_token};
use crate::check::wall_clocks::Clocks;
use crate::coverage::excuse::Excuse;

/// The name in violations.
pub(crate) const NAME: &str = "TtlBounds";

/// What reads have shown of a write.
#[derive(Clone, Copy, Debug, Default)]
struct Write {
    /// The moment when a read first returned it.
    shown_at: Option<Moment>,
    /// The moment from which no read may return it, because a read after the write did not find it.
    gone_at: Option<Moment>,
}

/// The largest errors of clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockErrors {
    /// How late wall clocks may let a key expire, in milliseconds.
    pub wall_ms: u64,
    /// Largest error of the rate of a monotonic clock, in parts per million.
    pub ppm: u64,
}

/// The state of all keys with a time to live.
#[derive(Debug)]
pub(crate) struct TtlBounds {
    errors: ClockErrors,
    pub(in crate::check) clocks: Clocks,
    /// When a replica of any partition last began to lead.
    led_at: Moment,
    /// When any process last started.
    started_at: Moment,
    /// When new partitions last took over.
    resharded_at: Moment,
    writes: Vec<Write>,
    /// The latest moment at which the key of the next reply may be evicted.
    pub(in crate::check) evicted_until: Option<Moment>,
    /// When that key may have lost how many milliseconds, if the clocks of logs are followed.
    pub(in crate::check) jumps: Option<Vec<(Moment, u64)>>,
}

/// How fast log time approaches a wall clock, in parts per million.
pub(super) const SLEW_PPM: u64 = 1_000;
/// Allowance for rounding and the delay of a reply, in milliseconds.
pub(super) const ROUNDING_MS: u64 = 5;

impl TtlBounds {
    /// A checker before the first operation.
    pub(crate) fn new(errors: ClockErrors) -> Self {
        Self {
            errors,
            clocks: Clocks::default(),
            led_at: Moment(0),
            started_at: Moment(0),
            resharded_at: Moment(0),
            writes: Vec::new(),
            evicted_until: None,
            jumps: None,
        }
    }

    /// An engine has read its wall clock.
    pub(crate) fn clock_shows(&mut self, at: Moment, node: NodeId, wall: WallTime) {
        self.clocks.shows(at, node, wall);
    }

    /// A replica has begun to lead.
    pub(crate) fn leads(&mut self, at: Moment) {
        self.led_at = at;
    }

    /// A process has started.
    pub(crate) fn starts(&mut self, at: Moment) {
        self.started_at = at;
    }

    /// New partitions have taken over.
    pub(crate) fn resharded(&mut self, at: Moment) {
        self.started_at = at;
        self.resharded_at = at;
    }

    /// Forgets what reads have shown of some writes, because a power cut may have undone it.
    pub(crate) fn forget(&mut self, writes: &[OperationId]) {
        for id in writes {
            self.writes.get_mut(id.0 as usize).map(std::mem::take);
        }
    }

    /// An operation on a key that may expire has been answered, and the history has the reply.
    pub(crate) fn completed(
        &mut self,
        id: OperationId,
        history: &History,
        log: &ReplyMatchesCommit,
        found: &mut Violations,
    ) {
        let read = history.operation(id);
        let Some(completed_at) = read.completed_at else { return };
        self.writes.resize(history.operations().len(), Write::default());
        let shown = match (&read.reply, read.kind) {
            // Acquiring a lock shows that the key did not exist.
            (Reply::Nil, Kind::Get | Kind::GetStale) | (Reply::Ok, Kind::Lock) => None,
            (Reply::Value(value), Kind::Get | Kind::GetStale) => {
                let token = history::last_token(value);
                let Some(write) = token.and_then(|token| writer(history, read, token)) else {
                    return;
                };
                Some(write)
            }
            (Reply::Nil, Kind::Lock) => {
                let on_key = &history.by_key()[read.key.0 as usize];
                if let Some(holder) = self.certainly_last(id, on_key, history, log) {
                    self.late(holder, read, history, found);
                }
                return;
            }
            _ => return,
        };
        if read.kind == Kind::GetStale {
            // A stale read may be old, but must not return an expired key.
            if let Some(write) = shown {
                self.late(write, read, history, found);
            }
            return;
        }
        match shown {
            Some(write) => self.shown(write, read, completed_at, history, found),
            None => self.early(id, completed_at, history, log, found),
        }
        for &other in &history.by_key()[read.key.0 as usize] {
            if Some(other) == shown || other == id || !sets(history.operation(other)) {
                continue;
            }
            let done = self.done(other, history);
            if done.is_some_and(|done| done <= read.invoked_at) {
                let gone = &mut self.writes[other.0 as usize].gone_at;
                *gone = Some(gone.map_or(completed_at, |known| known.min(completed_at)));
            }
        }
    }

    /// A read has returned the value of a write. It must be neither late nor back after it was
    /// gone.
    fn shown(
        &mut self,
        write: OperationId,
        read: &Operation,
        completed_at: Moment,
        history: &History,
        found: &mut Violations,
    ) {
        let known = self.writes[write.0 as usize];
        if let Some(gone_at) = known.gone_at.filter(|gone_at| *gone_at < read.invoked_at) {
            found.report(NAME, || {
                format!(
                    "{}, but that value was gone {} ms earlier",
                    history.show_replied(read),
                    since(gone_at, read.invoked_at)
                )
            });
        }
        self.late(write, read, history, found);
        self.writes[write.0 as usize].shown_at.get_or_insert(completed_at);
    }

    /// Checks that a write had not expired long before an operation found it.
    fn late(
        &self,
        write: OperationId,
        read: &Operation,
        history: &History,
        found: &mut Violations,
    ) {
        let Some((done, latest)) = self.latest_deadline(write, history) else { return };
        let mut until = latest.plus_ms(self.errors.wall_ms);
        let slowest = 1_000_000 - self.errors.ppm - SLEW_PPM;
        let exact = done.plus_ms(since(done, latest) * 1_000_000 / slowest + ROUNDING_MS);
        if read.kind != Kind::GetStale && self.led_at < done {
            until = until.min(exact);
        }
        Excuse::LogTimeSlipped.count_if(exact < read.invoked_at && read.invoked_at <= until);
        if until < read.invoked_at {
            found.report(NAME, || {
                format!(
                    "{}, so {} lasts {} ms beyond its deadline; the clocks explain {} ms",
                    history.show_replied(read),
                    history.show(history.operation(write)),
                    since(latest, read.invoked_at),
                    since(latest, until)
                )
            });
        }
    }

    /// Checks that a key had not expired too early when an operation did not find it.
    fn early(
        &mut self,
        id: OperationId,
        completed_at: Moment,
        history: &History,
        log: &ReplyMatchesCommit,
        found: &mut Violations,
    ) {
        let read = history.operation(id);
        let on_key = &history.by_key()[read.key.0 as usize];
        let certain = self.certainly_last(id, on_key, history, log);
        let candidates = certain.map_or_else(|| self.possibly_last(id, history), |it| vec![it]);
        let mut writes = candidates.iter().map(|it| history.operation(*it));
        let Some(write) = writes.clone().next_back() else { return };
        if writes.all(|write| self.still_lives(write, completed_at, history, log)) {
            found.report(NAME, || {
                let age = since(write.invoked_at, completed_at);
                let read = history.show_replied(read);
                let write = history.show(write);
                format!("{read}, so the key is gone only {age} ms after {write}")
            });
        }
    }

    /// Whether a write would still keep its key alive at a moment, if it was the last one.
    fn still_lives(
        &self,
        write: &Operation,
        completed_at: Moment,
        history: &History,
        log: &ReplyMatchesCommit,
    ) -> bool {
        let on_key = &history.by_key()[write.key.0 as usize];
        let token = write_token(write).and_then(|token| log.copies(token));
        let written_at = token.and_then(|copies| copies.written_at);
        let restarted = self.started_at > write.invoked_at;
        let too_early = |giver: &Operation| {
            let ttl = ttl(giver);
            let passed = since(giver.invoked_at, completed_at);
            let from =
                if self.resharded_at > giver.invoked_at { Moment(0) } else { giver.invoked_at };
            let was_shown = |at: WallTime| self.clocks.latest(from, completed_at).0 >= at.0 + ttl;
            let explained =
                written_at.is_none_or(was_shown) || passed + self.clocks.spread() >= ttl;
            let fastest = 1_000_000 + self.errors.ppm + SLEW_PPM;
            let early = (ttl * 1_000_000 / fastest).saturating_sub(passed + ROUNDING_MS);
            let has_lost = self.jumps.as_ref().is_none_or(|jumps| {
                jumps.iter().filter(|it| it.0 >= giver.invoked_at).map(|it| it.1).sum::<u64>()
                    >= early
            });
            early > 0 && !Excuse::LogTimeJumped.count_if(restarted && explained && has_lost)
        };
        let mut givers = givers(write, on_key, history).peekable();
        let endless = givers.peek().is_none();
        let is_evicted = !endless && self.evicted_until >= Some(write.invoked_at);
        sets(write) && givers.all(too_early) && !Excuse::Evicted.count_if(is_evicted)
    }

    /// The writes that may be the last one before an operation. None, if there may be no such
    /// write.
    fn possibly_last(&self, id: OperationId, history: &History) -> Vec<OperationId> {
        let read = history.operation(id);
        let is_write = |other: &OperationId| *other != id && may_write(history.operation(*other));
        let writes = history.by_key()[read.key.0 as usize].iter().copied().filter(is_write);
        let is_done_by = |write, at| self.done(write, history).is_some_and(|done| done <= at);
        let Some(latest) = writes.clone().rfind(|it| is_done_by(*it, read.invoked_at)) else {
            return Vec::new();
        };
        let begun_at = history.operation(latest).invoked_at;
        writes.filter(|write| *write >= latest || !is_done_by(*write, begun_at)).collect()
    }

    /// The write that was certainly the last one before an operation, if there is one.
    fn certainly_last(
        &self,
        id: OperationId,
        on_key: &[OperationId],
        history: &History,
        log: &ReplyMatchesCommit,
    ) -> Option<OperationId> {
        let is_write = |other: &OperationId| *other != id && may_write(history.operation(*other));
        let mut writes = on_key.iter().copied().filter(is_write);
        let last = writes.next_back()?;
        let read = history.operation(id);
        let write = history.operation(last);
        let place = write_token(write).and_then(|token| log.copies(token)).map(|it| it.first);
        let is_earlier = |other| match self.done(other, history) {
            Some(done) => done <= write.invoked_at,
            // A write without a reply may take effect at any time, but only through the log.
            None => write_token(history.operation(other))
                .zip(place)
                .is_some_and(|(token, place)| log.copies(token).is_none_or(|it| it.last < place)),
        };
        let certain = self.done(last, history).is_some_and(|done| done <= read.invoked_at)
            && writes.all(is_earlier);
        (sets(write) && !Excuse::LastWriteUnknown.count_if(!certain)).then_some(last)
    }

    /// When a write had certainly taken effect.
    fn done(&self, id: OperationId, history: &History) -> Option<Moment> {
        let operation = history.operation(id);
        let told = operation.completed_at.filter(|_| operation.is_known());
        let shown = self.writes[id.0 as usize].shown_at;
        told.into_iter().chain(shown).min()
    }

    /// When a write had certainly taken effect, and its latest possible deadline, both in virtual
    /// time. `None` if it may have no deadline.
    fn latest_deadline(&self, write: OperationId, history: &History) -> Option<(Moment, Moment)> {
        let operation = history.operation(write);
        if !matches!(operation.kind, Kind::SetExpiring | Kind::Lock) {
            return None;
        }
        let done = self.done(write, history)?;
        let mut latest = done.plus_ms(ttl(operation));
        let mut extension = 0_u64;
        for &id in &history.by_key()[operation.key.0 as usize] {
            let other = history.operation(id);
            if other.kind == Kind::Expire && !other.refused() {
                match self.done(id, history) {
                    Some(done) => latest = latest.max(done.plus_ms(ttl(other))),
                    // Without a reply, it may have run at the last moment of the key.
                    None => {
                        extension = extension
                            .saturating_add(ttl(other))
                            .saturating_add(self.errors.wall_ms);
                    }
                }
            }
        }
        Some((done, latest.plus_ms(extension)))
    }
}

/// The operations that may have set the deadline of a write.
fn givers<'h>(
    write: &'h Operation,
    on_key: &'h [OperationId],
    history: &'h History,
) -> impl Iterator<Item = &'h Operation> {
    let expires = on_key.iter().map(|id| history.operation(*id));
    let expires = expires.filter(|other| {
        let before =
            other.completed_at.is_some_and(|at| at <= write.invoked_at && other.is_known());
        other.kind == Kind::Expire && !other.refused() && !before
    });
    let own = Some(write).filter(|write| matches!(write.kind, Kind::SetExpiring | Kind::Lock));
    own.into_iter().chain(expires)
}

fn may_write(operation: &Operation) -> bool {
    let in_vain = operation.kind == Kind::Lock && operation.reply == Reply::Nil;
    let reads = operation.kind.is_read() || operation.kind == Kind::Expire;
    !(operation.refused() || in_vain || reads)
}

fn sets(operation: &Operation) -> bool {
    matches!(operation.kind, Kind::Set | Kind::SetExpiring | Kind::Lock)
}

fn ttl(operation: &Operation) -> u64 {
    u64::try_from(operation.number).unwrap_or(0)
}

/// The operation that wrote a token to the key of a read.
fn writer(history: &History, read: &Operation, token: u32) -> Option<OperationId> {
    let on_key = &history.by_key()[read.key.0 as usize];
    on_key.iter().rev().copied().find(|&id| {
        let operation = history.operation(id);
        sets(operation) && history::last_token(&operation.argument) == Some(token)
    })
}

/// Milliseconds from one moment to a later one.
fn since(earlier: Moment, later: Moment) -> u64 {
    later.0.saturating_sub(earlier.0) / 1_000_000
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixture::{Fixture, TTL_BOUND_MS};
    use crate::check::history::token;

    const TTL: u64 = 10_000;
    /// Log time at the first write.
    const WALL: u64 = 50_000;

    /// A key written at 0 and acknowledged at 1 ms.
    fn written_for(ttl: u64) -> Fixture {
        let mut fixture = Fixture::new(1);
        let write = fixture.asks_with(Kind::SetExpiring, "k", &token(1), ttl.cast_signed());
        fixture.commit_alone(&[&[2], &(WALL << 16).to_le_bytes()[..], &token(1)].concat());
        fixture.pass_ms(1);
        fixture.replied(write, Reply::Ok);
        fixture
    }

    fn written() -> Fixture {
        written_for(TTL)
    }

    fn read(fixture: &mut Fixture, at_ms: u64, reply: Reply) {
        fixture.pass_until_ms(at_ms);
        let read = fixture.asks(Kind::Get, "k", b"");
        fixture.pass_ms(1);
        fixture.replied(read, reply);
    }

    fn lock(fixture: &mut Fixture, number: u32) {
        let lock = fixture.asks_with(Kind::Lock, "k", &token(number), TTL.cast_signed());
        fixture.commit_alone(&token(number));
        fixture.replied(lock, Reply::Ok);
    }

    fn value() -> Reply {
        Reply::Value(token(1).to_vec())
    }

    #[test]
    fn a_key_that_expires_near_its_deadline_is_fine() {
        let mut fixture = written();
        read(&mut fixture, TTL - 1, value());
        fixture.begins_to_lead();
        read(&mut fixture, TTL + TTL_BOUND_MS - 5, value());
        read(&mut fixture, TTL + TTL_BOUND_MS + 5, Reply::Nil);
        fixture.clean();
        let mut fixture = written();
        read(&mut fixture, TTL - 1, Reply::Nil);
        fixture.clean();
    }

    #[test]
    fn a_key_shown_too_late_is_found() {
        let mut fixture = written();
        fixture.pass_ms(1);
        fixture.begins_to_lead();
        read(&mut fixture, TTL + TTL_BOUND_MS + 5, value());
        fixture.violates(NAME);
    }

    #[test]
    fn under_one_leader_the_monotonic_clock_limits_the_delay() {
        let mut fixture = written_for(90);
        read(&mut fixture, 95, value());
        fixture.clean();
        read(&mut fixture, 100, value());
        fixture.violates(NAME);
        let mut fixture = written_for(90);
        fixture.pass_ms(1);
        fixture.begins_to_lead();
        read(&mut fixture, 110, value());
        fixture.clean();
    }

    #[test]
    fn a_stale_read_may_miss_a_key_but_not_return_an_expired_one() {
        let ask = |fixture: &mut Fixture, at, reply| {
            fixture.pass_until_ms(at);
            let read = fixture.asks_with(Kind::GetStale, "k", b"", 1_000_000_000);
            fixture.replied(read, reply);
        };
        let mut fixture = written();
        ask(&mut fixture, 100, Reply::Nil);
        ask(&mut fixture, TTL + TTL_BOUND_MS - 5, value());
        fixture.clean();
        ask(&mut fixture, TTL + TTL_BOUND_MS + 5, value());
        fixture.violates(NAME);
    }

    #[test]
    fn a_key_gone_before_any_clock_has_shown_its_deadline_is_found() {
        let mut fixture = written();
        fixture.clock_shows(WALL + 1);
        read(&mut fixture, TTL - 100, Reply::Nil);
        fixture.violates(NAME);
    }

    #[test]
    fn a_key_may_expire_early_only_if_a_clock_jumps_and_a_process_starts() {
        for fine in [false, true] {
            let mut fixture = written();
            fixture.clock_shows(WALL + 1);
            fixture.pass_ms(5);
            fixture.clock_shows(WALL + 6 + 100 * TTL);
            if fine {
                fixture.starts();
            }
            read(&mut fixture, 10, Reply::Nil);
            if fine { fixture.clean() } else { fixture.violates(NAME) }
        }
    }

    #[test]
    fn a_lock_with_two_holders_is_found_without_a_clock() {
        let mut fixture = Fixture::new(1);
        lock(&mut fixture, 1);
        fixture.pass_ms(TTL / 2 - 5);
        fixture.begins_to_lead();
        lock(&mut fixture, 2);
        fixture.violates(NAME);
        let mut fixture = Fixture::new(1);
        lock(&mut fixture, 1);
        fixture.starts();
        fixture.pass_ms(TTL / 2 - 5);
        lock(&mut fixture, 2);
        fixture.clean();
        let mut fixture = Fixture::new(1);
        lock(&mut fixture, 1);
        fixture.pass_ms(TTL);
        lock(&mut fixture, 2);
        fixture.clean();
    }

    #[test]
    fn a_lock_that_is_held_after_its_deadline_is_found() {
        let mut fixture = Fixture::new(1);
        lock(&mut fixture, 1);
        fixture.pass_ms(TTL + TTL_BOUND_MS + 5);
        let refused = fixture.asks_with(Kind::Lock, "k", &token(2), TTL.cast_signed());
        fixture.replied(refused, Reply::Nil);
        fixture.violates(NAME);
    }

    #[test]
    fn a_key_that_expires_by_an_old_deadline_is_found() {
        let mut fixture = written();
        let write = fixture.asks(Kind::Set, "k", &token(2));
        fixture.commit_alone(&token(2));
        fixture.replied(write, Reply::Ok);
        read(&mut fixture, 2 * TTL, Reply::Nil);
        fixture.violates(NAME);
    }

    #[test]
    fn a_key_that_comes_back_is_found() {
        let mut fixture = written();
        read(&mut fixture, TTL, Reply::Nil);
        fixture.clean();
        read(&mut fixture, TTL + 10, value());
        fixture.violates(NAME);
    }

    #[test]
    fn a_new_time_to_live_starts_with_its_own_command() {
        let mut fixture = written();
        let longer = fixture.asks_with(Kind::Expire, "k", b"", (5 * TTL).cast_signed());
        fixture.replied(longer, Reply::Integer(1));
        read(&mut fixture, 3 * TTL, value());
        fixture.clean();
        read(&mut fixture, 6 * TTL, value());
        fixture.violates(NAME);
    }

    #[test]
    fn a_key_deleted_meanwhile_may_be_gone() {
        let mut fixture = written();
        let _ = fixture.asks(Kind::Delete, "k", b"");
        read(&mut fixture, 100, Reply::Nil);
        fixture.clean();
    }
}
