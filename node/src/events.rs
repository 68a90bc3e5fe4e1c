//! Events of the core as lines for the operator, in the log and among the recent events of the
//! dashboard.

use std::fmt::Display;
use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use driftless_core::event::{Flush, MoveStep, Rise, StepDown};
use driftless_core::headroom::Resource;
use driftless_core::ids::Epoch;
use driftless_core::{
    Boot, ClientId, EngineId, Event, FileId, Index, Instant, Liveness, NodeId, PartitionId, Span,
    Term, WallTime,
};
use tracing::Level;

use crate::disk::file_name;
use crate::log::Eviction;
use crate::status::NodeStatus;

/// Makes the function `report` from the table below.
macro_rules! events {
    ($($event:pat => $level:ident $text:literal $($field:ident)*;)*) => {
        /// Writes an event of an engine or of gossip to the log, and to the recent events unless it
        /// is for debugging.
        pub(crate) fn report(engine: Option<EngineId>, event: &Event, status: &NodeStatus) {
            let engine = engine.map(|engine| engine.0);
            match *event {
                $($event => {
                    $(let $field = $field.shown();)*
                    tracing::event!(Level::$level, engine, $($field,)* $text);
                    if Level::$level <= Level::INFO {
                        status.record_event(note($text, &[$((stringify!($field), &$field)),*]));
                    }
                })*
                // These tell the log more than the dashboard, or in other words.
                Event::Flush(ref flush) => report_flush(flush, status),
                Event::Rise(ref rise) => report_rise(rise, status),
                Event::PasswordOverridden => report_overridden_password(status),
                Event::ClientEvicted { ref address, bytes, .. } => {
                    Eviction::Largest.log(address, bytes as usize);
                }
                Event::LogSending { partition, to, bytes } => {
                    report_log_sending(partition, to, bytes);
                }
                Event::FeedLacksDisk { partition, to, bytes } => {
                    report_lack_of_disk(partition, to, bytes, status);
                }
                Event::ReadFailed { file, offset } => report_failed_read(file, offset, status),
            }
        }
    };
}

// Each event has a row: its level, its text, and the fields that follow the text. An error or a
// warning needs an operator, `INFO` tells what has changed, and `DEBUG` how the protocol works.
events! {
    // Changes that many partitions undergo at once: `PartitionChanges` reports them together.
    Event::Campaigning { partition, term } => DEBUG "starts an election" partition term;
    Event::Leading { partition, term } => DEBUG "won an election" partition term;
    Event::Following { partition, term, leader } => DEBUG "follows a leader" partition term leader;
    Event::SteppedDown { partition, term, why } => DEBUG "stepped down" partition term why;
    Event::SnapshotInstalled { partition, index } =>
        DEBUG "installed the leader's snapshot" partition index;
    Event::Repaired { partition, index } => DEBUG "repaired the replica" partition index;
    Event::ReplicaCreated { partition } => DEBUG "created a replica" partition;
    Event::ReplicaDeleted { partition } => DEBUG "deleted a replica" partition;
    Event::Filled { partition } => DEBUG "an eventual replica is filled" partition;
    Event::StandsIn { partition } => DEBUG "stands in for an eventual partition" partition;
    Event::HandedOver { partition } => DEBUG "handed an eventual replica over" partition;
    Event::Swept { partition, .. } => DEBUG "swept ended keys or old tombstones" partition;

    // Moves.
    Event::RingChanged { epoch } => DEBUG "follows a newer ring" epoch;
    Event::Reconfigured { partition, step } => DEBUG "takes a step of a move" partition step;

    // Start.
    Event::TornTail { file, offset } =>
        INFO "cut off an incomplete write at the end of the log" file offset;
    Event::Damaged { file: file @ FileId::Segment(_), offset } =>
        WARN "damage found in the log" file offset;
    Event::Damaged { file: file @ FileId::Snapshot { .. }, offset } =>
        WARN "damage found in a snapshot" file offset;
    Event::LossAccepted { partition, entries, chunks } =>
        ERROR "starts without data that damage has destroyed" partition entries chunks;
    Event::LeadsUnclean { partition: PartitionId::RING, .. } =>
        WARN "most copies of the ring are lost: it goes on as the newest that any node has";
    Event::LeadsUnclean { partition, last: Index(0), .. } =>
        ERROR "no copy of a partition is left: it goes on empty, and all its keys are lost" partition;
    Event::LeadsUnclean { partition, last, written } =>
        ERROR "most copies of a partition are lost: it goes on with the copy of this node, and later \
               writes may be lost" partition last written;
    Event::Forgot { told_by, .. } =>
        WARN "the data directory was wiped or replaced by an older copy: this node votes again once \
              other nodes have sent what is missing" told_by;
    Event::Outlived { boot, later } =>
        WARN "the log has writes of a later run of this node than the data directory: the directory is \
              an older copy" boot later;
    Event::Born { partition } => DEBUG "a new partition begins" partition;

    // Replication.
    Event::Truncated { partition, from } =>
        DEBUG "the leader replaced entries that were not committed" partition from;
    Event::SnapshotMade { partition, index } => DEBUG "wrote a snapshot" partition index;
    Event::SnapshotSending { partition, to, index } =>
        INFO "sends a snapshot to a replica that is far behind" partition to index;

    // Replicas that disagree.
    Event::Overruled { partition, leader, .. } =>
        WARN "a loss of power or of disks took acknowledged writes from most replicas: this replica takes \
              over the leader's state" partition leader;
    Event::TwoHistories { partition, node } =>
        ERROR "old copies of disks have begun a second history, so the partition is stopped: `driftless \
               status` names both, and the way out" partition node;
    Event::GivenUp { partition, commit } =>
        ERROR "an accepted loss has given up writes on this disk, so this replica is stopped: restart with \
               --accept-loss to set its files aside" partition commit;
    Event::SetsAside { partition } => DEBUG "sets its files aside" partition;
    Event::Diverged { partition, node, index } =>
        ERROR "[anti-entropy] MISMATCH: the keys of a replica differ from the leader's and are replaced" partition node index;
    Event::Contradicted { partition, node, index } =>
        ERROR "another node has committed other entries than this leader, and takes no further ones: \
               one of the two runs on an old copy of a disk" partition node index;
    Event::Corrupt { partition } =>
        ERROR "keys changed in memory without a write: this replica answers no commands until another \
               replica has replaced them" partition;
    Event::CorruptionKept { partition } =>
        ERROR "keys changed in memory without a write, and no replica can replace them: check the memory of \
               this machine, and restore a backup" partition;

    // Eventual replicas.
    Event::Mismatch { partition, node, added, removed, bytes } =>
        WARN "[anti-entropy] MISMATCH with another replica is repaired" partition node added removed bytes;
    Event::Merged { partition, node, .. } => DEBUG "[anti-entropy] merged a summary" partition node;

    // This machine.
    Event::ClockAhead { ahead: true, .. } =>
        WARN "the clock of this node is far ahead of the others: it uses their time";
    Event::ClockAhead { ahead: false, .. } => INFO "the clock of this node is right again";
    Event::DiskStalled { stalled: true } =>
        WARN "the disk does not answer: this node gives way to nodes with faster disks";
    Event::DiskStalled { stalled: false } => INFO "the disk answers again";
    Event::DiskFailed => ERROR "the disk failed: this node stops";
    Event::Full { lacks: Some(Resource::Memory) } =>
        WARN "the memory is full, so growing writes are refused: delete keys, or raise maxmemory";
    Event::Full { lacks: Some(Resource::Disk) } =>
        WARN "the disk is full, so growing writes are refused where they need this node: delete keys, or add space";
    Event::Full { lacks: None } => INFO "this node has room again";

    // Other nodes.
    Event::PeerSilent { node, silent: true } => WARN "no heartbeats from a node" node;
    Event::PeerSilent { node, silent: false } => INFO "a node sends heartbeats" node;
    Event::PeerRelayed { node, relay: Some(relay) } =>
        WARN "no connection to a node: another node relays" node relay;
    Event::PeerRelayed { node, relay: None } => INFO "the connection to a node works again" node;
    Event::PeerRestarted { node } => INFO "a node restarted" node;
    Event::PeerMalformed { from } =>
        WARN "a node sent bytes that cannot be decoded: its connection is closed" from;
    Event::Member { node, liveness: Liveness::Alive, .. } => INFO "a node is alive" node;
    Event::Member { node, liveness: Liveness::Suspect, .. } =>
        INFO "a node does not answer gossip" node;
    Event::Member { node, liveness: Liveness::Dead, .. } => WARN "a node is considered dead" node;
    Event::Member { node, liveness: Liveness::Left, .. } => INFO "a node has left" node;
    Event::DuplicateNode { node } => DEBUG "another process has the number of this node" node;
    Event::ForeignCluster => WARN "refused gossip of another cluster";
    Event::DatagramMalformed { from } => DEBUG "dropped gossip that cannot be decoded" from;

    // Clients.
    Event::ReplyLost { client } =>
        WARN "the outcome of a client's write is unknown" client;
    Event::ElementLost { partition } =>
        WARN "an element that was taken for a disconnected client may be lost" partition;
    Event::MessagesLost { from } =>
        WARN "disconnected the subscribers: messages in channels were lost" from;
    Event::LoginFailed { client } => DEBUG "refused a login" client;
    Event::UsersChanged { as_of } => INFO "the users have changed" as_of;
}

/// `text: partition 3, node 2`
fn note(text: &str, fields: &[(&str, &dyn Display)]) -> String {
    let fields: Vec<_> =
        fields.iter().map(|(name, value)| format!("{} {value}", name.replace('_', " "))).collect();
    if fields.is_empty() { text.to_owned() } else { format!("{text}: {}", fields.join(", ")) }
}

/// A field of an event.
trait Field {
    /// The field as the log has it.
    fn shown(self) -> impl tracing::Value + Display;
}

macro_rules! numbers {
    ($($type:ident)*) => {
        $(impl Field for $type {
            fn shown(self) -> impl tracing::Value + Display {
                self.0
            }
        })*
    };
}
numbers!(ClientId Epoch Index Boot NodeId PartitionId Term);

impl Field for u32 {
    fn shown(self) -> impl tracing::Value + Display {
        self
    }
}

impl Field for u64 {
    fn shown(self) -> impl tracing::Value + Display {
        self
    }
}

impl Field for WallTime {
    fn shown(self) -> impl tracing::Value + Display {
        /// The end of the year 9999, beyond which dates have no text.
        const LAST_MS: u64 = 253_402_300_799_000;
        httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(self.0.min(LAST_MS)))
    }
}

impl Field for FileId {
    fn shown(self) -> impl tracing::Value + Display {
        file_name(self)
    }
}

impl Field for SocketAddr {
    fn shown(self) -> impl tracing::Value + Display {
        self.to_string()
    }
}

impl Field for MoveStep {
    fn shown(self) -> impl tracing::Value + Display {
        match self {
            Self::Learners => "learners",
            Self::Joint => "joint",
            Self::Final => "final",
        }
    }
}

impl Field for StepDown {
    fn shown(self) -> impl tracing::Value + Display {
        match self {
            Self::HigherTerm => "a newer term began",
            Self::NoQuorum => "no contact with a majority",
            Self::DiskStalled => "the disk does not answer",
            Self::Transferred => "transferred",
            Self::Forgot => "the data directory was wiped or replaced",
            Self::TwoHistories => "the partition has two histories",
        }
    }
}

/// How long changes are gathered.
const TOGETHER: Span = Span::millis(1_000);
/// Least time between two warnings of early sweeps. A replica may sweep in every turn.
const SWEEPS_APART: Span = Span::millis(60_000);

/// A change of a partition on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change {
    Leads,
    Lost(StepDown),
    Installed,
    Repaired,
    Created,
    Deleted,
    Filled,
    StandsIn,
    HandedOver,
    SweptEarly,
}

impl Change {
    fn text(self) -> &'static str {
        match self {
            Self::Leads => "this node leads",
            Self::Lost(_) => "this node no longer leads",
            Self::Installed => "this node has installed snapshots of leaders",
            Self::Repaired => "this node has repaired its replicas",
            Self::Created => "this node gets new replicas",
            Self::Deleted => "this node has deleted replicas that moved away",
            Self::Filled => "this node has filled its eventual replicas",
            Self::StandsIn => {
                "this node reaches no eventual replica: it takes writes itself, and hands them \
                 over later"
            }
            Self::HandedOver => "this node has handed eventual replicas over",
            Self::SweptEarly => {
                "a limit of memory makes this node sweep early: writes that it has not seen may \
                 survive a later DEL, or expire too soon"
            }
        }
    }

    /// Whether the log must show it behind an earlier change of the same partition. The others
    /// often follow the creation of a replica at once, and would give each partition its own lines.
    fn keeps_order(self) -> bool {
        !matches!(self, Self::Filled | Self::StandsIn | Self::SweptEarly)
    }
}

/// Changes that many partitions undergo at once, such as elections at a start. One line reports all
/// partitions with the same change.
#[derive(Debug, Default)]
pub(crate) struct PartitionChanges {
    /// The partitions of each change.
    gathered: Vec<(Change, Vec<PartitionId>)>,
    since: Instant,
    /// Early sweeps are not reported before this time.
    quiet_until: Instant,
}

impl PartitionChanges {
    /// Gathers the event, if it is such a change.
    pub(crate) fn gather(
        &mut self,
        engine: EngineId,
        now: Instant,
        event: &Event,
        status: &NodeStatus,
    ) {
        let (partition, change) = match *event {
            Event::Leading { partition, .. } => (partition, Change::Leads),
            Event::SteppedDown { partition, why, .. } => (partition, Change::Lost(why)),
            Event::SnapshotInstalled { partition, .. } => (partition, Change::Installed),
            Event::Repaired { partition, .. } => (partition, Change::Repaired),
            Event::ReplicaCreated { partition } => (partition, Change::Created),
            Event::ReplicaDeleted { partition } => (partition, Change::Deleted),
            Event::Filled { partition } => (partition, Change::Filled),
            Event::StandsIn { partition } => (partition, Change::StandsIn),
            Event::HandedOver { partition } => (partition, Change::HandedOver),
            Event::Swept { partition, early: true, .. } if now >= self.quiet_until => {
                (partition, Change::SweptEarly)
            }
            _ => return,
        };
        // Operators know only the partitions with keys.
        if partition == PartitionId::RING {
            return;
        }
        let has_changed = || self.gathered.iter().any(|(_, all)| all.contains(&partition));
        if change.keeps_order() && has_changed() {
            self.report(engine, status);
        }
        if self.gathered.is_empty() {
            self.since = now;
        }
        match self.gathered.iter_mut().find(|(other, _)| *other == change) {
            Some((_, partitions)) if partitions.contains(&partition) => {}
            Some((_, partitions)) => partitions.push(partition),
            None => self.gathered.push((change, vec![partition])),
        }
    }

    /// Reports the changes that were gathered for long enough.
    pub(crate) fn report_in_time(&mut self, engine: EngineId, now: Instant, status: &NodeStatus) {
        if now.since(self.since) >= TOGETHER {
            self.report(engine, status);
        }
    }

    /// Reports all changes that were gathered.
    pub(crate) fn report(&mut self, engine: EngineId, status: &NodeStatus) {
        let engine = engine.0;
        for (change, partitions) in self.gathered.drain(..) {
            let partitions = ranges(partitions);
            let text = change.text();
            let why = if let Change::Lost(why) = change { Some(why.shown()) } else { None };
            let reason = why.as_ref().map_or_default(|why| format!(": {why}"));
            status.record_event(format!("{text}, partitions {partitions}{reason}"));
            if matches!(change, Change::StandsIn | Change::SweptEarly) {
                tracing::warn!(engine, partitions, "{text}");
            } else {
                tracing::info!(engine, partitions, why, "{text}");
            }
            if change == Change::SweptEarly {
                self.quiet_until = self.since.plus(SWEEPS_APART);
            }
        }
    }
}

/// `1-3,7`
fn ranges(mut partitions: Vec<PartitionId>) -> String {
    partitions.sort_unstable();
    let ranges = partitions.chunk_by(|one, next| one.0 + 1 == next.0).map(|range| match range {
        [one] => one.0.to_string(),
        _ => format!("{}-{}", range[0].0, range[range.len() - 1].0),
    });
    ranges.collect::<Vec<_>>().join(",")
}

fn report_rise(rise: &Rise, status: &NodeStatus) {
    let to = rise.level().0;
    let cause = rise.cause();
    tracing::warn!(to, cause, "asks to raise the feature level");
    status.record_event(format!("asks for feature level {to}: {cause}"));
}

fn report_overridden_password(status: &NodeStatus) {
    tracing::warn!(
        "the user default has further passwords from ACL rules, or needs none. They stay valid, \
         and the setting password has no effect on logins. `ACL SETUSER default settingspass` \
         revokes them, and leaves only the password of the setting"
    );
    status.record_event("ACL rules override the setting password".to_owned());
}

fn report_log_sending(PartitionId(partition): PartitionId, NodeId(to): NodeId, bytes: u64) {
    tracing::info!(partition, to, bytes, "sends the log on disk to a replica that is behind");
}

fn report_lack_of_disk(
    partition: PartitionId,
    NodeId(to): NodeId,
    bytes: u64,
    status: &NodeStatus,
) {
    let partition = partition.0;
    tracing::warn!(partition, to, bytes, "needs more disk space to let a replica catch up");
    status.record_event(format!("has too little disk space to let node {to} catch up"));
}

fn report_failed_read(file: FileId, offset: u64, status: &NodeStatus) {
    let file = file_name(file);
    tracing::warn!(%file, offset, "cannot read a file for a replica, and sends a new snapshot");
    status.record_event(format!("cannot read {file} at offset {offset}"));
}

/// Logs a flush, with the time that `driftless restore --until` takes to undo it.
fn report_flush(flush: &Flush, status: &NodeStatus) {
    let Flush { keyspace, user, address, .. } = flush;
    let command = flush.command.to_ascii_uppercase();
    let at = crate::calendar::show(flush.at);
    tracing::warn!(%at, user, %address, keyspace = keyspace.0, "a client sent {command}");
    status.record_event(format!("{user} at {address} sent {command}"));
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::{Arc, Mutex};

    use super::*;
    use crate::node::placement;
    use crate::settings::{Flags, Settings};

    #[derive(Clone, Default)]
    struct Buffer(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Buffer {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// All lines that are logged, and all recent events.
    fn reported(report: impl FnOnce(&NodeStatus)) -> (Vec<String>, Vec<String>) {
        let shared = Settings::check(&Flags::default()).unwrap().shared;
        let ring = driftless_core::ring::Ring::of_equals(&placement(&shared));
        let status = NodeStatus::new(NodeId(1), ring, 1);
        let log = Buffer::default();
        let writer = log.clone();
        let subscriber = tracing_subscriber::fmt()
            .with_writer(move || writer.clone())
            .with_ansi(false)
            .with_target(false)
            .without_time()
            .finish();
        tracing::subscriber::with_default(subscriber, || report(&status));
        let text = String::from_utf8(log.0.lock().unwrap().clone()).unwrap();
        let lines = text.lines().map(|line| line.trim().to_owned()).collect();
        (lines, status.events_after(0).into_iter().map(|event| event.what).collect())
    }

    #[test]
    fn an_event_has_a_text_and_its_fields() {
        let partition = PartitionId(3);
        let node = NodeId(2);
        let snapshot = FileId::Snapshot { partition, index: Index(7), second: false };
        let dead = Event::Member { node, liveness: Liveness::Dead, incarnation: 5 };
        let cases = [
            (
                Event::Damaged { file: FileId::Segment(4), offset: 90 },
                "WARN damage found in the log engine=0 \
                 file=\"segment-4.log\" offset=90",
                "damage found in the log: file segment-4.log, offset 90",
            ),
            (
                Event::Damaged { file: snapshot, offset: 0 },
                "WARN damage found in a snapshot engine=0 \
                 file=\"snapshot-3-7.snap\" offset=0",
                "damage found in a snapshot: file snapshot-3-7.snap, offset 0",
            ),
            (
                Event::PeerSilent { node, silent: true },
                "WARN no heartbeats from a node engine=0 node=2",
                "no heartbeats from a node: node 2",
            ),
            (
                dead,
                "WARN a node is considered dead engine=0 node=2",
                "a node is considered dead: node 2",
            ),
            (
                Event::DiskFailed,
                "ERROR the disk failed: this node stops engine=0",
                "the disk failed: this node stops",
            ),
        ];
        for (event, line, note) in cases {
            let (lines, notes) = reported(|status| report(Some(EngineId(0)), &event, status));
            assert_eq!((lines, notes), (vec![line.to_owned()], vec![note.to_owned()]));
        }
    }

    #[test]
    fn partitions_that_change_together_are_one_line() {
        let engine = EngineId(1);
        let (lines, notes) = reported(|status| {
            let mut changes = PartitionChanges::default();
            let mut gather = |at, event| changes.gather(engine, Instant(at), &event, status);
            let term = Term(2);
            let index = Index(3);
            let why = StepDown::NoQuorum;
            for partition in (1..=16).map(PartitionId) {
                gather(5, Event::Leading { partition, term });
            }
            for partition in [2, 4, 3, 9].map(PartitionId) {
                gather(6, Event::SteppedDown { partition, term, why });
                gather(6, Event::Repaired { partition: PartitionId(partition.0 + 20), index });
            }
            changes.report_in_time(engine, Instant(7), status);
            assert_eq!(status.events_after(0).len(), 1, "the others are still gathered");
            changes.report_in_time(engine, Instant(6).plus(TOGETHER), status);
            changes.report(engine, status);
        });
        let wanted = [
            "INFO this node leads engine=1 partitions=\"1-16\"",
            "INFO this node no longer leads engine=1 partitions=\"2-4,9\" why=\"no contact with a majority\"",
            "INFO this node has repaired its replicas engine=1 partitions=\"22-24,29\"",
        ];
        assert_eq!(lines, wanted);
        let wanted = [
            "this node leads, partitions 1-16",
            "this node no longer leads, partitions 2-4,9: no contact with a majority",
            "this node has repaired its replicas, partitions 22-24,29",
        ];
        assert_eq!(notes, wanted);
    }

    #[test]
    fn stand_ins_and_early_sweeps_are_few_lines() {
        let engine = EngineId(0);
        let (lines, _) = reported(|status| {
            let mut changes = PartitionChanges::default();
            for partition in (17..=32).map(PartitionId) {
                for event in [Event::ReplicaCreated { partition }, Event::StandsIn { partition }] {
                    changes.gather(engine, Instant(0), &event, status);
                }
            }
            let partition = PartitionId(17);
            let settled = WallTime(0);
            for tenth in 1..1_000 {
                let now = Instant(0).plus(Span::millis(100 * tenth));
                let event = Event::Swept { partition, settled, early: true };
                changes.gather(engine, now, &event, status);
                changes.report_in_time(engine, now, status);
            }
        });
        let wanted = [
            ("INFO this node gets new replicas", "17-32"),
            ("WARN this node reaches no eventual replica", "17-32"),
            ("WARN a limit of memory makes this node sweep early", "17"),
            ("WARN a limit of memory makes this node sweep early", "17"),
        ];
        assert_eq!(lines.len(), wanted.len(), "{lines:?}");
        for (line, (start, partitions)) in lines.iter().zip(wanted) {
            assert!(
                line.starts_with(start) && line.ends_with(&format!("\"{partitions}\"")),
                "{line}"
            );
        }
    }
}
