//! Draws the configuration of a seed: cluster size, limits, faults and workload. Each fault is
//! absent in about half of the seeds. A fault that always happens would hide the effects of the
//! others.

mod backups;
mod balanced;
mod caches;
pub(crate) mod clients;
mod crossing;
mod eventual;
mod extremes;
mod greedy;
mod length;
mod modelled;
mod pressure;
mod scripts;
mod searches;
mod slow_links;
mod small;
pub mod stream;
mod streams;
mod timers;
mod together;
mod unkind;

use driftless_core::cluster::GossipTiming;
use driftless_core::config::{EngineConfig, Fsync, Limits, Reads, Timing};
use driftless_core::ring::Ack;
use driftless_core::rng::{Rng, Seed};
use driftless_core::time::Span;

use crate::fault::Fault;
use crate::hardware::network::NetworkSettings;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::options::{
    ClockSettings, DiskSettings, Elastic, FaultSettings, Options, Phases, Workload,
};

/// The configuration of a seed.
pub fn draw(seed: u64) -> Options {
    let root = Seed::from_number(seed);
    if let Some(options) = slow_links::draw(&mut Rng::new(root, stream::SLOW_LINKS), seed) {
        return options;
    }
    let shape = &mut Rng::new(root, stream::SHAPE);
    let nodes = pick(shape, &[3, 3, 3, 3, 3, 5, 5, 5, 5, 5, 5, 5, 4, 4, 1, 2, 7, 7]);
    let mut options = Options::quiet(seed, nodes);
    options.factor = match nodes {
        4 | 5 => pick(shape, &[nodes, nodes, 3]),
        7 => pick(shape, &[5, 7, 7]),
        few => few,
    };
    options.partitions = pick(shape, &[1, 1, 1, 1, 1, 2, 2, 3, 8]);
    options.engines = if options.partitions > 1 && shape.chance(1, 3) { 2 } else { 1 };
    options.turn_cost = pick(shape, &[1_000, 5_000, 20_000, 100_000]);
    let knobs = &mut Rng::new(root, stream::KNOBS);
    draw_limits(knobs, &mut options.limits);
    draw_timing(knobs, &mut options.timing);
    options.reads = pick(knobs, &[Reads::Lease, Reads::Lease, Reads::Lease, Reads::Quorum]);
    let fsync = &mut Rng::new(root, stream::FSYNC);
    options.fsync = match fsync.up_to(15) {
        0 => Fsync::Interval,
        1 | 2 => Fsync::Never,
        _ => Fsync::Always,
    };
    let members = &mut Rng::new(root, stream::MEMBERS);
    draw_gossip(members, &mut options.gossip);
    let faults = &mut Rng::new(root, stream::FAULTS);
    options.network = draw_network(faults);
    options.disk = draw_disk(faults);
    options.disk.keeps_unsynced = options.fsync != Fsync::Always && fsync.chance(1, 2);
    options.clocks = draw_clocks(faults, options.reads, &options.timing);
    options.faults = draw_faults(faults, nodes);
    if options.may_lose_writes() {
        options.faults.weights[Fault::PowerCut as usize] = 10;
        options.faults.weights[Fault::PowerCutAll as usize] = 30;
    }
    if options.may(Fault::MemoryCorruption) {
        // Scrubbing must find a wrong key while faults go on, and before the end.
        options.timing.scrub_every = options.timing.scrub_every.min(Span::millis(3_000));
    }
    options.workload = draw_workload(&mut Rng::new(root, stream::WORKLOAD), &options);
    options.phases = Phases {
        warm_up: SECOND,
        faults: pick(faults, &[4, 8, 8, 12]) * SECOND,
        settle: 60 * SECOND,
        core_only: options.nodes >= 3 && faults.chance(1, 4),
        lost_nodes: false,
        broken_links: options.nodes >= 3 && faults.chance(1, 3),
        restarts: faults.chance(1, 8),
        datagram_loss: options.nodes >= 3 && draw_datagram_loss(members, &options.gossip),
        accepts_loss: nodes > 1 && Rng::new(root, stream::ACCEPTED_LOSS).chance(1, 12),
        ..options.phases
    };
    let kindness = Rng::new(root, stream::HARSHNESS).up_to(4);
    options.unfair = kindness == 0;
    options.faults.relentless = kindness <= 1;
    draw_features(root, &mut options);
    hit_founding(&mut options);
    length::draw(&mut Rng::new(root, stream::LENGTH), &mut options);
    length::add_outage(&mut Rng::new(root, stream::OUTAGE), &mut options);
    options.recover_every = draw_recover_every(&mut Rng::new(root, stream::CHECKS));
    options
}

/// Lets faults begin before the ring is founded. An older founder that misses that is locked out.
fn hit_founding(options: &mut Options) {
    let may = !options.is_calm() && (!options.older_node || options.unfair);
    if may && options.seed.is_multiple_of(5) {
        options.phases.warm_up = 100 * MS;
    }
}

/// Adds the features, each from a stream of its own.
fn draw_features(root: Seed, options: &mut Options) {
    draw_large(&mut Rng::new(root, stream::LARGE), options);
    draw_lease_ends(&mut Rng::new(root, stream::LEASE_ENDS), options);
    draw_extras(&mut Rng::new(root, stream::EXTRAS), options);
    modelled::draw(&mut Rng::new(root, stream::MIXED_COMMANDS), options);
    draw_subscribers(&mut Rng::new(root, stream::CHANNELS), &mut options.workload);
    caches::draw(&mut Rng::new(root, stream::CACHES), options);
    draw_workers(&mut Rng::new(root, stream::QUEUES), options);
    streams::draw(&mut Rng::new(root, stream::STREAMS), options);
    draw_collections(&mut Rng::new(root, stream::COLLECTIONS), options);
    draw_elastic(&mut Rng::new(root, stream::ELASTIC), options);
    draw_ack(&mut Rng::new(root, stream::ACK), options);
    eventual::draw(&mut Rng::new(root, stream::EVENTUAL), options);
    pressure::draw(&mut Rng::new(root, stream::PRESSURE), options);
    scripts::draw(&mut Rng::new(root, stream::SCRIPTS), options);
    backups::draw(&mut Rng::new(root, stream::BACKUPS), options);
    together::draw(&mut Rng::new(root, stream::TOGETHER), options);
    unkind::draw(&mut Rng::new(root, stream::UNKIND), options);
    extremes::draw(&mut Rng::new(root, stream::EXTREMES), options);
    greedy::draw(&mut Rng::new(root, stream::GREEDY), options);
    crossing::draw(&mut Rng::new(root, stream::CROSSING), options);
    timers::draw(&mut Rng::new(root, stream::TIMERS), options);
    balanced::draw(&mut Rng::new(root, stream::BALANCED), options);
    options.workload.shortages = Rng::new(root, stream::SHORTAGES).chance(1, 4);
    small::draw(&mut Rng::new(root, stream::SMALL), options);
    options.workload.whole_driver = Rng::new(root, stream::WHOLE_DRIVER).chance(1, 3);
    options.workload.documents =
        Rng::new(root, stream::DOCUMENTS).chance(1, 2) && options.workload.modelled > 0;
    searches::draw(&mut Rng::new(root, stream::SEARCHES), options);
    options.workload.goes_on = Rng::new(root, stream::GOES_ON).chance(3, 4);
    let overlap = &mut Rng::new(root, stream::OVERLAP);
    options.disk.snapshot_sync = pick(overlap, &[0, MS / 20, MS, 8 * MS]);
}

/// Any of some values.
pub(crate) fn pick<T: Copy>(rng: &mut Rng, from: &[T]) -> T {
    from[rng.up_to(from.len() as u64 - 1) as usize]
}

/// Zero in half of the cases, else one of `from`.
fn sometimes(rng: &mut Rng, from: &[u64]) -> u64 {
    let value = pick(rng, from);
    if rng.chance(1, 2) { value } else { 0 }
}

/// The most bytes of the two checkpoints at the start of each log segment. A log bound without room
/// for them would cause endless snapshots.
pub(crate) const CHECKPOINTS: u64 = 9 << 10;

fn draw_limits(rng: &mut Rng, limits: &mut Limits) {
    limits.append_bytes = pick(rng, &[1, 200, 4 << 10, 256 << 10]);
    limits.in_flight_bytes = pick(rng, &[1 << 10, 64 << 10, 4 << 20]);
    limits.uncommitted_bytes = pick(rng, &[4 << 10, 64 << 10, 1 << 20]);
    limits.log_bytes = pick(rng, &[16 << 10, 64 << 10, 1 << 20]);
    limits.segment_bytes = pick(rng, &[2 << 10, 8 << 10, 64 << 10, 1 << 20]);
    limits.wal_bytes = (limits.segment_bytes + CHECKPOINTS) * pick(rng, &[3, 6, 12]);
    limits.chunk_bytes = pick(rng, &[64, 1 << 10, 64 << 10]);
    limits.snapshot_bytes = limits.chunk_bytes * pick(rng, &[1, 4]);
    limits.client_pending = pick(rng, &[2, 16, 4096]);
    limits.outbox = pick(rng, &[4, 64, 65_536]);
    limits.waiting_reads = pick(rng, &[2, 64, 65_536]);
    limits.command_bytes = 1 << 20;
    limits.expire_batch = pick(rng, &[1, 16, 256]);
    limits.changes_bytes = limits.log_bytes;
    limits.client_reads = limits.client_pending.min(128);
    limits.client_bytes = pick(rng, &[64, 4 << 10, 4 << 20]);
    limits.outbox_bytes = pick(rng, &[1 << 10, 64 << 20]);
    limits.forwarded_bytes = pick(rng, &[64, 4 << 10, 4 << 20]);
    limits.peer_bytes = pick(rng, &[4 << 10, 32 << 20]).max(2 * limits.snapshot_bytes);
    limits.waiting_bytes = pick(rng, &[256, 16 << 20]);
    limits.entry_bytes = pick(rng, &[200, 4 << 10, 1 << 20]);
}

/// In half of the configurations, nodes come and go.
fn draw_elastic(rng: &mut Rng, options: &mut Options) {
    options.faults.weights[Fault::BreakMove as usize] = sometimes(rng, &[1]) as u32;
    if !rng.chance(1, 2) {
        options.elastic.factor = Some(options.factor);
        return;
    }
    let only_joins = rng.chance(1, 6);
    let min_factor = pick(rng, &[1, 2, 3]);
    let elastic = Elastic {
        joiners: options.nodes.saturating_sub(pick(rng, &[1, 2, 3, 3, 5, 7])),
        zones: pick(rng, &[1, 1, 2, 3]),
        unequal: rng.chance(1, 4),
        factor: (min_factor > 1).then(|| pick(rng, &[2, 3, 3, 3])),
        min_factor,
        grace_s: if only_joins { 300 } else { pick(rng, &[1, 1, 3, 300]) },
        only_joins,
        gap: pick(rng, &[100, 500, 1_500]) * MS,
        calm: rng.chance(1, 12) && options.workload.large_bytes == 0,
        reshards: false,
    };
    let first_factor = if rng.chance(1, 8) && !only_joins { Some(1) } else { elastic.factor };
    options.factor = first_factor.unwrap_or(3).min(options.nodes - elastic.joiners);
    if elastic.calm {
        let quiet = Options::quiet(options.seed, options.nodes);
        options.network = quiet.network;
        options.disk.hiccups = 0;
        options.faults = quiet.faults;
        options.unfair = false;
        options.phases = quiet.phases;
        options.timing.request_timeout = quiet.timing.request_timeout;
        options.workload.notices = !options.workload.mixed_commands;
    }
    // In a large cluster, the only possible relay may be no neighbour.
    if rng.chance(1, 3) && (!options.phases.broken_links || options.unfair) {
        options.limits.mesh_nodes = pick(rng, &[1, 3]);
    }
    options.elastic = elastic;
    if rng.chance(1, 3) && !only_joins {
        let_reshard(options);
    }
}

/// Lets the operator change the number of partitions.
fn let_reshard(options: &mut Options) {
    options.elastic.reshards = true;
    // A copy does not notice corrupted memory, as the manual says.
    options.faults.weights[Fault::MemoryCorruption as usize] = 0;
}

/// Whether clients send FLUSHALL. It would take the keys that other checkers follow.
fn clears_all(workload: &Workload) -> bool {
    workload.mixed_commands || workload.watchers == workload.clients
}

/// Writes of level `local` may be lost.
fn draw_ack(rng: &mut Rng, options: &mut Options) {
    // Writes of level `all` are refused while a node is away, and some checks need writes.
    let all_return = !options.phases.core_only && !options.phases.lost_nodes;
    if options.workload.mixed_commands {
        return;
    }
    if rng.chance(1, 10) {
        options.workload.ack = Ack::Local;
    } else if (all_return || options.unfair) && rng.chance(1, 8) {
        options.workload.ack = Ack::All;
    }
}

fn draw_subscribers(rng: &mut Rng, workload: &mut Workload) {
    if !workload.mixed_commands && rng.chance(1, 8) {
        workload.subscribers = rng.between(1, 4) as usize;
    }
}

fn draw_workers(rng: &mut Rng, options: &mut Options) {
    if !clears_all(&options.workload) && rng.chance(1, 8) {
        options.workload.workers = 6;
        if rng.chance(1, 4) {
            // As many messages come twice as are lost, so their number does not show a loss.
            options.network.loss = 3_000;
            options.network.duplication = 3_000;
        }
    }
}

/// With small bounds, a few elements already fill several pages.
fn draw_collections(rng: &mut Rng, options: &mut Options) {
    let limits = &mut options.limits;
    limits.packed_bytes = pick(rng, &[0, 60, 1024]);
    limits.page_bytes = pick(rng, &[16, 96, 4096]);
    limits.freed_pages = pick(rng, &[1, 512]);
    limits.steps = pick(rng, &[6, 30, 20_000]);
    limits.write_steps = pick(rng, &[4, 30, 1_000]);
    if !options.workload.mixed_commands {
        options.workload.collections = pick(rng, &[0, 0, 10, 40]);
    }
}

fn draw_timing(rng: &mut Rng, timing: &mut Timing) {
    match rng.up_to(5) {
        0 => {
            timing.heartbeat_every = Span::millis(40);
            timing.election_timeout = Span::millis(150);
            timing.election_spread = Span::millis(150);
            timing.lease = Span::millis(130);
            timing.resend_every = Span::millis(80);
        }
        1 => timing.election_spread = Span::millis(50),
        2 => timing.lease = Span::millis(100),
        3 => {
            // Restarted nodes campaign long before an old leader notices that its followers are
            // gone.
            timing.heartbeat_every = Span::millis(400);
            timing.election_timeout = Span::millis(900);
            timing.election_spread = Span::millis(100);
            timing.lease = Span::millis(850);
        }
        _ => {}
    }
    timing.request_timeout = Span::millis(pick(rng, &[500, 2_000, 5_000]));
    timing.disk_stall = Span::millis(pick(rng, &[200, 1_000]));
    timing.scrub_every = Span::millis(pick(rng, &[500, 5_000, 30_000]));
    timing.rebalance_after = Span::millis(pick(rng, &[200, 1_000, 5_000]));
    timing.clock_error_ms = pick(rng, &[500, 60_000, 60_000]);
    timing.max_staleness = Span::millis(pick(rng, &[2, 10, 50, 1_000]));
}

/// In some configurations, suspicions time out during the longest fault. So they are false ones.
fn draw_gossip(rng: &mut Rng, timing: &mut GossipTiming) {
    if rng.chance(1, 2) {
        timing.probe_every = Span::millis(300);
        timing.probe_timeout = Span::millis(120);
        timing.digest_every = Span::millis(pick(rng, &[1_000, 3_000]));
        timing.join_every = Span::millis(300);
    }
}

/// A quarter of the configurations lose datagrams at the end. That phase lasts many probes, so most
/// of them are those with frequent probes.
fn draw_datagram_loss(rng: &mut Rng, timing: &GossipTiming) -> bool {
    let frequent = timing.probe_every < GossipTiming::default().probe_every;
    rng.chance(if frequent { 7 } else { 1 }, 16)
}

fn draw_network(rng: &mut Rng) -> NetworkSettings {
    NetworkSettings {
        latency: pick(rng, &[MS / 20, MS / 5, MS / 2, 5 * MS]),
        spread: pick(rng, &[MS / 20, MS / 2, 3 * MS, 20 * MS]),
        quantum_bits: pick(rng, &[0, 13, 17, 20]) as u32,
        tail: sometimes(rng, &[10, 100, 1_000]),
        tail_max: pick(rng, &[50, 300, 2_000]) * MS,
        loss: sometimes(rng, &[10, 100, 1_000, 3_000]),
        duplication: sometimes(rng, &[10, 100, 1_000]),
        reordering: rng.chance(1, 2),
        splitting: sometimes(rng, &[10, 300]),
        corruption: sometimes(rng, &[5, 50]),
        bytes: 100_000,
        slow_bytes: pick(rng, &[2, 20, 200]),
        hold_bytes: pick(rng, &[4 << 10, 64 << 10, 1 << 20]),
    }
}

fn draw_disk(rng: &mut Rng) -> DiskSettings {
    DiskSettings {
        latency: pick(rng, &[MS / 20, MS / 2, 2 * MS, 8 * MS]),
        spread: pick(rng, &[MS / 20, MS, 10 * MS]),
        hiccups: sometimes(rng, &[20, 200]),
        snapshot_sync: 0,
        bytes: 200_000,
        tearing: rng.chance(3, 4),
        keeps_unsynced: false,
    }
}

fn draw_clocks(rng: &mut Rng, reads: Reads, timing: &Timing) -> ClockSettings {
    // The allowance is for two clocks together, so each may be off by half of it.
    let allowed = timing.drift_ppm / 2;
    let beyond = pick(rng, &[5_000, 50_000, 300_000]);
    ClockSettings {
        offset_ms: sometimes(rng, &[5, 100, 400]),
        ppm: if rng.chance(1, 2) { allowed } else { 0 },
        fault_ppm: if reads == Reads::Quorum { beyond } else { allowed },
        extreme: false,
        step_ms: pick(rng, &[20, 400, 3_000, 90_000]),
    }
}

fn draw_faults(rng: &mut Rng, nodes: usize) -> FaultSettings {
    let mut settings = FaultSettings::none();
    // These two are drawn with the clusters that can have them.
    let is_general = |fault: &Fault| !matches!(fault, Fault::BreakMove | Fault::LateMessages);
    for fault in Fault::ALL.into_iter().filter(|it| !it.drawn_apart()).filter(is_general) {
        let weight = pick(rng, &[1, 2, 4, 10]);
        let there = rng.chance(1, 2);
        // Damage is fair only where other replicas hold good copies.
        let fair = !fault.damages() || nodes >= 2;
        settings.weights[fault as usize] = if there && fair { weight } else { 0 };
    }
    settings.gap = pick(rng, &[100, 300, 600, 1_000, 2_000]) * MS;
    settings.longest = pick(rng, &[300, 1_000, 2_000, 4_000]) * MS;
    settings.trigger = sometimes(rng, &[5, 20, 60]);
    settings
}

fn draw_workload(rng: &mut Rng, options: &Options) -> Workload {
    let heavy = rng.chance(1, 8);
    let think: Time = if heavy { 10 * MS } else { pick(rng, &[60, 200, 400]) * MS };
    Workload {
        clients: pick(rng, &[1, 2, 3, 4]) + options.nodes.min(3) - 1,
        keys: pick(rng, &[1, 3, 8, 40]),
        burst: pick(rng, &[1, 1, 2, 5]),
        think,
        reads: pick(rng, &[10, 40, 40, 70]),
        expiring: sometimes(rng, &[10, 40]),
        multi: sometimes(rng, &[5, 25]),
        value_bytes: pick(rng, &[8, 40, 300]),
        roaming: pick(rng, &[0, 10, 50]),
        lost_replies: sometimes(rng, &[5, 50]),
        timeout: pick(rng, &[1, 4, 9]) * SECOND,
        users: pick(rng, &[0, 0, 0, 3, 15]),
        in_cluster_mode: pick(rng, &[0, 0, 30, 100]),
        read_only: pick(rng, &[0, 0, 50, 100]),
        ..Workload::none()
    }
}

/// Large values, which take a while to move, in some configurations. Everything there is smaller by
/// a factor of 200, speeds and limits included: 1 MB stands for 200 MB.
fn draw_large(rng: &mut Rng, options: &mut Options) {
    if !rng.chance(1, 16) {
        return;
    }
    options.workload.large_bytes = pick(rng, &[10_000, 100_000, 1_000_000]);
    options.turn_bytes = 20_000;
    // Replicas that lack such values get them one after the other.
    options.phases.settle *= 3;
    options.disk.bytes = pick(rng, &[1_000, 5_000]);
    options.network.bytes = pick(rng, &[1_000, 5_000]);
    // Long messages arrive in fragments, on connections that keep their order.
    options.network.reordering = false;
    options.network.spread = options.network.spread.min(3 * MS);
    options.timing.slow_bytes = 100;
    let limits = &mut options.limits;
    limits.append_bytes = 2 << 10;
    limits.entry_bytes = 5 << 10;
    limits.in_flight_bytes = 20 << 10;
    limits.uncommitted_bytes = 320 << 10;
    limits.log_bytes = 40 << 10;
    limits.chunk_bytes = 1 << 10;
    limits.snapshot_bytes = 5 << 10;
    limits.peer_bytes = pick(rng, &[20 << 10, 160 << 10]);
    limits.command_bytes = 2 << 20;
}

/// Some configurations let clocks drift so far that it matters within a lease. They drift by the
/// whole allowance, or just beyond it where reads do not depend on clocks.
fn draw_lease_ends(rng: &mut Rng, options: &mut Options) {
    for fault in Fault::ALL.into_iter().filter(|fault| fault.drawn_apart()) {
        options.faults.weights[fault as usize] = sometimes(rng, &[10, 30]) as u32;
    }
    options.workload.permanent_keys = sometimes(rng, &[3, 10]);
    options.settings_differ = rng.chance(1, 3);
    if options.workload.read_only > 0 && rng.chance(1, 4) {
        // The key changes faster than some messages arrive, and replicas may hardly lag.
        options.timing.max_staleness = Span::millis(2);
        let network = &mut options.network;
        network.latency = MS / 20;
        network.spread = 20 * MS;
        let workload = &mut options.workload;
        workload.keys = 1;
        workload.think = 10 * MS;
        workload.read_only = 50;
    }
    if rng.chance(1, 4) {
        options.timing.drift_ppm = pick(rng, &[20_000, 200_000, 200_000]);
        let allowed = options.timing.drift_ppm / 2;
        let ppm = if options.reads == Reads::Quorum { allowed + 1_000 } else { allowed };
        options.clocks.ppm = ppm;
        options.clocks.fault_ppm = ppm;
        options.clocks.extreme = true;
    }
}

/// Varies the settings in which nodes may differ.
pub(crate) fn vary_settings(mut config: EngineConfig, rng: &mut Rng) -> EngineConfig {
    let timing = &mut config.timing;
    let limits = &mut config.limits;
    timing.election_timeout.0 = timing.election_timeout.0 * rng.between(2, 4) / 2;
    timing.lease.0 = timing.election_timeout.0 / pick(rng, &[1, 1, 4, 16]);
    timing.election_spread.0 *= rng.between(1, 2);
    timing.resend_every.0 *= rng.between(1, 3);
    timing.drift_ppm *= rng.between(1, 2);
    limits.append_bytes = limits.append_bytes.min(pick(rng, &[1, 200, 4 << 10, 256 << 10]));
    limits.entry_bytes = limits.entry_bytes.min(pick(rng, &[200, 4 << 10, 1 << 20]));
    limits.log_bytes = limits.log_bytes.min(pick(rng, &[16 << 10, 1 << 20]));
    if rng.chance(1, 2) {
        config.fsync = Fsync::Always;
    }
    unkind::vary_limits(&mut config, rng);
    config
}

/// Further commands besides reads and writes of contended keys, and nodes that never return.
fn draw_extras(rng: &mut Rng, options: &mut Options) {
    options.workload.waits = pick(rng, &[0, 0, 0, 5, 20]);
    if rng.chance(1, 8) {
        // If all clients watch, they may use FLUSHALL.
        options.workload.clients += 1;
        options.workload.watchers = if rng.chance(1, 3) { options.workload.clients } else { 1 };
        options.limits.changes_bytes = options.limits.changes_bytes.min(64 << 10);
    }
    if options.nodes >= 3 && rng.chance(1, 12) {
        // Clients write more than any log could keep.
        options.phases.lost_nodes = rng.chance(2, 3);
        options.phases.core_only = !options.phases.lost_nodes;
        options.limits.log_bytes = options.limits.log_bytes.min(16 << 10);
        options.workload.think = options.workload.think.min(60 * MS);
        options.workload.value_bytes = 300;
    }
    options.workload.transactions = pick(rng, &[0, 0, 10, 40]);
    options.phases.lost_nodes |= options.unfair && rng.chance(1, 6);
}

/// Recovering a disk costs as much as many turns. So a few seeds do it often, and most do it
/// rarely.
fn draw_recover_every(rng: &mut Rng) -> u32 {
    match rng.up_to(255) {
        0 => 4,
        1..=7 => 16,
        8..=31 => 64,
        _ => pick(rng, &[256, 1_024, 4_096]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_fault_is_absent_in_about_half_of_the_seeds() {
        let worlds: Vec<_> = (0..400).map(draw).collect();
        for fault in Fault::ALL {
            // This one belongs to one kind of cluster.
            let fit = worlds.iter().filter(|world| match fault {
                Fault::LateMessages => world.workload.eventual.is_some(),
                _ => true,
            });
            let there = 400 * fit.clone().filter(|world| world.may(fault)).count() / fit.count();
            assert!((130..270).contains(&there), "{}: in {there} of 400", fault.name());
        }
    }

    #[test]
    fn clocks_drift_beyond_the_allowance_only_where_reads_do_not_depend_on_them() {
        for world in (0..400).map(draw) {
            let apart = 2 * world.clocks.fault_ppm.max(world.clocks.ppm);
            assert!(world.reads == Reads::Quorum || apart <= world.timing.drift_ppm);
            assert!(
                world.factor <= world.nodes && world.timing.lease <= world.timing.election_timeout
            );
        }
    }
}
