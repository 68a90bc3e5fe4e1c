//! **`StaysConnected`**: a running node closes a connection only for a cause that concerns it.
//!
//! A planned change of leaders is none, and neither is the restart of another node.
//!
//! Finds: `NewLeaderClosesTrackers`, `RestartClosesSubscribers`.

use std::collections::BTreeMap;

use driftless_core::command::{Scope, Spec};
use driftless_core::store::Version;
use driftless_core::{Engine, Index, PartitionId, Role, Term};

use crate::queue::{MS, Time};

/// The name in violations.
pub(crate) const NAME: &str = "StaysConnected";

/// How long a node may take to notice a cause.
pub(crate) const NOTICES: Time = 1_500 * MS;
/// A partition that answers nothing for this long may miss the second that tracking promises.
const OUTAGE: Time = 300 * MS;

/// What clients have asked for, and when each kind of cause last occurred.
#[derive(Debug, Default)]
pub(crate) struct StaysConnected {
    clients: BTreeMap<usize, Asked>,
    /// Whether any client has changed users, killed clients or set a timeout for them.
    has_changed_users: bool,
    has_killed: bool,
    has_flushed: bool,
    leaders: BTreeMap<PartitionId, Leader>,
    /// When some changes of keys could last not be listed in time.
    gap_at: Option<Time>,
}

/// What one connection has asked for.
#[derive(Clone, Copy, Debug, Default)]
struct Asked {
    /// QUIT, or a subscription that has failed in some partition.
    end: bool,
    login: bool,
    messages: bool,
    broadcast: bool,
}

#[derive(Debug)]
struct Leader {
    node: usize,
    term: Term,
    /// Where its history of changes begins.
    history: Version,
    /// Its last entry at some time, until that is applied.
    awaited: (Index, Time),
}

/// What the machines have done lately.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Surroundings {
    /// Messages of the client's node were lost, late or out of order.
    pub(crate) is_disturbed: bool,
    /// Crashes have deposed a leader while a long write held up the events of later entries.
    pub(crate) has_stranded_events: bool,
    /// Greedy clients compete for a small share of memory.
    pub(crate) is_crowded: bool,
    /// Before release 0.3.0, a leader cannot tell a flush from a gap in its changes.
    pub(crate) announces_flushes: bool,
}

impl StaysConnected {
    /// A client sends a command.
    pub(crate) fn sent(&mut self, client: usize, spec: &Spec, words: &[&[u8]]) {
        let has = |word: &str| words.iter().any(|it| it.eq_ignore_ascii_case(word.as_bytes()));
        let asked = self.clients.entry(client).or_default();
        match spec.name {
            "quit" => asked.end = true,
            "flushall" | "flushdb" | "swapdb" => self.has_flushed = true,
            "auth" | "hello" => asked.login |= has("auth"),
            "client|tracking" => asked.broadcast |= has("bcast"),
            "acl|setuser" | "acl|deluser" => self.has_changed_users = true,
            // Generated commands name clients that do not exist.
            "client|kill" => self.has_killed |= !["nowhere:1", "99999", "0"].into_iter().any(has),
            "config|set" => self.has_killed |= has("timeout") && !has("0"),
            _ => asked.messages |= matches!(spec.scope, Scope::Subscribe(_)),
        }
    }

    /// A reply leaves a node. `ErrorFits` judges whether an error has a cause.
    pub(crate) fn answered(&mut self, client: usize, spec: &Spec, answer: &[u8]) {
        if matches!(spec.scope, Scope::Subscribe(_)) && answer.starts_with(b"-") {
            self.clients.entry(client).or_default().end = true;
        }
    }

    /// A connection has ended.
    pub(crate) fn gone(&mut self, client: usize) {
        self.clients.remove(&client);
    }

    /// An engine has finished a turn. `all_sync`: whether a new leader surely has all writes.
    pub(crate) fn after_turn(
        &mut self,
        now: Time,
        (node, engine): (usize, &Engine),
        all_sync: bool,
    ) {
        let mut has_gap = engine.ring().pause().is_some() || engine.ring().closing().is_some();
        self.leaders.retain(|id, _| !engine.ring().has_dropped(*id));
        for view in engine.known_partitions().filter_map(|id| engine.view(id)) {
            if view.role != Role::Leader || !view.serves {
                // An idle leader that has lost its majority has no late entry to show that.
                let has_led = |it: &Leader| (it.node, it.term) == (node, view.term);
                has_gap |= view.role != Role::Leader
                    && self.leaders.get(&view.partition).is_some_and(has_led);
                continue;
            }
            let (term, history, awaited) =
                (view.term, view.store().changes().before(), (view.last, now));
            let known = self.leaders.entry(view.partition).or_insert(Leader {
                node,
                term,
                history,
                awaited,
            });
            if known.term > term {
                continue;
            }
            let may_fork =
                known.term < term && (!all_sync || known.term.generation() < term.generation());
            has_gap |= may_fork || known.history < history || known.awaited.1 + OUTAGE <= now;
            (known.node, known.term, known.history) = (node, term, history);
            if view.applied >= known.awaited.0.min(view.last) {
                known.awaited = awaited;
            }
        }
        self.gap_at = has_gap.then_some(now).or(self.gap_at);
    }

    /// Whether some client tracks in broadcast mode.
    pub(crate) fn has_broadcast(&self) -> bool {
        self.clients.values().any(|it| it.broadcast)
    }

    /// Whether a client tracks by broadcast, and some changes of keys could not be listed in time.
    pub(crate) fn may_miss_changes(&self, now: Time, client: usize) -> bool {
        let has_gap = self.gap_at.is_some_and(|at| now <= at + NOTICES)
            || self.leaders.values().any(|it| it.awaited.1 + OUTAGE <= now);
        has_gap && self.clients.get(&client).is_some_and(|asked| asked.broadcast)
    }

    /// A node closes a connection. Returns the kind of client, if that is needless.
    pub(crate) fn closed(
        &self,
        now: Time,
        client: usize,
        around: Surroundings,
    ) -> Option<&'static str> {
        let asked = self.clients.get(&client).copied().unwrap_or_default();
        let has_cause = asked.end
            || self.has_killed
            || around.is_crowded
            || asked.login && self.has_changed_users
            || asked.messages && (around.is_disturbed || around.has_stranded_events)
            || asked.broadcast && around.is_disturbed
            || asked.broadcast && self.has_flushed && !around.announces_flushes
            || self.may_miss_changes(now, client);
        (!has_cause).then_some(match asked {
            Asked { broadcast: true, .. } => "a tracking client",
            Asked { messages: true, .. } => "a subscriber",
            Asked { .. } => "an ordinary client",
        })
    }
}
