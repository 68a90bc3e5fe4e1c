//! Statistics on answers: the duration of commands, and errors.

use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use super::recent_errors::{RecentError, RecentErrors};
use super::{Kind, Slot};
use crate::command::{CommandId, Counting};
use crate::ids::ClientId;
use crate::latency::{Histogram, Times};
use crate::time::{Instant, Span};

/// The part in the ticket of a read whose hits and misses do not count. The ticket reaches the
/// engine that counts them. The node's own reads have one key, so they have no other parts.
pub(crate) const UNCOUNTED_READ: u16 = u16::MAX;
/// This bit marks a part that is read again. It does not count either.
pub(crate) const REREAD: u16 = 1 << 15;

/// Time between two measurements of the command rate.
const RATE_EVERY: Span = Span::millis(1_000);
/// Once this many error codes have a counter, only [`OWN_CODES`] get one.
const MAX_CODES: usize = 64;
/// The server's own codes, which those of scripts must not crowd out.
const OWN_CODES: &str = "BUSY BUSYGROUP BUSYKEY CLUSTERDOWN CROSSSLOT ERR EXECABORT GONE INVALIDOBJ \
    LOADING MOVED NOAUTH NOGROUP NOMASTERLINK NOPERM NOPROTO NOQUORUM NOREPLICAS NORETRY NOSCRIPT \
    NOTBUSY OOM PARTIAL READONLY TRYAGAIN UNBLOCKED UNKILLABLE UNKNOWN WRONGPASS WRONGTYPE";
/// Scripts choose their own codes, which are cut to this length.
const CODE_BYTES: usize = 32;

/// Statistics on answers.
#[derive(Debug)]
pub(crate) struct Tally {
    pub(crate) across: AcrossCounts,
    now: Instant,
    /// Durations of commands, from the turn that took them to the end of the one that answered.
    latency: [Histogram; Kind::COUNT],
    /// By the id of the command.
    times: Vec<Times>,
    /// The commands answered in this turn, and in the last one, whose duration is known only now.
    replied: Vec<Run>,
    before: Vec<Run>,
    /// The durations of each command, including the turn of its reply.
    histograms: Vec<Histogram>,
    /// The least duration of a slow command, and those of this turn.
    slow_from: Span,
    slow: Vec<Slow>,
    /// The number of errors by code.
    errors: Vec<(String, u64)>,
    recent_errors: RecentErrors,
    /// Answers so far.
    count: u64,
    /// The last measurement of the rate: its time, the count at that time, and the rate.
    rated: (Instant, u64, u64),
}

/// The counters of transactions across partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AcrossCounts {
    /// Transactions that the coordinator here has decided.
    pub transactions: u64,
    /// Their batches.
    pub batches: u64,
    /// Batches that it has aborted and begun again.
    pub restarts: u64,
    /// Commands that a leader here has held back while keys were locked.
    pub lock_waits: u64,
    /// Rounds that the coordinator has answered from the excerpt of a participant.
    pub excerpt_rounds: u64,
    /// Commands of clients here that have travelled together with others of their pipeline.
    pub pipelined: u64,
}

/// Calls of one command that were answered in a row, after the same time. A pipeline is one run, so
/// most statistics cost nothing for each command.
#[derive(Clone, Copy, Debug)]
struct Run {
    /// `None` if they were refused.
    command: Option<CommandId>,
    kind: Kind,
    took: Span,
    count: u64,
}

/// A command that took long.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Slow {
    pub(crate) client: ClientId,
    /// Its number among the requests of its client.
    pub(crate) request: u64,
    pub(crate) command: CommandId,
    pub(crate) took: Span,
}

/// No command takes this long.
const NEVER: Span = Span(u64::MAX);

impl Default for Tally {
    fn default() -> Self {
        Self {
            across: AcrossCounts::default(),
            now: Instant::default(),
            latency: <_>::default(),
            times: vec![Times::default(); CommandId::COUNT],
            replied: Vec::new(),
            before: Vec::new(),
            histograms: vec![Histogram::default(); CommandId::COUNT],
            slow_from: NEVER,
            slow: Vec::new(),
            errors: Vec::new(),
            recent_errors: RecentErrors::default(),
            count: 0,
            rated: <_>::default(),
        }
    }
}

impl Tally {
    pub(super) fn begin_turn(&mut self, now: Instant) {
        self.now = now;
        // Some drivers do not measure their turns.
        self.last_turn_took(Span(0));
        core::mem::swap(&mut self.before, &mut self.replied);
        for Run { command, took, count, .. } in &self.before {
            if let Some(command) = command {
                self.times[command.at()].spent.0 += took.0 * count;
            }
        }
        let (at, count, _) = self.rated;
        let since = now.since(at);
        if since >= RATE_EVERY {
            let rate = (self.count - count).saturating_mul(Span::millis(1_000).0) / since.0;
            self.rated = (now, self.count, rate);
        }
    }

    pub(super) fn now(&self) -> Instant {
        self.now
    }

    /// Takes the duration of the last turn, until its replies had left.
    pub(crate) fn last_turn_took(&mut self, span: Span) {
        for &Run { command, kind, took, count } in &self.before {
            let whole = Span(took.0 + span.0);
            self.latency[kind as usize].note_many(whole, count);
            if let Some(command) = command {
                self.times[command.at()].spent.0 += span.0 * count;
                self.histograms[command.at()].note_many(whole, count);
            }
        }
        self.before.clear();
    }

    /// A command of a client is answered. Returns whether it was slow.
    #[inline(always)]
    pub(super) fn note(&mut self, client: u32, slot: &Slot, reply: &[u8]) -> bool {
        let Slot { command, kind, counting, begun, .. } = *slot;
        if counting == Counting::Uncounted {
            return false;
        }
        let took = self.now.since(begun);
        self.count += 1;
        if let [b'-', error @ ..] = reply
            && !(counting == Counting::Tentative && error.starts_with(b"WRONGTYPE"))
        {
            self.note_error(command, error);
        }
        match self.replied.last_mut() {
            Some(run) if (run.command, run.kind, run.took) == (command, kind, took) => {
                run.count += 1;
            }
            _ => self.replied.push(Run { command, kind, took, count: 1 }),
        }
        let Some(command) = command.filter(|_| took >= self.slow_from) else { return false };
        core::hint::cold_path();
        // The later parts of a transaction's reply have no request of their own.
        let request = if slot.continues { 0 } else { slot.request };
        self.slow.push(Slow { client: ClientId(client), request, command, took });
        true
    }

    /// Sets the least duration of a slow command; `None` if none is slow.
    pub(crate) fn log_from(&mut self, min: Option<Span>) {
        self.slow_from = min.unwrap_or(NEVER);
    }

    pub(super) fn is_logging(&self) -> bool {
        self.slow_from != NEVER
    }

    pub(crate) fn has_slow(&self) -> bool {
        !self.slow.is_empty()
    }

    /// Takes the slow commands of this turn.
    pub(crate) fn take_slow(&mut self) -> Vec<Slow> {
        core::mem::take(&mut self.slow)
    }

    /// The client of some slow commands is gone, and another one may get its number.
    pub(super) fn forget(&mut self, client: ClientId) {
        self.slow.retain(|slow| slow.client != client);
    }

    /// The commands answered in this turn, with their durations.
    pub(crate) fn replied(&self) -> impl Iterator<Item = (CommandId, Span)> {
        self.replied.iter().filter_map(|run| Some((run.command?, run.took)))
    }

    pub(crate) fn histograms(&self) -> &[Histogram] {
        &self.histograms
    }

    #[cold]
    fn note_error(&mut self, command: Option<CommandId>, reply: &[u8]) {
        if let Some(command) = command {
            self.times[command.at()].failed += 1;
        }
        self.recent_errors.note(command.map(|id| id.spec().name), reply, self.now);
        let end = reply.iter().position(|byte| !byte.is_ascii_graphic() || b"#:,=".contains(byte));
        let code = &reply[..end.unwrap_or(reply.len()).min(CODE_BYTES)];
        let code = if code.is_empty() { b"ERR" } else { code };
        let known = self.errors.iter_mut().find(|(known, _)| known.as_bytes() == code);
        if let Some((_, count)) = known {
            *count += 1;
        } else if self.errors.len() < MAX_CODES
            || OWN_CODES.split(' ').any(|own| own.as_bytes() == code)
        {
            self.errors.push((String::from_utf8_lossy(code).into_owned(), 1));
        }
    }

    /// A command was refused before anything was done.
    pub(crate) fn reject(&mut self, command: CommandId) {
        self.times[command.at()].rejected += 1;
    }

    /// Some calls of scripts have failed, or were refused.
    pub(crate) fn add_errors(&mut self, command: CommandId, failed: u64, rejected: u64) {
        self.times[command.at()].failed += failed;
        self.times[command.at()].rejected += rejected;
    }

    /// Resets all counters except the latencies by kind.
    pub(crate) fn reset(&mut self) {
        self.times.fill(Times::default());
        self.histograms.fill(Histogram::default());
        for run in &mut self.replied {
            run.command = None;
        }
        self.errors.clear();
        self.recent_errors.clear();
    }

    pub(crate) fn latency(&self) -> &[Histogram; Kind::COUNT] {
        &self.latency
    }

    pub(crate) fn times(&self) -> &[Times] {
        &self.times
    }

    pub(crate) fn errors(&self) -> &[(String, u64)] {
        &self.errors
    }

    pub(crate) fn recent_errors(&self) -> &[RecentError] {
        self.recent_errors.all()
    }

    pub(crate) fn per_second(&self) -> u64 {
        self.rated.2
    }
}
