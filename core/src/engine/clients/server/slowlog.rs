//! Collects what took long, for SLOWLOG and LATENCY. The first engine keeps both for the node.
//!
//! An overloaded node has nothing but slow commands, and logging them all would slow it further. So
//! an engine logs some a second, and beyond them only commands that are far slower.

use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::command::connection::{LatencyEvent, Settings, SlowLog, Spikes};
use crate::command::spec::flag;
use crate::command::{Scope, Spec};
use crate::context::Context;
use crate::ids::EngineId;
use crate::message::Memo;
use crate::resp::{Proto, Reply};
use crate::session::Slow;
use crate::time::{Instant, Span, WallTime};

/// The engine that keeps the slow log and the spikes.
pub(super) const KEEPER: EngineId = EngineId(0);

/// The entries that an engine logs in a period, unless their commands get ever slower.
const QUOTA: usize = 100;
const PERIOD: Span = Span::millis(1_000);
/// With a lower threshold, the operator wants to see ordinary commands. Then there is no quota.
const QUOTA_FROM: Span = Span::millis(1);

/// The delays that an engine has seen.
#[derive(Debug, Default)]
pub(in crate::engine) struct Delays {
    pub(super) slow_log: SlowLog,
    pub(super) spikes: Spikes,
    /// The least duration of a slow command; `None` if none is logged.
    slow_from: Option<Span>,
    max_entries: usize,
    /// The least duration of a spike; `None` if none is recorded.
    spike_from: Option<Span>,
    /// By event: its longest duration in this turn.
    longest: [Span; LatencyEvent::ALL.len()],
    /// When the period began, its entries, and the longest duration among them.
    period: (Instant, usize, Span),
}

/// Whether a command needs the slow log or the spikes.
pub(super) fn needs_keeper(spec: &Spec) -> bool {
    let container = spec.name.split_once('|').map(|(container, _)| container);
    matches!(container, Some("slowlog" | "latency")) && spec.name != "latency|histogram"
}

impl Delays {
    /// Reads the settings.
    pub(in crate::engine) fn configure(&mut self, settings: &Settings, context: &mut Context<'_>) {
        let micros = u64::try_from(settings.clients().slow_from_us).ok();
        self.slow_from = micros.map(|micros| Span(micros.saturating_mul(1_000)));
        self.max_entries = settings.clients().slow_entries as usize;
        self.slow_log.truncate(self.max_entries);
        let millis = settings.clients().spike_from_ms;
        self.spike_from = (millis > 0).then(|| Span::millis(millis));
        self.longest = <_>::default();
        self.begin_period(context);
    }

    /// An event has taken some time.
    #[inline]
    pub(in crate::engine) fn note(&mut self, event: LatencyEvent, took: Span) {
        self.longest[event as usize] = took.max(self.longest[event as usize]);
    }

    /// At each heartbeat.
    pub(in crate::engine) fn tick(&mut self, context: &mut Context<'_>) {
        context.sessions.free_sent();
        if context.now.mono.since(self.period.0) >= PERIOD {
            self.begin_period(context);
        }
    }

    /// Records the delays of a turn, once all its replies are given.
    #[inline]
    pub(in crate::engine) fn end_turn(&mut self, context: &mut Context<'_>) {
        if context.sessions.tally.has_slow() {
            self.log_slow(context);
        }
        if let Some(min) = self.spike_from {
            self.record_spikes(min, context);
        }
    }

    /// Takes an entry for the slow log, from any engine.
    pub(super) fn add_entry(&mut self, entry: &[u8]) {
        self.slow_log.add(entry);
        self.slow_log.truncate(self.max_entries);
    }

    /// Takes a spike, from any engine.
    pub(super) fn add_spike(&mut self, event: u8, millis: u64, now: WallTime) {
        self.spikes.add(LatencyEvent::ALL[usize::from(event)], now, millis);
    }

    fn begin_period(&mut self, context: &mut Context<'_>) {
        self.period = (context.now.mono, 0, Span(0));
        context.sessions.tally.log_from(self.slow_from);
    }

    #[cold]
    fn log_slow(&mut self, context: &mut Context<'_>) {
        let all = context.sessions.tally.take_slow();
        for slow in self.choose(&all, context) {
            let Some(client) = context.sessions.client_mut(slow.client) else { continue };
            let words = client.shown_request(slow.request).unwrap_or_else(|| name_of(slow));
            let entry = SlowLog::entry(context.now.wall, slow.took, &words, &client.connection);
            if context.config.engine == KEEPER {
                self.add_entry(&entry);
            } else {
                context.send_memo(KEEPER, Memo::Slow(&entry));
            }
        }
        for slow in all {
            if let Some(client) = context.sessions.client_mut(slow.client) {
                client.end_slow();
            }
        }
    }

    /// The slow commands of a turn that become entries, in the order of their replies.
    fn choose<'s>(&mut self, all: &'s [Slow], context: &mut Context<'_>) -> Vec<&'s Slow> {
        let mut chosen: Vec<usize> = (0..all.len()).collect();
        chosen.retain(|at| !is_meant_to_wait(all[*at].command.spec()));
        if self.slow_from >= Some(QUOTA_FROM) {
            let (_, logged, longest) = &mut self.period;
            chosen.sort_by_key(|at| Reverse(all[*at].took));
            chosen.truncate(QUOTA.saturating_sub(*logged).max(1));
            *logged += chosen.len();
            *longest = chosen.first().map_or(*longest, |at| all[*at].took.max(*longest));
            if *logged >= QUOTA {
                context.sessions.tally.log_from(Some(Span(2 * longest.0)));
            }
            chosen.sort_unstable();
        }
        let surplus = chosen.len().saturating_sub(self.max_entries);
        chosen[surplus..].iter().map(|at| &all[*at]).collect()
    }

    #[cold]
    fn record_spikes(&mut self, min: Span, context: &mut Context<'_>) {
        for (command, took) in context.sessions.tally.replied() {
            match command.spec() {
                spec if is_meant_to_wait(spec) => {}
                spec if spec.has(flag::FAST) => self.note(LatencyEvent::FastCommand, took),
                _ => self.note(LatencyEvent::Command, took),
            }
        }
        let longest = (0..).zip(core::mem::take(&mut self.longest));
        for (event, took) in longest.filter(|(_, took)| *took >= min) {
            let millis = took.as_millis();
            if context.config.engine == KEEPER {
                self.add_spike(event, millis, context.now.wall);
            } else {
                context.send_memo(KEEPER, Memo::Spike { event, millis });
            }
        }
    }
}

/// Whether the duration of a command is its purpose. BLPOP counts only from the end of its wait.
fn is_meant_to_wait(spec: &Spec) -> bool {
    spec.scope == Scope::Wait
}

/// The encoded name of a command whose arguments are not known.
fn name_of(slow: &Slow) -> Vec<u8> {
    let mut bytes = Vec::new();
    let words = slow.command.spec().name.split('|');
    let mut reply = Reply::new(&mut bytes, Proto::Resp2);
    reply.array(words.clone().count());
    words.for_each(|word| reply.bulk(word.as_bytes()));
    bytes
}
