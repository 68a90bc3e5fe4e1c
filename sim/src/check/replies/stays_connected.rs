//! **`StaysConnected`**: a running node closes a connection only for a cause that concerns it.
//!
//! A planned change of leaders is none, and neither is the restart of another node.
//!
//! Finds: `NewLeaderClosesTrackers`, `RestartClosesSubscribers`.

use std::collections::{BTreeMap, VecDeque};

use driftless_core::command::{Scope, Spec};
use driftless_core::store::Version;
use driftless_core::{Engine, Index, PartitionId, Role, Term};

use crate::coverage::excuse::Excuse;
use crate::hardware::queue::{MS, SECOND, Time};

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
    has_tracked: bool,
    /// Whether a client has sent the text of a script that publishes, or PUBLISH behind MULTI.
    pub(crate) has_late_messages: bool,
    /// When a node last crashed amid such messages, or a client was gone before the reply to an
    /// EXEC that publishes.
    dropped_messages_at: Option<Time>,
    /// When a partition last got another leader.
    elected_at: Option<Time>,
    /// By node: when `CLIENT KILL` last had a victim.
    killed_at: BTreeMap<usize, Time>,
    /// The shortest `timeout` that a client has set.
    idle_limit: Option<Time>,
    leaders: BTreeMap<PartitionId, Leader>,
    /// When some changes of keys could last not be listed in time.
    gap_at: Option<Time>,
}

/// What one connection has asked for.
#[derive(Clone, Debug, Default)]
struct Asked {
    /// QUIT, a subscription that has failed in some partition, or another client's kill of it.
    end: bool,
    /// The users that it may be logged in as. Only logins in a transaction leave a doubt.
    users: Vec<String>,
    /// Each unanswered `AUTH` or `HELLO`, with the user that it names.
    logins: VecDeque<Option<String>>,
    /// Its engine has changed to users that may end its login or forbid its channels.
    is_revoked: bool,
    messages: bool,
    /// Whether it has sent MULTI, and PUBLISH behind that.
    queues: Option<bool>,
    /// For each unanswered EXEC, whether it publishes.
    execs: VecDeque<bool>,
    broadcast: bool,
    /// Another connection redirects its invalidations to this one.
    is_target: bool,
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
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Surroundings {
    /// The client's node.
    pub(crate) node: usize,
    /// That node has yet to reply to a `CLIENT KILL`.
    pub(crate) is_killing: bool,
    /// The time since the client's last reply, by the fastest clock.
    pub(crate) idle: Time,
    /// Messages of the client's node were lost, late or out of order.
    pub(crate) is_disturbed: bool,
    /// It has lately been unable to exchange messages about clients with some node.
    pub(crate) has_missed_node: bool,
    /// Some partition has no running majority, so nobody can show that its keys are unchanged.
    pub(crate) lacks_majority: bool,
    /// Crashes have deposed a leader while a long write held up the events of later entries.
    pub(crate) has_stranded_events: bool,
    /// Some node has lately been unable to reach another one.
    pub(crate) is_cluster_disturbed: bool,
    /// The client's node was short of memory for its own clients.
    pub(crate) is_crowded: bool,
    /// Some leader was short of memory for subscriptions and blocked commands.
    pub(crate) is_leader_crowded: bool,
    /// The client waits in a blocking command.
    pub(crate) is_blocked: bool,
}

impl StaysConnected {
    /// A client sends a command.
    pub(crate) fn sent(&mut self, client: usize, spec: &Spec, words: &[&[u8]]) {
        let has = |word: &str| words.iter().any(|it| it.eq_ignore_ascii_case(word.as_bytes()));
        let publishes = |word: &&[u8]| {
            word.contains(&b'(') && word.windows(7).any(|it| it.eq_ignore_ascii_case(b"publish"))
        };
        let is_told_to = spec.runs_script() && (has("publish") || has("spublish"));
        self.has_late_messages |= is_told_to || words.iter().any(publishes);
        let asked = self.clients.entry(client).or_default();
        match spec.name {
            "quit" => asked.end = true,
            "multi" => asked.queues = asked.queues.or(Some(false)),
            "publish" | "spublish" if asked.queues.is_some() => {
                asked.queues = Some(true);
                self.has_late_messages = true;
            }
            "exec" => asked.execs.push_back(asked.queues.take() == Some(true)),
            "discard" | "reset" => asked.queues = None,
            "auth" | "hello" => asked.logins.push_back(user_in(words)),
            "client|tracking" => {
                self.has_tracked = true;
                asked.broadcast |= has("bcast");
            }
            "config|set" | "config|setlocal" => {
                self.idle_limit = idle_limit_in(words).into_iter().chain(self.idle_limit).min();
            }
            _ => asked.messages |= matches!(spec.scope, Scope::Subscribe(_)),
        }
    }

    /// A reply leaves a node. `ErrorFits` judges whether an error has a cause.
    pub(crate) fn replied(
        &mut self,
        now: Time,
        (node, client): (usize, usize),
        spec: &Spec,
        reply: &[u8],
    ) {
        if spec.name == "client|kill" && !matches!(reply, [b'-', ..] | b":0\r\n") {
            self.killed_at.insert(node, now);
        }
        if spec.scope == Scope::Exec {
            self.clients.get_mut(&client).and_then(|asked| asked.execs.pop_front());
        }
        if matches!(spec.scope, Scope::Subscribe(_)) && reply.starts_with(b"-") {
            self.clients.entry(client).or_default().end = true;
        }
        if matches!(spec.name, "auth" | "hello")
            && let Some(asked) = self.clients.get_mut(&client)
            && let Some(user) = asked.logins.pop_front().flatten()
        {
            match reply {
                [b'-', ..] => {}
                b"+QUEUED\r\n" => asked.users.push(user),
                _ => asked.users = vec![user],
            }
        }
    }

    /// The engine of a client has other users. `stays`: whether a login as this one surely holds.
    pub(crate) fn users_changed(&mut self, client: usize, stays: impl Fn(&str) -> bool) {
        let Some(asked) = self.clients.get_mut(&client) else { return };
        let mut users = asked.users.iter().chain(asked.logins.iter().flatten());
        asked.is_revoked |= users.any(|user| asked.messages || !stays(user));
    }

    /// Another client names a connection in `CLIENT KILL`.
    pub(crate) fn expect_kill(&mut self, client: usize) {
        self.clients.entry(client).or_default().end = true;
    }

    /// Another client names a connection in `REDIRECT`.
    pub(crate) fn expect_redirect(&mut self, client: usize) {
        self.clients.entry(client).or_default().is_target = true;
    }

    /// Whether the end of a connection was asked for.
    pub(crate) fn is_ending(&self, client: usize) -> bool {
        self.clients.get(&client).is_some_and(|asked| asked.end)
    }

    /// A connection has ended.
    pub(crate) fn gone(&mut self, now: Time, client: usize) {
        if self.clients.remove(&client).is_some_and(|asked| asked.execs.contains(&true)) {
            self.dropped_messages_at = Some(now);
        }
    }

    /// A node has stopped without a warning.
    pub(crate) fn crashed(&mut self, now: Time) {
        if self.has_late_messages {
            self.dropped_messages_at = Some(now);
        }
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
            let term = view.term;
            let history = view.store().changes().before();
            let awaited = (view.last, now);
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
            self.elected_at = (known.term < term).then_some(now).or(self.elected_at);
            known.node = node;
            known.term = term;
            known.history = history;
            if view.applied >= known.awaited.0.min(view.last) {
                known.awaited = awaited;
            }
        }
        self.gap_at = has_gap.then_some(now).or(self.gap_at);
    }

    /// Whether any client has tracked keys. A later one in broadcast mode shares its feeds, whose
    /// places may be from earlier leaders.
    pub(crate) fn has_tracked(&self) -> bool {
        self.has_tracked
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
        let asked = self.clients.get(&client).cloned().unwrap_or_default();
        let burdens_leader = around.is_leader_crowded && (asked.messages || around.is_blocked);
        let has_lost_leader = self.elected_at.is_some_and(|at| now <= at + NOTICES)
            || around.lacks_majority
            || around.is_cluster_disturbed;
        // The messages of a script or a transaction leave after its commit, and can fail then.
        let may_lack_late_message = self.has_late_messages && has_lost_leader
            || self.dropped_messages_at.is_some_and(|at| now <= at + NOTICES);
        let has_cause = asked.end
            || asked.messages && may_lack_late_message
            || around.is_killing
            || self.killed_at.get(&around.node).is_some_and(|at| now <= at + NOTICES)
            || self.idle_limit.is_some_and(|limit| limit <= around.idle)
            || asked.messages && (around.is_disturbed || around.has_stranded_events)
            || asked.broadcast && (around.is_disturbed || around.lacks_majority)
            || asked.is_target && around.has_missed_node
            || self.may_miss_changes(now, client)
            || Excuse::LoginMayBeRevoked.count_if(asked.is_revoked)
            || Excuse::MemoryLimited.count_if(around.is_crowded || burdens_leader);
        (!has_cause).then_some(match asked {
            Asked { broadcast: true, .. } => "a tracking client",
            Asked { messages: true, .. } => "a subscriber",
            Asked { .. } => "an ordinary client",
        })
    }
}

/// The user that an `AUTH` or a `HELLO` logs in as.
fn user_in(words: &[&[u8]]) -> Option<String> {
    let at = words.iter().position(|word| word.eq_ignore_ascii_case(b"auth"))?;
    Some(match words[at + 1..] {
        [user, _, ..] => String::from_utf8_lossy(user).into_owned(),
        _ => "default".to_owned(),
    })
}

/// The `timeout` that a `CONFIG SET` switches on.
fn idle_limit_in(words: &[&[u8]]) -> Option<Time> {
    let pair = words.windows(2).find(|pair| pair[0].eq_ignore_ascii_case(b"timeout"))?;
    let seconds: u64 = str::from_utf8(pair[1]).ok()?.parse().ok()?;
    (seconds > 0).then_some(seconds.saturating_mul(SECOND))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generate::spec_of;

    #[test]
    fn only_the_removal_of_its_present_user_explains_a_close() {
        let explains = |removed: &str| {
            let mut checker = StaysConnected::default();
            for (user, reply) in [("former", "+OK"), ("present", "+OK"), ("refused", "-WRONGPASS")]
            {
                let words: [&[u8]; 3] = [b"AUTH", user.as_bytes(), b"password"];
                let spec = spec_of(&words).expect("it is a command");
                checker.sent(0, spec, &words);
                checker.replied(0, (0, 0), spec, reply.as_bytes());
            }
            checker.users_changed(0, |user| user != removed);
            checker.closed(0, 0, Surroundings::default()).is_none()
        };
        assert_eq!(["former", "present", "refused"].map(explains), [false, true, false]);
    }

    #[test]
    fn a_kill_explains_a_close_only_with_a_victim_at_its_own_node_and_time() {
        let words: [&[u8]; 4] = [b"CLIENT", b"KILL", b"TYPE", b"normal"];
        let explains = |reply: &[u8], node, now| {
            let mut checker = StaysConnected::default();
            checker.replied(0, (0, 0), spec_of(&words).expect("it is a command"), reply);
            checker.closed(now, 1, Surroundings { node, ..Surroundings::default() }).is_none()
        };
        assert!(explains(b":1\r\n", 0, 0));
        assert!(!explains(b":0\r\n", 0, 0) && !explains(b"-ERR syntax error\r\n", 0, 0));
        assert!(!explains(b":1\r\n", 1, 0) && !explains(b":1\r\n", 0, NOTICES + 1));
    }
}
