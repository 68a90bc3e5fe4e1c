//! **`Linearizable`**, checked during the run. The log gives the order of a key's writes. No read
//! may return an older value than one that was acknowledged or read before it was sent.
//!
//! Herlihy and Wing, *Linearizability* (TOPLAS 1990), section 2. With a known order of writes, the
//! check is linear in the history (Misra 1986). It costs a few comparisons for each operation, and
//! names the wrong reply. It covers neither counters nor writes without a token. The search in
//! `search` checks everything again at the end, by an independent method.
//!
//! Commands of one connection take effect in their order, even if they are sent before earlier ones
//! are answered. So a client reads its own earlier writes, and none of its later ones.
//!
//! A `READONLY` read may be stale. But it misses no acknowledged write that the log of its node has
//! on disk, because `WAIT` may have counted that copy.
//!
//! Finds: `ReadWithoutLease`, `ReadBeforeCommit`, `NoCommitWait`, `DoubtfulTailIgnored`,
//! `ReadPassesReceivedWrite`, and lost writes of any cause.

use driftless_core::{Index, PartitionId};

use crate::check::cluster_view::Violations;
use crate::check::history::{self, History, KeyId, Kind, Operation, OperationId, Reply};
use crate::check::observe::Moment;
use crate::check::reply_matches_commit::{
    self, LogPosition, ReplyMatchesCommit, took_effect, write_token,
};
use crate::coverage::excuse::Excuse;
use crate::coverage::rare::Rare;

/// The name in violations.
pub(crate) const NAME: &str = "Linearizable";

/// The newest write of a key that some client knows of. Later reads may not return an older one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Floor {
    order: LogPosition,
    token: u32,
    /// When its client sent it, if that is known.
    invoked_at: Moment,
}

#[derive(Clone, Debug, Default)]
struct KeyState {
    /// When each write became known, oldest first. The last one counts; stale reads use earlier
    /// ones.
    floors: Vec<(Moment, Floor)>,
    /// By client, its last answered write.
    own: Vec<(u32, OperationId, Floor)>,
    /// Number of deletions that may still take effect.
    deletes_open: u32,
    /// When the last other deletion was answered.
    deleted_at: Moment,
    /// Whether the key ever had a time to live: `TtlBounds` checks it instead.
    expiring: bool,
}

impl KeyState {
    /// The oldest write that a client's read may return, if it is `floor` for all others.
    fn floor_for(&self, client: u32, read: OperationId, floor: Option<Floor>) -> Option<Floor> {
        let own = self.own.iter().find(|(other, write, _)| *other == client && *write < read);
        own.map(|(.., own)| *own).into_iter().chain(floor).max_by_key(|floor| floor.order)
    }

    fn wrote(&mut self, client: u32, write: OperationId, floor: Floor) {
        self.own.retain(|(other, ..)| *other != client);
        self.own.push((client, write, floor));
    }

    fn floor(&self) -> Option<Floor> {
        self.floors.last().map(|(_, floor)| *floor)
    }

    /// The floor just before a moment.
    fn floor_before(&self, at: Moment) -> Option<Floor> {
        let known = self.floors.partition_point(|(raised, _)| *raised < at);
        known.checked_sub(1).map(|last| self.floors[last].1)
    }
}

/// The state of all keys.
#[derive(Debug, Default)]
pub(crate) struct Linearizable {
    keys: Vec<KeyState>,
    /// By operation: the floor when it was sent.
    floors: Vec<Option<Floor>>,
    /// By token: the operation that wrote it.
    writers: Vec<Option<OperationId>>,
}

impl Linearizable {
    /// A client sends an operation.
    pub(crate) fn invoked(&mut self, id: OperationId, history: &History) {
        let operation = history.operation(id);
        let key = self.key_mut(operation.key);
        match operation.kind {
            Kind::SetExpiring | Kind::Lock | Kind::Expire => key.expiring = true,
            Kind::Delete => key.deletes_open += 1,
            _ => (),
        }
        let floor = match operation.kind {
            Kind::GetStale => key.floor_before(operation.earliest()),
            _ => key.floor(),
        };
        self.floors.push(floor);
        if let Some(token) = write_token(operation) {
            let at = token as usize;
            if at >= self.writers.len() {
                self.writers.resize(at + 1, None);
            }
            self.writers[at] = Some(id);
        }
    }

    /// A stale read goes to a node. It has to see each known write that the replica there `holds`.
    pub(in crate::check) fn sent_to_replica(
        &mut self,
        id: OperationId,
        history: &History,
        holds: impl Fn(u32) -> bool,
    ) {
        let by_staleness = self.floors[id.0 as usize].map(|floor| floor.order);
        let known = self.key_mut(history.operation(id).key).floors.iter().rev();
        let mut newer = known.map(|it| it.1).take_while(|floor| Some(floor.order) > by_staleness);
        if let Some(held) = newer.find(|floor| holds(floor.token)) {
            Rare::ReadFollowedWait.count();
            self.floors[id.0 as usize] = Some(held);
        }
    }

    /// Forgets the writes of a partition from an index on, because a power cut has taken them.
    pub(crate) fn forget(&mut self, partition: PartitionId, from: Index) {
        let stays = |it: &Floor| it.order.partition != partition || it.order.index < from;
        for key in &mut self.keys {
            key.floors.retain(|(_, floor)| stays(floor));
            key.own.retain(|(.., floor)| stays(floor));
        }
        self.floors.iter_mut().for_each(|floor| *floor = floor.filter(stays));
    }

    /// Whether a key has ever had a time to live.
    pub(crate) fn expiring(&self, key: KeyId) -> bool {
        self.keys.get(key.0 as usize).is_some_and(|state| state.expiring)
    }

    /// An operation has been answered, and the history has the reply.
    pub(crate) fn completed(
        &mut self,
        id: OperationId,
        history: &History,
        log: &ReplyMatchesCommit,
        found: &mut Violations,
    ) {
        let operation = history.operation(id);
        if self.key_mut(operation.key).expiring {
            return;
        }
        if operation.kind == Kind::Delete
            && !matches!(operation.reply, Reply::Unknown | Reply::Error)
        {
            let key = self.key_mut(operation.key);
            key.deletes_open -= 1;
            key.deleted_at = found.at;
        }
        let shows = operation.kind.is_read() || operation.kind == Kind::GetSet;
        match &operation.reply {
            Reply::Value(value) if shows => self.saw(id, value, history, log, found),
            Reply::Nil if shows => self.saw_nothing(id, history, found),
            _ => (),
        }
        if took_effect(operation.kind, &operation.reply)
            && let Some(token) = write_token(operation)
            && let Some(copies) = log.copies(token)
        {
            // Perhaps the first copy took effect, so only that one may be assumed.
            let order = copies.first;
            let floor = Floor { order, token, invoked_at: operation.invoked_at };
            self.raise(operation.key, found.at, floor);
            self.key_mut(operation.key).wrote(operation.client, id, floor);
        }
    }

    /// The oldest write that a read may return.
    fn floor_of(&mut self, id: OperationId, operation: &Operation) -> Option<Floor> {
        let floor = self.floors[id.0 as usize];
        if operation.kind == Kind::GetStale {
            return floor;
        }
        self.key_mut(operation.key).floor_for(operation.client, id, floor)
    }

    /// A read has returned a value.
    fn saw(
        &mut self,
        id: OperationId,
        value: &[u8],
        history: &History,
        log: &ReplyMatchesCommit,
        found: &mut Violations,
    ) {
        let Some(token) = history::last_token(value) else { return };
        let operation = history.operation(id);
        let Some(copies) = log.copies(token) else {
            // A decided write has no place in the log of its key yet, so `search` judges the read.
            if log.is_decided(token) || Excuse::LogNotFollowed.count_if(log.is_blind()) {
                return;
            }
            found.report(NAME, || {
                format!("{}, which is not committed", history.show_replied(operation))
            });
            return;
        };
        let floor = self.floor_of(id, operation);
        if let Some(floor) = floor.filter(|floor| floor.order > copies.last) {
            found.report(NAME, || {
                let read = history.show_replied(operation);
                let newer = history.show_writer(floor.token);
                format!("{read}, which is stale: the later {newer} was acknowledged or read before")
            });
        }
        let writer = self.writers.get(token as usize).copied().flatten();
        let later = writer.filter(|writer| *writer > id);
        if later.is_some_and(|writer| history.operation(writer).client == operation.client) {
            found.report(NAME, || {
                format!("{}, which that client has written later", history.show_replied(operation))
            });
        }
        let writer = writer.map(|writer| history.operation(writer));
        if let Some(writer) = writer {
            reply_matches_commit::shown(writer, token, found);
        }
        let invoked_at = writer.map_or(Moment(0), |writer| writer.invoked_at);
        self.raise(operation.key, found.at, Floor { order: copies.first, token, invoked_at });
    }

    /// A read has found no key.
    fn saw_nothing(&mut self, id: OperationId, history: &History, found: &mut Violations) {
        let operation = history.operation(id);
        let key = self.key_mut(operation.key);
        let deletes_open = key.deletes_open;
        let deleted_at = key.deleted_at;
        let Some(floor) = self.floor_of(id, operation) else { return };
        if deletes_open == 0 && deleted_at < floor.invoked_at {
            found.report(NAME, || {
                let read = history.show_replied(operation);
                let write = history.show_writer(floor.token);
                format!("{read}, but {write} was acknowledged or read before, and not deleted")
            });
        }
    }

    fn raise(&mut self, key: KeyId, at: Moment, floor: Floor) {
        let key = self.key_mut(key);
        if key.floor().is_none_or(|known| known.order < floor.order) {
            key.floors.push((at, floor));
        }
    }

    fn key_mut(&mut self, key: KeyId) -> &mut KeyState {
        let at = key.0 as usize;
        if at >= self.keys.len() {
            self.keys.resize(at + 1, KeyState::default());
        }
        &mut self.keys[at]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::fixture::Fixture;
    use crate::check::history::token;

    fn two_writes() -> Fixture {
        let mut fixture = Fixture::new(1);
        for number in 1..=2 {
            let write = fixture.asks(Kind::Set, "k", &token(number));
            fixture.commit_alone(&token(number));
            fixture.replied(write, Reply::Ok);
        }
        fixture
    }

    #[test]
    fn reading_the_last_write_is_fine() {
        let mut fixture = two_writes();
        fixture.gets(Reply::Value(token(2).to_vec()));
        fixture.clean();
    }

    #[test]
    fn a_stale_read_is_found() {
        let mut fixture = two_writes();
        fixture.gets(Reply::Value(token(1).to_vec()));
        fixture.violates(NAME);
    }

    #[test]
    fn a_stale_read_may_not_exceed_its_staleness() {
        let ask = |fixture: &mut Fixture, ns| fixture.asks_with(Kind::GetStale, "k", b"", ns);
        let mut fixture = two_writes();
        fixture.pass_ms(5);
        let read = ask(&mut fixture, 6_000_000);
        fixture.replied(read, Reply::Value(token(1).to_vec()));
        fixture.clean();
        let read = ask(&mut fixture, 4_000_000);
        fixture.replied(read, Reply::Value(token(1).to_vec()));
        fixture.violates(NAME);
    }

    #[test]
    fn a_write_may_take_effect_at_any_of_its_copies() {
        let mut fixture = two_writes();
        fixture.commit_alone(&token(1));
        fixture.gets(Reply::Value(token(1).to_vec()));
        fixture.clean();
    }

    #[test]
    fn a_read_that_began_before_the_write_was_answered_may_miss_it() {
        let mut fixture = Fixture::new(1);
        let read = fixture.asks(Kind::Get, "k", b"");
        let write = fixture.asks(Kind::Set, "k", &token(1));
        fixture.commit_alone(&token(1));
        fixture.replied(write, Reply::Ok);
        fixture.replied(read, Reply::Nil);
        fixture.clean();
    }

    #[test]
    fn a_client_reads_its_earlier_writes_but_not_its_later_ones() {
        let asked_at_once = |shown| {
            let mut fixture = Fixture::new(1);
            let first = fixture.asks(Kind::Set, "k", &token(1));
            let second = fixture.asks(Kind::Set, "k", &token(2));
            let read = fixture.asks(Kind::Get, "k", b"");
            let third = fixture.asks(Kind::Set, "k", &token(3));
            for number in 1..=3 {
                fixture.commit_alone(&token(number));
            }
            fixture.replied(first, Reply::Ok);
            fixture.replied(second, Reply::Ok);
            fixture.replied(read, Reply::Value(token(shown).to_vec()));
            fixture.replied(third, Reply::Ok);
            fixture
        };
        asked_at_once(2).clean();
        asked_at_once(1).violates(NAME);
        asked_at_once(3).violates(NAME);
    }

    #[test]
    fn an_uncommitted_value_is_found() {
        let mut fixture = two_writes();
        let _ = fixture.asks(Kind::Set, "k", &token(3));
        fixture.gets(Reply::Value(token(3).to_vec()));
        fixture.violates(NAME);
    }

    #[test]
    fn a_missing_key_needs_a_deletion() {
        let mut fixture = two_writes();
        let delete = fixture.asks(Kind::Delete, "k", b"");
        fixture.gets(Reply::Nil);
        fixture.replied(delete, Reply::Integer(1));
        fixture.clean();
        let mut fixture = two_writes();
        fixture.gets(Reply::Nil);
        fixture.violates(NAME);
    }
}
