//! One row for each setting. A row comes after those that change its default, or that it needs.

use std::sync::LazyLock;

use driftless_core::time::Span;

use super::Value;
use crate::fault::Fault;
use crate::hardware::network::MAX_NODES;
use crate::hardware::queue::{MS, SECOND};
use crate::options::{EventualWorkload, MAX_ENGINES, Options, Pressure};

/// The name of a setting, and how to read and change it.
#[derive(Clone, Copy)]
pub(super) struct Row {
    pub(super) name: &'static str,
    pub(super) is_of_workload: bool,
    /// Returns nothing if the options lack the part that has this setting.
    pub(super) get: fn(&Options) -> Option<String>,
    pub(super) set: fn(&mut Options, &str) -> Result<(), String>,
}

/// All rows.
pub(super) static TABLE: LazyLock<Vec<Row>> = LazyLock::new(|| {
    let of_workload = WORKLOAD.iter().map(|row| Row { is_of_workload: true, ..*row });
    let others = [CLUSTER, RING, LIMITS, TIMING, SURROUNDINGS, PHASES, FAULTS].concat();
    others.into_iter().chain(of_workload).collect()
});

/// A row for a field of the options. `as Time` marks a duration in nanoseconds, and `>= 1` a number
/// that cannot be 0. A field of an optional part names the setting that creates the part.
macro_rules! row {
    ($name:literal, $($field:ident).+ $(as $time:ident)? $(>= $min:literal)?) => {
        Row {
            name: $name,
            is_of_workload: false,
            get: |options| Some(row!(@show options.$($field).+ $(, $time)?)),
            set: |options, word| {
                options.$($field).+ = row!(@read $name, word $(, $time)? $(, $min)?);
                Ok(())
            },
        }
    };
    ($name:literal, $first:literal, $($part:ident).+ => $field:ident
        $(as $time:ident)? $(>= $min:literal)?) => {
        Row {
            name: $name,
            is_of_workload: false,
            get: |options| Some(row!(@show options.$($part).+.as_ref()?.$field $(, $time)?)),
            set: |options, word| {
                let missing = concat!("`", $first, "` must come before `", $name, "`");
                options.$($part).+.as_mut().ok_or(missing)?.$field =
                    row!(@read $name, word $(, $time)? $(, $min)?);
                Ok(())
            },
        }
    };
    (@show $value:expr) => { $value.show() };
    (@show $value:expr, Time) => { Span($value).show() };
    (@read $name:literal, $word:ident) => { Value::read($word)? };
    (@read $name:literal, $word:ident, Time) => { Span::read($word)?.0 };
    (@read $name:literal, $word:ident, $min:literal) => {
        Some(Value::read($word)?)
            .filter(|number| *number >= $min)
            .ok_or(concat!("`", $name, "` is at least ", $min))?
    };
}

/// A row with code of its own.
const fn special(
    name: &'static str,
    get: fn(&Options) -> Option<String>,
    set: fn(&mut Options, &str) -> Result<(), String>,
) -> Row {
    Row { name, is_of_workload: false, get, set }
}

const CLUSTER: &[Row] = &[
    special("nodes", |it| Some(it.nodes.show()), set_nodes),
    row!("seed", seed),
    special(
        "factor",
        |it| Some(it.factor.show()),
        |it, word| count(word, usize::MAX).map(|factor| it.factor = factor),
    ),
    special(
        "partitions",
        |it| Some(it.partitions.show()),
        |it, word| count(word, u32::MAX as usize).map(|count| it.partitions = count as u32),
    ),
    special(
        "engines",
        |it| Some(it.engines.show()),
        |it, word| count(word, MAX_ENGINES).map(|count| it.engines = count as u8),
    ),
    row!("reads", reads),
    row!("fsync", fsync),
    row!("settings_differ", settings_differ),
    row!("sends_moving", sends_moving),
    row!("few_peers", few_peers),
    row!("older_node", older_node),
    row!("first_level", first_level),
    row!("echoes", echoes),
    row!("unfair", unfair),
    special("eviction", |it| Some(it.pressure?.policy.show()), set_eviction),
    row!("limits_last", "eviction", pressure => period as Time),
];

const RING: &[Row] = &[
    special("founders", |it| Some(it.founders().show()), set_founders),
    special("zones", |it| Some(it.elastic.zones.show()), set_zones),
    row!("eventual", eventual),
    row!("unequal", elastic.unequal),
    row!("ring_factor", elastic.factor),
    row!("least_factor", elastic.min_factor >= 1),
    row!("grace_s", elastic.grace_s),
    row!("only_joins", elastic.only_joins),
    row!("operator_gap", elastic.gap as Time),
    row!("calm", elastic.calm),
    row!("reshards", elastic.reshards),
];

const LIMITS: &[Row] = &[
    row!("append_bytes", limits.append_bytes),
    row!("in_flight_bytes", limits.in_flight_bytes),
    row!("uncommitted_bytes", limits.uncommitted_bytes),
    row!("log_bytes", limits.log_bytes),
    row!("segment_bytes", limits.segment_bytes),
    row!("wal_bytes", limits.wal_bytes),
    row!("volume_bytes", limits.volume_bytes),
    row!("entry_bytes", limits.entry_bytes),
    row!("chunk_bytes", limits.chunk_bytes),
    row!("snapshot_bytes", limits.snapshot_bytes),
    row!("client_pending", limits.client_pending),
    row!("client_reads", limits.client_reads),
    row!("client_bytes", limits.client_bytes),
    row!("outbox", limits.outbox),
    row!("outbox_bytes", limits.outbox_bytes),
    row!("forwarded_bytes", limits.forwarded_bytes),
    row!("peer_bytes", limits.peer_bytes),
    row!("waiting_reads", limits.waiting_reads),
    row!("waiting_bytes", limits.waiting_bytes),
    row!("command_bytes", limits.command_bytes),
    row!("result_bytes", limits.result_bytes),
    row!("expire_batch", limits.expire_batch),
    row!("packed_bytes", limits.packed_bytes),
    row!("page_bytes", limits.page_bytes),
    row!("freed_pages", limits.freed_pages),
    special("steps", |it| Some(it.limits.steps.show()), set_steps),
    row!("write_steps", limits.write_steps),
    row!("script_steps", limits.script_steps),
    row!("changes_bytes", limits.changes_bytes),
    row!("mesh_nodes", limits.mesh_nodes),
    row!("unsettled_bytes", limits.unsettled_bytes),
    row!("tombstones", limits.tombstones),
    row!("shares_entries", limits.shares_entries),
];

const TIMING: &[Row] = &[
    row!("heartbeat_every", timing.heartbeat_every),
    row!("election_timeout", timing.election_timeout),
    row!("election_spread", timing.election_spread),
    row!("lease", timing.lease),
    row!("drift_ppm", timing.drift_ppm),
    row!("resend_every", timing.resend_every),
    row!("slow_bytes", timing.slow_bytes),
    row!("patience", timing.request_timeout),
    row!("disk_stall", timing.disk_stall),
    row!("sync_every", timing.sync_every),
    row!("rebalance_after", timing.rebalance_after),
    row!("scrub_every", timing.scrub_every),
    row!("max_staleness", timing.max_staleness),
    special(
        "clock_error",
        |it| Some(Span::millis(it.timing.clock_error_ms).show()),
        |it, word| Span::read(word).map(|error| it.timing.clock_error_ms = error.as_millis()),
    ),
    row!("probe_every", gossip.probe_every),
    row!("probe_timeout", gossip.probe_timeout),
    row!("digest_every", gossip.digest_every),
    row!("join_every", gossip.join_every),
    row!("indirect", gossip.indirect),
    row!("suspicion_min", gossip.suspicion_min),
    row!("suspicion_max", gossip.suspicion_max),
    row!("confirmations", gossip.confirmations),
    row!("retransmit_factor", gossip.retransmit_factor),
    row!("health_max", gossip.health_max),
    row!("forget_after", gossip.forget_after),
    row!("members_max", gossip.members_max),
];

/// Links, disks, clocks and processors.
const SURROUNDINGS: &[Row] = &[
    row!("latency", network.latency as Time),
    row!("jitter", network.spread as Time),
    row!("quantum_bits", network.quantum_bits),
    row!("tail", network.tail),
    row!("tail_most", network.tail_max as Time),
    row!("loss", network.loss),
    row!("duplication", network.duplication),
    row!("reordering", network.reordering),
    row!("splitting", network.splitting),
    row!("corruption", network.corruption),
    row!("link_bytes", network.bytes >= 1),
    row!("slow_link_bytes", network.slow_bytes >= 1),
    row!("hold_bytes", network.hold_bytes),
    row!("disk_latency", disk.latency as Time),
    row!("disk_jitter", disk.spread as Time),
    row!("hiccups", disk.hiccups),
    row!("snapshot_sync", disk.snapshot_sync as Time),
    row!("disk_bytes", disk.bytes >= 1),
    row!("tearing", disk.tearing),
    row!("keeps_unsynced", disk.keeps_unsynced),
    row!("clock_offset_ms", clocks.offset_ms),
    row!("clock_ppm", clocks.ppm),
    row!("extreme_clocks", clocks.extreme),
    row!("fault_ppm", clocks.fault_ppm),
    row!("clock_step_ms", clocks.step_ms),
    row!("turn_cost", turn_cost as Time),
    row!("turn_bytes", turn_bytes >= 1),
    row!("work_takes", work_takes as Time),
    row!("recover_every", recover_every),
];

const PHASES: &[Row] = &[
    row!("warm_up", phases.warm_up as Time),
    row!("fault_time", phases.faults as Time),
    row!("settle", phases.settle as Time),
    row!("core_only", phases.core_only),
    row!("lost_nodes", phases.lost_nodes),
    row!("broken_links", phases.broken_links),
    row!("restarts", phases.restarts),
    row!("datagram_loss", phases.datagram_loss),
    row!("long_split", phases.long_split),
    row!("restores_disk", phases.restores_disk),
    row!("accepts_loss", phases.accepts_loss),
];

const FAULTS: &[Row] = &[
    special("faults", show_weights, set_weights),
    row!("fault_gap", faults.gap as Time),
    row!("longest_fault", faults.longest as Time),
    row!("trigger", faults.trigger),
    row!("relentless", faults.relentless),
    row!("outage", faults.outage as Time),
];

const WORKLOAD: &[Row] = &[
    row!("clients", workload.clients),
    row!("keys", workload.keys >= 1),
    row!("burst", workload.burst >= 1),
    row!("think", workload.think as Time),
    row!("read_share", workload.reads),
    row!("expiring", workload.expiring),
    row!("multi", workload.multi),
    row!("users", workload.users),
    row!("permanent_keys", workload.permanent_keys),
    row!("waits", workload.waits),
    row!("transactions", workload.transactions),
    row!("crossing", workload.crossing),
    row!("splits_multi_key", workload.splits_multi_key),
    row!("timers", workload.timers),
    row!("cluster_wide", workload.cluster_wide),
    row!("admins", workload.admins),
    row!("shortages", workload.shortages),
    row!("whole_driver", workload.whole_driver),
    row!("collections", workload.collections),
    row!("watchers", workload.watchers),
    row!("subscribers", workload.subscribers),
    row!("caches", workload.caches),
    row!("backups", workload.backups),
    row!("workers", workload.workers),
    row!("stream", workload.stream),
    row!("scripts", workload.scripts),
    row!("journals", workload.journals),
    row!("notices", workload.notices),
    row!("value_bytes", workload.value_bytes),
    row!("large_bytes", workload.large_bytes),
    row!("roaming", workload.roaming),
    row!("in_cluster_mode", workload.in_cluster_mode),
    row!("read_only", workload.read_only),
    row!("ack", workload.ack),
    row!("modelled", workload.modelled),
    row!("mixed_commands", workload.mixed_commands),
    row!("documents", workload.documents),
    row!("search", workload.search),
    row!("ordered_names", workload.ordered_names),
    row!("goes_on", workload.goes_on),
    row!("lost_answers", workload.lost_replies),
    row!("client_patience", workload.timeout as Time),
    special("eventual_clients", |it| Some(it.workload.eventual?.clients.show()), set_eventual),
    row!("eventual_think", "eventual_clients", workload.eventual => think as Time),
    row!("eventual_keys", "eventual_clients", workload.eventual => keys >= 1),
    row!("wrong_type", "eventual_clients", workload.eventual => wrong_type),
    row!("flushes", "eventual_clients", workload.eventual => flushes),
    row!("deadlines", "eventual_clients", workload.eventual => deadlines),
    row!("long_values", "eventual_clients", workload.eventual => long_values),
    row!("levels", "eventual_clients", workload.eventual => levels),
    row!("changes_kind", "eventual_clients", workload.eventual => changes_kind),
];

fn count(word: &str, max: usize) -> Result<usize, String> {
    match usize::read(word)? {
        0 => Err("it must be at least 1".into()),
        count if count > max => Err(format!("it must be at most {max}")),
        count => Ok(count),
    }
}

fn set_nodes(options: &mut Options, word: &str) -> Result<(), String> {
    let nodes = Some(usize::read(word)?).filter(|nodes| (1..=MAX_NODES).contains(nodes));
    options.nodes = nodes.ok_or(format!("a cluster has 1 to {MAX_NODES} nodes"))?;
    options.factor = options.nodes;
    options.elastic.joiners = 0;
    Ok(())
}

fn set_founders(options: &mut Options, word: &str) -> Result<(), String> {
    let joiners = options.nodes.checked_sub(usize::read(word)?.max(1));
    options.elastic.joiners = joiners.ok_or("a cluster has no more founders than nodes")?;
    Ok(())
}

fn set_zones(options: &mut Options, word: &str) -> Result<(), String> {
    options.elastic.zones = u64::read(word)?.clamp(1, 8) as u32;
    Ok(())
}

fn set_steps(options: &mut Options, word: &str) -> Result<(), String> {
    options.limits.steps = usize::read(word)?;
    options.limits.write_steps = options.limits.steps;
    Ok(())
}

fn set_eviction(options: &mut Options, word: &str) -> Result<(), String> {
    options.pressure = Some(Pressure { policy: Value::read(word)?, period: SECOND / 2 });
    Ok(())
}

fn set_eventual(options: &mut Options, word: &str) -> Result<(), String> {
    options.workload.eventual = Some(EventualWorkload {
        clients: Value::read(word)?,
        think: 200 * MS,
        keys: 1,
        wrong_type: 0,
        flushes: 0,
        deadlines: 0,
        long_values: 0,
        levels: 0,
        changes_kind: false,
    });
    Ok(())
}

/// The faults that may happen, with their weights: `crash:4,rot:1`.
#[expect(clippy::unnecessary_wraps, reason = "a row needs this signature")]
fn show_weights(options: &Options) -> Option<String> {
    let weight =
        |fault: Fault| format!("{}:{}", fault.name(), options.faults.weights[fault as usize]);
    let weights: Vec<_> =
        Fault::ALL.into_iter().filter(|it| options.may(*it)).map(weight).collect();
    Some(weights.join(","))
}

fn set_weights(options: &mut Options, word: &str) -> Result<(), String> {
    for part in word.split_terminator(',') {
        let (name, weight) = part.split_once(':').unwrap_or((part, "1"));
        let fault = Fault::ALL.into_iter().find(|fault| fault.name() == name);
        let fault = fault.ok_or_else(|| format!("unknown fault `{name}`"))?;
        options.faults.weights[fault as usize] = Value::read(weight)?;
    }
    Ok(())
}
