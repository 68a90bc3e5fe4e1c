//! **`ErrorFits`**: each error is one of the manual, and the cause that the manual names is there.
//!
//! Other checkers accept any refusal, as long as the command has no effect. So without this one, a
//! cluster could refuse whatever it finds difficult. A fault counts only if it has hit a partition
//! that the command needs.
//!
//! Finds: `GivesUpEarly`, `DeposedLeaderRefuses`.

use crate::coverage::excuse::Excuse;

/// The name in violations.
pub(crate) const NAME: &str = "ErrorFits";
/// The name in reports of a reply that a client cannot parse or follow.
pub(crate) const PROTOCOL: &str = "Protocol";
/// The refusal that comes at once, when earlier commands have waited for the timeout.
const NEEDS_FULL_DISK: &str = "CLUSTERDOWN The partition has no majority without a node whose disk";

/// The refusal of an engine that has waited in vain to catch up. Its commands share that wait.
const TOO_FEW_REPLICAS: &str = "CLUSTERDOWN This node hears too few replicas";

/// What the simulator knows about a command that has failed.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Causes {
    /// It has waited as long as a command waits for a leader.
    pub(crate) has_waited: bool,
    /// Nodes have limits of memory or disk.
    pub(crate) may_be_full: bool,
    /// Its level is `all`.
    pub(crate) wants_all: bool,
    /// Its client uses cluster mode.
    pub(crate) in_cluster_mode: bool,
    /// The cluster has users.
    pub(crate) has_users: bool,
    /// It is PUBLISH.
    pub(crate) publishes: bool,
    /// The cluster has had several partitions, or the command has several writes.
    pub(crate) is_split: bool,
    /// Its arguments and the types of its keys are right.
    pub(crate) is_faultless: bool,
}

/// What the simulator has seen while a command waited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Seen {
    /// It has waited for the whole timeout.
    LongWait,
    /// Its client had sent nothing for that long before it.
    Idle,
    /// One of its partitions had no working leader, or its node no prompt link to one.
    Outage,
    /// The same, within the timeout before it was sent.
    EarlierOutage,
    /// An outage of any partition, which holds up a batch of transactions across partitions.
    AnyOutage,
    /// An outage of partition 0, also within the timeout before it was sent.
    RingOutage,
    /// In that time its engine lacked the newest ring, and the disk that must store it was slow.
    RingUnsaved,
    /// The same holds for half of the voters of its partition, or more.
    MajorityWithoutRing,
    /// Its engine has waited for the users since its start, and their partition had an outage.
    UsersOutOfReach,
    /// A replica without another leader has built an index, or has not caught up with its log.
    IndexLoad,
    /// Each replica of its eventual partition was down, slow, filling or cut off from its node.
    NoReplica,
    /// One of them was, or it was cut off from another one.
    ReplicaLost,
    /// The same, so recently before it was sent that the replica may still catch up.
    ReplicaBehind,
    /// It has waited for an eventual replica elsewhere, and one was down, slow or cut off from its
    /// node.
    ForwardLost,
    /// Its node has begun another boot, which voids the dots and attempts of eventual writes.
    NewBoot,
    /// It is a write, or one of its connection was in flight with it.
    Write,
    /// A later write of its connection may be committed.
    LaterWrite,
    /// Its connection has a later command, and an earlier release or a second fault is involved.
    LaterCommandLost,
    /// Its node had outdated partitions.
    Switch,
    /// A leader had a seal.
    Seal,
    /// Its node has been in a cutover for the whole timeout, and no longer waits for its end.
    StuckCutover,
    /// The locks of one batch in its partition have lasted for the whole timeout.
    StuckLocks,
    /// The ring closes its keyspace, or has done so.
    KindChange,
    /// Its node has lost the entry or the number of a write, and no other node could tell it more.
    RecordLost,
    /// A few commands fill the queues of a leader that serves others or runs a long command.
    FullQueue,
    /// Its node, or a node of its partitions, has had little memory left for clients.
    ClientsCrowded,
    /// A node of its partitions has had little room left for keys.
    NodeFull,
    /// The leader of one of its partitions has spared a full disk for the whole timeout, and had
    /// no majority of other voters.
    DiskAwaited,
    /// It is of a kind that is never repeated: a message, or a command of a subscriber.
    Unrepeatable,
    /// A command of its transaction has got an error.
    QueueError,
    /// Its client is closed for changes that it may miss, so its open writes get no reply.
    TrackingGap,
    /// Its node could not exchange messages about clients with some other node.
    NodeMissed,
}

/// The errors that say nothing about the command itself: a part of the text, and the sets of causes
/// of which one must be complete. The first row that matches counts.
const TRANSIENT: [(&str, &[&[Seen]]); 27] = {
    use Seen::{
        AnyOutage, ClientsCrowded, DiskAwaited, EarlierOutage, ForwardLost, FullQueue, Idle,
        IndexLoad, KindChange, LaterCommandLost, LaterWrite, LongWait, MajorityWithoutRing,
        NewBoot, NoReplica, NodeFull, NodeMissed, Outage, QueueError, RecordLost, ReplicaBehind,
        ReplicaLost, RingOutage, RingUnsaved, Seal, StuckCutover, StuckLocks, Switch, TrackingGap,
        Unrepeatable, UsersOutOfReach, Write,
    };
    [
        ("has not asked for the next page", &[&[Idle]]),
        ("TRYAGAIN The backup has failed", &[&[Outage], &[Switch], &[NodeFull], &[LongWait]]),
        ("TRYAGAIN The replica was lost", &[&[ForwardLost, LaterWrite], &[NewBoot, LaterWrite]]),
        ("the key was written since", &[&[Outage, LaterWrite], &[LaterCommandLost]]),
        ("a later read went ahead", &[&[LaterCommandLost]]),
        ("TRYAGAIN The keys move", &[&[Switch], &[Seal, LongWait], &[Seal, StuckCutover]]),
        ("TRYAGAIN The node of the client", &[&[NodeMissed]]),
        ("PARTIAL Reached", &[&[NodeMissed]]),
        ("has locked the key", &[&[StuckLocks]]),
        ("TRYAGAIN The keyspace changes", &[&[KindChange]]),
        ("no memory for the reply", &[&[ClientsCrowded]]),
        ("TRYAGAIN The ring cannot raise", &[&[RingOutage]]),
        ("TRYAGAIN The ring cannot record", &[&[RingOutage]]),
        ("still being founded", &[&[RingOutage], &[RingUnsaved]]),
        ("has yet to upgrade its data", &[&[RingOutage], &[RingUnsaved]]),
        ("TRYAGAIN", &[&[LongWait, Outage]]),
        (
            "CLUSTERDOWN No replica",
            &[
                &[NoReplica],
                &[LongWait, ReplicaLost],
                &[LongWait, FullQueue],
                &[LongWait, ClientsCrowded],
                &[LongWait, NodeFull],
            ],
        ),
        (TOO_FEW_REPLICAS, &[&[Outage], &[AnyOutage, NodeMissed], &[MajorityWithoutRing]]),
        ("CLUSTERDOWN No majority", &[&[ReplicaLost]]),
        (
            "CLUSTERDOWN A partition of the transaction",
            &[
                &[LongWait, AnyOutage],
                &[LongWait, ClientsCrowded],
                &[LongWait, NodeFull],
                &[LongWait, FullQueue],
            ],
        ),
        (
            NEEDS_FULL_DISK,
            &[
                &[DiskAwaited],
                &[LongWait, Outage],
                &[LongWait, ClientsCrowded],
                &[LongWait, NodeFull],
                &[LongWait, FullQueue],
            ],
        ),
        (
            "CLUSTERDOWN",
            &[
                &[LongWait, Outage],
                &[LongWait, ClientsCrowded],
                &[LongWait, NodeFull],
                &[LongWait, FullQueue],
            ],
        ),
        ("LOADING The search", &[&[IndexLoad]]),
        ("LOADING", &[&[UsersOutOfReach]]),
        ("UNKNOWN The leader was lost", &[&[Outage], &[Switch]]),
        (
            "UNKNOWN The outcome",
            &[
                &[RecordLost],
                &[ClientsCrowded],
                &[Unrepeatable, EarlierOutage],
                &[TrackingGap],
                &[Write, ForwardLost],
                &[Write, NewBoot],
                &[Write, LongWait, ReplicaBehind],
            ],
        ),
        ("because of previous errors", &[&[QueueError], &[KindChange]]),
    ]
};

/// Checks an error that a failure or a change of the cluster has to explain. [`judge`] checks the
/// others. Returns what is wrong, if anything.
pub(crate) fn judge_transient(error: &[u8], is_seen: impl Fn(Seen) -> bool) -> Option<String> {
    let error = String::from_utf8_lossy(error[1..].trim_ascii_end());
    let (_, causes) = TRANSIENT.iter().find(|(part, _)| error.contains(part))?;
    let complete = || causes.iter().filter(|all| all.iter().all(|cause| is_seen(*cause)));
    // Memory was short, but the simulator cannot tell whether this command would have fitted.
    if complete().any(|all| !all.contains(&Seen::ClientsCrowded) && !all.contains(&Seen::NodeFull))
        || Excuse::MemoryLimited.count_if(complete().next().is_some())
    {
        return None;
    }
    let lacks = causes.iter().filter_map(|all| all.iter().find(|cause| !is_seen(**cause)));
    let lacks: Vec<_> = lacks.collect();
    Some(format!("a command gets `{error}`, but the run has shown none of {lacks:?}"))
}

/// Checks an error, with its leading `-`. Returns what is wrong, if anything.
pub(crate) fn judge(error: &[u8], causes: Causes) -> Option<String> {
    let error = String::from_utf8_lossy(error[1..].trim_ascii_end());
    let (fits, lack) = match error.split(' ').next().unwrap_or_default() {
        "TRYAGAIN" | "LOADING" | "EXECABORT" => return None,
        "NORETRY" => match error.split_once(": ") {
            Some((_, own)) => return judge(format!("-{own}").as_bytes(), causes),
            None => (false, "it names no cause"),
        },
        // An eventual partition has no leader to wait for.
        "CLUSTERDOWN" if error.contains("is reachable") => return None,
        "CLUSTERDOWN" if error.starts_with(NEEDS_FULL_DISK) => return None,
        "CLUSTERDOWN" if error.starts_with(TOO_FEW_REPLICAS) => return None,
        "CLUSTERDOWN" => (causes.has_waited, "it has not waited for a leader"),
        "NOREPLICAS" => (causes.wants_all, "its level is not `all`"),
        "OOM" => (causes.may_be_full, "no node has a limit"),
        "MOVED" => (causes.in_cluster_mode, "its client is not in cluster mode"),
        "UNKNOWN" => (causes.publishes, "it is no PUBLISH"),
        // It concerns no partition.
        "PARTIAL" if error.starts_with("PARTIAL Reached") => return None,
        "PARTIAL" if error.contains("on a majority") => {
            (causes.wants_all, "its level is not `all`")
        }
        "PARTIAL" | "CROSSSLOT" => (causes.is_split, "there is one partition"),
        "NOAUTH" | "WRONGPASS" | "NOPERM" => (causes.has_users, "there are no users"),
        _ => (!causes.is_faultless, "the command is right"),
    };
    (!fits).then(|| format!("a command gets `{error}`, but {lack}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failover_alone_explains_no_refused_write() {
        let error = b"-TRYAGAIN The write was not applied: leadership was lost";
        assert!(judge_transient(error, |it| it != Seen::LongWait).is_some());
        assert!(judge_transient(error, |it| it != Seen::Outage).is_some());
        assert_eq!(judge_transient(error, |_| true), None);
    }

    #[test]
    fn only_an_awaited_disk_explains_a_refusal_without_a_wait() {
        let error = format!("-{NEEDS_FULL_DISK} is full");
        let is_seen = |it| it != Seen::LongWait && it != Seen::DiskAwaited;
        assert!(judge_transient(error.as_bytes(), is_seen).is_some());
        assert_eq!(judge_transient(error.as_bytes(), |it| it == Seen::DiskAwaited), None);
    }

    #[test]
    fn faults_elsewhere_explain_no_error() {
        for (error, cause) in [
            ("-LOADING the users", Seen::UsersOutOfReach),
            ("-LOADING The search indexes", Seen::IndexLoad),
            ("-CLUSTERDOWN No majority of the replicas", Seen::ReplicaLost),
            ("-TRYAGAIN The ring cannot raise", Seen::RingOutage),
        ] {
            assert!(judge_transient(error.as_bytes(), |it| it != cause).is_some(), "{error}");
            assert_eq!(judge_transient(error.as_bytes(), |it| it == cause), None);
        }
    }

    #[test]
    fn an_eventual_outcome_is_lost_only_with_a_write_that_needed_the_replica() {
        let fits = |seen: &[Seen]| {
            judge_transient(b"-UNKNOWN The outcome is lost", |it| seen.contains(&it)).is_none()
        };
        assert!(fits(&[Seen::Write, Seen::ForwardLost]));
        assert!(!fits(&[Seen::ForwardLost]));
        assert!(!fits(&[Seen::Write, Seen::ReplicaLost, Seen::ReplicaBehind, Seen::NodeFull]));
    }

    #[test]
    fn an_error_needs_its_cause() {
        let none = Causes { is_faultless: true, ..Causes::default() };
        assert_eq!(judge(b"-TRYAGAIN x\r\n", none), None);
        for (error, causes) in [
            ("-CLUSTERDOWN x", Causes { has_waited: true, ..none }),
            ("-NORETRY x: CLUSTERDOWN x", Causes { has_waited: true, ..none }),
            ("-OOM x", Causes { may_be_full: true, ..none }),
            ("-UNKNOWN x", Causes { publishes: true, ..none }),
            ("-PARTIAL x", Causes { is_split: true, ..none }),
            ("-ERR x", Causes::default()),
        ] {
            assert_eq!(judge(error.as_bytes(), causes), None, "{error}");
            assert!(judge(error.as_bytes(), none).is_some(), "{error}");
        }
    }
}
