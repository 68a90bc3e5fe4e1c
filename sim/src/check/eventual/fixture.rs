//! One partition without engines, for the tests of the checkers. Its replicas do only what a test
//! says, so they can make mistakes.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::crdt::{BatchView, RecordContent, RecordView};
use driftless_core::dots::{Actor, Dot, Seen};
use driftless_core::placement::{KeyspaceSet, Partitioning};
use driftless_core::ring::Ack;
use driftless_core::store::{Store, Type, Version};
use driftless_core::{Event, Index, Key, Keyspace, NodeId, PartitionId, Stamp, WallTime};

use super::ledger::{Kept, Written};
use super::observe::Observed;
use super::replica::{RowState, State};
use super::shown::Shown;
use super::{CommandId, EventualCheckers, Sender};
use crate::check::{Moment, Reply};

const PARTITION: PartitionId = PartitionId(2);
const KEYSPACE: Keyspace = Keyspace(0);

/// A replica.
#[derive(Clone, Debug, Default)]
pub(super) struct Model {
    pub(super) dots: BTreeSet<Dot>,
    seen: Seen,
    pub(super) sequence: u64,
    pub(super) last: Index,
    durable: Index,
    pub(super) filled: bool,
    /// Whether its view shows no more changes.
    pub(super) is_view_stuck: bool,
    viewed: BTreeSet<Dot>,
}

pub(super) struct Fixture {
    checkers: EventualCheckers,
    /// Milliseconds, on all clocks.
    now: u64,
    row: RowState,
    models: Vec<Model>,
    records: BTreeMap<Dot, Written>,
    pub(super) level: Ack,
}

impl Fixture {
    /// Filled and empty replicas on the nodes from 1 on, which are the target.
    pub(super) fn new(nodes: u32) -> Self {
        let mut checkers = EventualCheckers::default();
        let partitioning = Partitioning::new(PARTITION, 1, KeyspaceSet::default());
        checkers.follow(KeyspaceSet::default().with(KEYSPACE), partitioning.expect("it fits"));
        let all = (1..=nodes).map(NodeId).collect();
        let row = RowState { target: all, nodes: all, ..RowState::default() };
        let models = vec![Model { filled: true, ..Model::default() }; nodes as usize];
        let records = BTreeMap::new();
        let level = Ack::Local;
        let mut fixture = Self { checkers, now: 0, row, models, records, level };
        (1..=nodes).for_each(|node| fixture.show(node));
        fixture
    }

    pub(super) fn model(&mut self, node: u32) -> &mut Model {
        &mut self.models[node as usize - 1]
    }

    pub(super) fn set(&mut self, node: u32, key: &str, value: &str) -> Dot {
        let content =
            RecordContent::Value { kind: Type::String, bytes: value.into(), deadline: None };
        self.write(node, (key, None), content)
    }

    pub(super) fn add_member(&mut self, node: u32, key: &str, member: &str) -> Dot {
        let content = RecordContent::Value { kind: Type::Set, bytes: Vec::new(), deadline: None };
        self.write(node, (key, Some(member)), content)
    }

    pub(super) fn increment(&mut self, node: u32, key: &str, amount: i128) -> Dot {
        self.write(node, (key, None), RecordContent::Slot { kind: Type::String, amount })
    }

    pub(super) fn delete(&mut self, node: u32, key: &str) -> Dot {
        self.write(node, (key, None), RecordContent::Tombstone)
    }

    /// A command removes a record.
    pub(super) fn remove(&mut self, node: u32, dot: Dot) {
        self.model(node).dots.remove(&dot);
        self.turn(node, Vec::new(), vec![dot]);
    }

    /// A replica sweeps up to now, and perhaps removes a tombstone.
    pub(super) fn sweep(&mut self, node: u32, tombstone: Option<Dot>, early: bool) {
        tombstone.inspect(|dot| self.remove(node, *dot));
        let settled = Some(WallTime(self.now));
        self.checkers.swept((PARTITION, NodeId(node)), settled, early, tombstone.as_slice());
    }

    /// A replica takes a record, whatever the rules say.
    pub(super) fn take_record(&mut self, node: u32, dot: Dot) {
        self.model(node).dots.insert(dot);
        self.show(node);
    }

    /// A replica sees a dot, and does not hold its record.
    pub(super) fn drop_record(&mut self, node: u32, dot: Dot) {
        self.model(node).dots.remove(&dot);
        self.model(node).seen.insert(dot);
        self.show(node);
    }

    /// A replica learns the records and removals of another one.
    pub(super) fn merge(&mut self, node: u32, source: u32) {
        let source = self.model(source).clone();
        let own = self.model(node);
        own.dots.retain(|dot| source.dots.contains(dot) || !source.seen.contains(*dot));
        own.dots.extend(source.dots.iter().filter(|dot| !own.seen.contains(**dot)));
        own.seen.add(&source.seen);
        self.show(node);
    }

    /// All replicas learn everything, and sync it.
    pub(super) fn merge_all(&mut self) {
        let nodes = 1..=self.models.len() as u32;
        nodes.clone().for_each(|source| self.merge(1, source));
        for node in nodes {
            self.merge(node, 1);
            self.sync(node);
        }
    }

    /// A replica says that it has merged a summary, and does nothing.
    pub(super) fn claim_merged(&mut self, node: u32, source: u32, last: Index) {
        let partition = PARTITION;
        let actor = Actor(source.into());
        let event = Event::Merged { partition, node: NodeId(source), actor, last, whole: true };
        self.checkers.on_event(&event, NodeId(node));
    }

    pub(super) fn sync(&mut self, node: u32) {
        let model = self.model(node);
        model.durable = model.last.next();
        self.show(node);
    }

    pub(super) fn move_to(&mut self, target: &[u32]) {
        self.row.target = target.iter().copied().map(NodeId).collect();
        self.row.epoch.0 += 1;
    }

    pub(super) fn hand_over(&mut self, node: u32) {
        self.checkers.handed_over(PARTITION, NodeId(node), self.row);
    }

    /// A node starts again, and recovers what its model has.
    pub(super) fn restart(&mut self, node: u32) {
        self.checkers.stopped(self.at(), NodeId(node));
        let state = Some(self.state(node));
        let view = &self.view(node);
        let new = Observed { state, is_busy: false, durable: Index(0), view };
        self.checkers.started(PARTITION, NodeId(node), new);
    }

    /// A node starts without its records, perhaps because its disk was wiped.
    pub(super) fn restart_empty(&mut self, node: u32, wiped: bool) {
        if wiped {
            self.checkers.disk_lost(self.at(), NodeId(node));
        }
        *self.model(node) = Model::default();
        self.restart(node);
    }

    pub(super) fn sends(&mut self, line: &str) -> CommandId {
        self.now += 1;
        let sender = Sender { client: 0, keyspace: KEYSPACE, level: self.level };
        self.checkers.sent(self.at(), sender, line.into())
    }

    pub(super) fn replies(&mut self, command: CommandId, reply: &Reply) {
        self.checkers.concluded(self.at(), command, reply);
    }

    /// The run ends, and all nodes are the target.
    pub(super) fn end(&mut self) {
        self.end_with(&(1..=self.models.len() as u32).collect::<Vec<_>>());
    }

    pub(super) fn end_with(&mut self, target: &[u32]) {
        let views: Vec<Store> = target.iter().map(|node| self.view(*node)).collect();
        let target: Vec<_> = target.iter().copied().map(NodeId).zip(&views).collect();
        self.checkers.at_end(self.at(), PARTITION, &target);
        self.checkers.check_kinds();
    }

    /// The number of violations that a checker has found.
    pub(super) fn count(&self, checker: &str) -> usize {
        self.checkers.violations().iter().filter(|it| it.checker == checker).count()
    }

    #[track_caller]
    pub(super) fn clean(&self) {
        assert_eq!(self.checkers.violations(), []);
    }

    #[track_caller]
    pub(super) fn violates(&self, checker: &str) {
        let found = self.checkers.violations();
        assert_eq!(found.first().map(|it| it.checker), Some(checker), "{found:?}");
    }

    /// A replica takes a turn.
    pub(super) fn show(&mut self, node: u32) {
        self.turn(node, Vec::new(), Vec::new());
    }

    fn write(
        &mut self,
        node: u32,
        (key, element): (&str, Option<&str>),
        content: RecordContent,
    ) -> Dot {
        let model = self.model(node);
        model.sequence += 1;
        let dot = Dot { actor: Actor(node.into()), sequence: model.sequence };
        model.dots.insert(dot);
        model.seen.insert(dot);
        let key = key.into();
        let element = element.map(Into::into);
        let clock = WallTime(self.now + 1);
        let keyspace = KEYSPACE;
        let is_flush = false;
        let time = Stamp::at(clock);
        let record = RecordView { keyspace, key, element, is_flush, time, dot, content };
        let writer = NodeId(node);
        let at = self.at();
        let itself = Kept::NotYet;
        let removal = Kept::NotYet;
        let added = vec![record.clone()];
        let synced_by_writer = false;
        self.records
            .insert(dot, Written { record, writer, at, clock, synced_by_writer, itself, removal });
        self.turn(node, added, Vec::new());
        dot
    }

    fn turn(&mut self, node: u32, added: Vec<RecordView>, removed: Vec<Dot>) {
        self.now += 1;
        let model = self.model(node);
        model.last = model.last.next();
        let durable = model.durable;
        let now = WallTime(self.now);
        let state = Some(self.state(node));
        let view = &self.view(node);
        self.checkers.found.at = self.at();
        self.checkers.clocks[node as usize - 1].shows(Moment(0).plus_ms(self.now), now);
        if !added.is_empty() || !removed.is_empty() {
            self.checkers.wrote(
                PARTITION,
                NodeId(node),
                BatchView { first: Dot::default(), last: 0, added, removed },
            );
        }
        self.checkers.look(
            PARTITION,
            NodeId(node),
            Observed { state, is_busy: false, durable, view },
        );
    }

    fn state(&mut self, node: u32) -> State {
        let Model { dots, seen, last, filled, .. } = self.model(node).clone();
        let since = self.at();
        let actor = Actor(node.into());
        let dots = dots.into_iter().collect();
        State { since, actor, last, filled, row: self.row, digest: 0, dots, seen }
    }

    /// The view of a replica. It has strings and sets.
    fn view(&mut self, node: u32) -> Store {
        let model = &mut self.models[node as usize - 1];
        if !model.is_view_stuck {
            model.viewed = model.dots.clone();
        }
        let mut store = Store::new(1);
        let held = model.viewed.iter().map(|dot| &self.records[dot]);
        for name in held.clone().map(|written| &written.record.key) {
            let records = held.clone().filter(|it| it.record.key == *name).collect();
            let Some(shown) = Shown::of_records(records, WallTime(0)) else { continue };
            let key = Key { keyspace: KEYSPACE, name };
            if shown.kind == Type::String {
                store.set(key, &shown.elements[&b""[..]].value[..], None, Version(1));
            } else {
                let members = store.collect(Type::Set, |set| {
                    shown.elements.keys().for_each(|member| set.put(member));
                });
                store.set_items(key, &members, Version(1));
            }
        }
        store
    }

    fn at(&self) -> Moment {
        Moment(0).plus_ms(self.now)
    }
}
