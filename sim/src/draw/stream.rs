//! Streams of random numbers, one for each concern.

/// Size and shape of the cluster.
pub(crate) const SHAPE: u64 = 1;
/// Limits and timeouts.
pub(crate) const KNOBS: u64 = 2;
/// Which faults happen.
pub const FAULTS: u64 = 3;
/// Commands of clients.
pub(crate) const WORKLOAD: u64 = 4;
/// Faults of messages.
pub(crate) const NETWORK: u64 = 5;
/// How long disks take, and what they lose.
pub(crate) const DISK: u64 = 6;
/// When planned faults happen, and which nodes they hit.
pub(crate) const PLAN: u64 = 7;
/// Errors of clocks.
pub(crate) const CLOCKS: u64 = 8;
/// Which events trigger a fault.
pub(crate) const TRIGGERS: u64 = 9;
/// Which windows a seed aims at.
pub(crate) const WINDOWS: u64 = 281;
/// Timing of the membership protocol.
pub(crate) const MEMBERS: u64 = 10;
/// How often the checkers read disks.
pub(crate) const CHECKS: u64 = 11;
/// When logs are synced.
pub(crate) const FSYNC: u64 = 12;
/// Whether there are large values.
pub(crate) const LARGE: u64 = 13;
/// Whether syncs overlap.
pub(crate) const OVERLAP: u64 = 100;
/// Whether the seed has slow links, and which.
pub(crate) const SLOW_LINKS: u64 = 760;
/// Which node has to catch up over them.
pub(crate) const CATCH_UP: u64 = 761;
/// Whether workers use a stream.
pub(crate) const STREAMS: u64 = 50;
/// Events at the end of leases.
pub(crate) const LEASE_ENDS: u64 = 14;
/// Whether clients send all kinds of commands.
pub(crate) const MIXED_COMMANDS: u64 = 16;
/// How collections are stored, and whether clients use them.
pub(crate) const COLLECTIONS: u64 = 17;
/// Whether there are lost nodes, and further commands such as WAIT and CHANGES.
pub(crate) const EXTRAS: u64 = 20;
/// The random choices of those.
pub(crate) const EXTRA_CHOICES: u64 = 21;
/// Whether clients use channels.
pub(crate) const CHANNELS: u64 = 22;
/// The random choices of those clients.
pub(crate) const CHANNEL_CHOICES: u64 = 23;
/// Whether clients cache keys.
pub(crate) const CACHES: u64 = 70;
/// The random choices of those clients.
pub(crate) const CACHE_CHOICES: u64 = 71;
/// Whether clients read backups, and their choices from 1,000 above on.
pub(crate) const BACKUPS: u64 = 72;
/// Whether clients use queues.
pub(crate) const QUEUES: u64 = 24;
/// The random choices of those clients.
pub(crate) const QUEUE_CHOICES: u64 = 25;
/// The random choices of clients that use collections.
pub(crate) const COLLECTION_CHOICES: u64 = 26;
/// Whether and how nodes come and go.
pub(crate) const ELASTIC: u64 = 27;
/// Acknowledgement levels.
pub(crate) const ACK: u64 = 29;
/// When nodes join, and what the operator does.
pub(crate) const OPERATOR: u64 = 28;
/// Whether there are eventual keyspaces, and what clients do there.
pub(crate) const EVENTUAL: u64 = 30;
/// The random choices of those clients.
pub(crate) const EVENTUAL_CHOICES: u64 = 31;
/// Whether nodes run short of memory and disk.
pub(crate) const PRESSURE: u64 = 40;
/// Whether clients use scripts, and their choices from 1,000 above on.
pub(crate) const SCRIPTS: u64 = 60;
/// Whether clients append to journals, and whether all features occur together.
pub(crate) const TOGETHER: u64 = 80;
/// How a settled cluster is troubled.
pub(crate) const RESTRAINT: u64 = 81;
/// Whether there are echoes, few peers, or an older node.
pub(crate) const UNKIND: u64 = 82;
/// Which settings are extreme.
pub(crate) const EXTREMES: u64 = 87;
/// Which old messages arrive again at each node, from this number on.
pub(crate) const ECHOES: u64 = 8_300;
/// Whether nodes accept the loss of writes.
pub(crate) const ACCEPTED_LOSS: u64 = 90;
/// Which disks are lost then.
pub(crate) const LOST_DISKS: u64 = 91;
/// Whether there are greedy clients.
pub(crate) const GREEDY: u64 = 96;
/// What they do.
pub(crate) const GREEDS: u64 = 97;
/// Whether a costly seed keeps its length.
pub(crate) const LENGTH: u64 = 99;
/// Whether transactions cross partitions.
pub(crate) const CROSSING: u64 = 156;
/// When the operator colocates which prefixes.
pub(crate) const COLOCATION: u64 = 143;
/// Whether fixed sizes are small, and the settings that no feature draws.
pub(crate) const SMALL: u64 = 171;
/// When the operator changes the speed of moves or an ack level.
pub(crate) const RING_SETTINGS: u64 = 172;
/// When nodes lose their addresses.
pub(crate) const ADDRESSES: u64 = 431;
/// The split that tests the health verdicts of a settled cluster.
pub(crate) const HEALTH: u64 = 432;
/// When the operator marks a migration.
pub(crate) const MIGRATIONS: u64 = 173;
/// The changes of the number of virtual nodes.
pub(crate) const VIRTUAL_NODES: u64 = 197;
/// Whether a client sets timers.
pub(crate) const TIMERS: u64 = 187;
/// Whether clients use the connections of other nodes.
pub(crate) const BALANCED: u64 = 1_048;
/// Whether engines pretend shortages.
pub(crate) const SHORTAGES: u64 = 907;
/// Whether engines get all inputs of a node.
pub(crate) const WHOLE_DRIVER: u64 = 1_070;
/// Which ones they get, and when.
pub(crate) const DRIVER_CHOICES: u64 = 1_071;
/// Which commands wait inside the transactions of modelled clients.
pub(crate) const PARKING: u64 = 164;
/// Whether a disk fills at the end, and how it gets room again.
pub(crate) const FULL_DISK: u64 = 906;
/// Whether volumes are mounted late at the end, and which.
pub(crate) const LATE_VOLUMES: u64 = 937;
/// Whether the clients of the model use JSON documents.
pub(crate) const DOCUMENTS: u64 = 1_090;
/// Whether clients search, and whether nodes keep their names in order.
pub(crate) const SEARCHES: u64 = 1_100;
/// Whether clients go on after an event.
pub(crate) const GOES_ON: u64 = 1_253;
/// Whether faults are relentless or unfair.
pub(crate) const HARSHNESS: u64 = 1_250;
/// Whether one fault lasts very long.
pub(crate) const OUTAGE: u64 = 1_251;
/// What happens to the files of stopped nodes, from this number on by the moment.
pub(crate) const OFFLINE: u64 = 1 << 56;
/// Settings of each run of a node, from this number on.
pub(crate) const SETTINGS: u64 = 1 << 32;
/// Its settings for clients, in the same way.
pub(crate) const CLIENT_SETTINGS: u64 = 3 << 32;
/// The limits of each node in each period, from this number on.
pub(crate) const LIMITS: u64 = 1 << 48;
/// The heap of each node in each period, from this number on.
pub(crate) const HEAPS: u64 = 1 << 52;

#[cfg(test)]
mod tests {
    #[test]
    fn each_stream_has_its_own_number() {
        let declarations = include_str!("stream.rs").lines().filter(|it| it.starts_with("pub"));
        let streams: Vec<_> = declarations.filter_map(|it| it.split_once(" = ")).collect();
        assert!(streams.len() > 30, "the streams are declared in this file");
        for (at, (name, number)) in streams.iter().enumerate() {
            let twin = streams[..at].iter().find(|(_, other)| other == number);
            assert_eq!(twin, None, "{name} has the same number");
        }
    }
}
