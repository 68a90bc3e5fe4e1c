//! INFO: facts and statistics, in sections.

use alloc::string::String;
use core::fmt::{self, Write as _};

use crate::budget::{Holder, Report};
use crate::command::connection::facts::ReplicaFacts;
use crate::command::connection::{Caller, Facts, Saves, VERSION, about, absent, eventual, role};
use crate::command::run::Run;
use crate::command::spec::category::DANGEROUS;
use crate::command::spec::flag::{LOADING, STALE};
use crate::command::spec::{Argument, Spec};
use crate::command::table;
use crate::config;
use crate::headroom::Resource;
use crate::latency::{Histogram, Times};
use crate::resp::{Args, Reply};

/// Writes the fields of one section.
type Write = fn(&Facts<'_>, &mut String) -> fmt::Result;

/// The sections in order: name, title, whether INFO shows it by default, and its fields.
const SECTIONS: &[(&str, &str, bool, Write)] = &[
    ("server", "Server", true, server),
    ("clients", "Clients", true, clients),
    ("memory", "Memory", true, memory),
    ("persistence", "Persistence", true, persistence),
    ("stats", "Stats", true, stats),
    ("replication", "Replication", true, replication),
    ("cpu", "CPU", true, cpu),
    ("modules", "Modules", true, about::modules),
    ("commandstats", "Commandstats", false, commands),
    ("errorstats", "Errorstats", true, errors),
    ("latencystats", "Latencystats", false, latencies),
    ("cluster", "Cluster", true, cluster),
    ("eventual", "Eventual", true, eventual::section),
    ("keyspace", "Keyspace", true, keyspace),
];

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    Spec::new("info", -1, Run::Reply(info), LOADING | STALE)
        .categories(DANGEROUS)
        .tips(&["nondeterministic_output", "request_policy:all_shards", "response_policy:special"])
        .docs("server", "1.0.0", "Returns facts and statistics about the server.", "O(1)")
        .arguments(&[Argument::string("section").optional().multiple()]),
    Spec::new("memory|doctor", 2, Run::Reply(memory_doctor), 0)
        .tips(&["nondeterministic_output"])
        .docs("server", "4.0.0", "Returns a sentence on the use of memory.", "O(1)"),
    Spec::new("memory|purge", 2, Run::Reply(|_, _, reply| reply.ok()), 0).docs(
        "server",
        "4.0.0",
        "Does nothing: the allocator returns unused memory by itself.",
        "O(1)",
    ),
    Spec::new("memory|stats", 2, Run::Reply(memory_stats), 0)
        .tips(&["nondeterministic_output"])
        .docs("server", "4.0.0", "Returns statistics about memory.", "O(1)"),
];

/// MEMORY DOCTOR.
fn memory_doctor(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let used = Human(caller.facts.memory);
    reply.verbatim(&alloc::format!("The data takes {used}. INFO memory shows its limit.\n"));
}

/// MEMORY STATS.
fn memory_stats(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let facts = caller.facts;
    let keys: u64 = facts.keyspaces.iter().map(|keyspace| keyspace.keys).sum();
    let rows = [
        ("total.allocated", facts.memory),
        ("keys.count", keys),
        ("keys.bytes-per-key", facts.memory / keys.max(1)),
        ("dataset.bytes", facts.memory),
    ];
    reply.map(rows.len() + caller.facts.memory_report.map_or(0, |_| Holder::all().count()));
    for (name, value) in rows {
        reply.bulk(name.as_bytes());
        reply.count(value);
    }
    let Some(report) = caller.facts.memory_report else { return };
    for holder in Holder::all() {
        reply.bulk(alloc::format!("held.{}", holder.name()).as_bytes());
        reply.count(report.held.by(holder) as u64);
    }
}

/// INFO [section ...].
fn info(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    if reply.is_nowhere() {
        return;
    }
    let mut text = String::new();
    for &(name, title, unasked, write) in SECTIONS {
        if shows(args, name, unasked) {
            if !text.is_empty() {
                text.push_str("\r\n");
            }
            let mut written = write!(text, "# {title}\r\n");
            if name == "replication" {
                written = written.and_then(|()| role::put_fields(caller, &mut text));
            }
            written = written.and_then(|()| write(caller.facts, &mut text));
            written = written.and_then(|()| budget(name, caller.facts.memory_report, &mut text));
            if name == "memory" {
                let runs = u8::from(caller.facts.is_defragmenting);
                written = written.and_then(|()| write!(text, "active_defrag_running:{runs}\r\n"));
            }
            written.expect("writing to memory does not fail");
            absent::put(name, &mut text);
        }
    }
    if caller.is_at_sentinel_port() {
        text = text.replacen("redis_mode:standalone", "redis_mode:sentinel", 1);
    }
    reply.verbatim(&text);
}

/// Whether INFO with these arguments shows the numbers of keys.
pub(crate) fn shows_keyspace(args: &Args<'_>) -> bool {
    shows(args, "keyspace", true)
}

/// Whether INFO shows a section, which it may do `unasked`.
fn shows(args: &Args<'_>, name: &str, unasked: bool) -> bool {
    let asked = |word: &str| {
        args.iter().skip(1).any(|section| section.eq_ignore_ascii_case(word.as_bytes()))
    };
    let usual = args.len() == 1 || asked("default");
    let all = asked("all") || asked("everything");
    all || (usual && unasked) || asked(name)
}

/// Writes `name:value` lines.
macro_rules! fields {
    ($out:expr, $($name:literal: $value:expr,)*) => {{
        $(write!($out, concat!($name, ":{}\r\n"), $value)?;)*
        Ok(())
    }};
}

fn server(facts: &Facts<'_>, out: &mut String) -> fmt::Result {
    let seconds = facts.uptime.as_millis() / 1_000;
    fields!(out,
        "redis_version": VERSION,
        "driftless_version": config::VERSION,
        "redis_mode": if facts.in_cluster_mode { "cluster" } else { "standalone" },
        "os": facts.system,
        "arch_bits": usize::BITS,
        "process_id": facts.process,
        "run_id": facts.run_id,
        "tcp_port": facts.port,
        "http_port": facts.http_port,
        "node_id": facts.node.0,
        "uptime_in_seconds": seconds,
        "uptime_in_days": seconds / 86_400,
        "multiplexing_api": if cfg!(target_os = "linux") { "epoll" } else { "kqueue" },
        "config_file": facts.settings.further("config").unwrap_or_default(),
    )
}

fn clients(facts: &Facts<'_>, out: &mut String) -> fmt::Result {
    fields!(out,
        "connected_clients": facts.clients,
        "maxclients": facts.max_clients,
        "blocked_clients": facts.blocked_clients,
        "pubsub_clients": facts.subscribed_clients,
        "tracking_clients": facts.client_counts.tracking.clients,
        "watching_clients": facts.client_counts.watching,
    )
}

fn memory(facts: &Facts<'_>, out: &mut String) -> fmt::Result {
    let peak = facts.memory_peak.max(facts.memory);
    fields!(out,
        "used_memory": facts.memory,
        "used_memory_human": Human(facts.memory),
        "used_memory_peak": peak,
        "used_memory_peak_human": Human(peak),
        "used_memory_dataset": facts.memory,
        "mem_clients_normal": facts.client_counts.buffered,
    )?;
    if let Some(process) = facts.measured.process {
        fields!(out,
            "used_memory_rss": process.resident,
            "used_memory_rss_human": Human(process.resident),
            "mem_fragmentation_ratio": Hundredths::ratio(process.resident, facts.memory),
            "total_system_memory": process.system_memory,
            "total_system_memory_human": Human(process.system_memory),
        )?;
    }
    let limit = facts
        .headroom
        .map_or_else(|| facts.settings.number("maxmemory"), |headroom| headroom.memory);
    fields!(out,
        "maxmemory": limit,
        "maxmemory_human": Human(limit),
        "maxmemory_policy": facts.settings.value("maxmemory-policy").unwrap_or_default(),
    )?;
    let Some(headroom) = facts.headroom else { return Ok(()) };
    fields!(out,
        "driftless_memory_counted": headroom.used.memory,
        "driftless_data_bytes": headroom.used.data,
        "driftless_data_limit": headroom.data_limit(),
        "driftless_full": facts.full.map_or("no", Resource::name),
    )
}

/// The fields of a section on the memory budget. They cover all engines.
fn budget(section: &str, report: Option<&Report>, out: &mut String) -> fmt::Result {
    match (section, report) {
        ("memory", Some(report)) => Holder::all().try_for_each(|holder| {
            let name = holder.name();
            let share = report.budget.share(holder);
            write!(out, "driftless_held_{name}:{}\r\n", report.held.by(holder))?;
            write!(out, "driftless_share_{name}:{share}\r\n")
        }),
        ("stats", _) => fields!(out, "evicted_clients": report.map_or(0, |it| it.evicted_clients),),
        _ => Ok(()),
    }
}

fn persistence(facts: &Facts<'_>, out: &mut String) -> fmt::Result {
    backups(facts.saves.unwrap_or(&Saves::default()), out)?;
    fields!(out,
        "loading": u8::from(facts.loading),
        "aof_enabled": u8::from(facts.settings.value("appendonly") != Some("no")),
        "aof_current_size": facts.log_bytes,
    )
}

fn backups(saves: &Saves, out: &mut String) -> fmt::Result {
    fields!(out,
        "rdb_bgsave_in_progress": u8::from(saves.is_in_progress()),
        "rdb_last_save_time": saves.last_s(),
        "rdb_last_bgsave_status": if saves.error.is_some() { "err" } else { "ok" },
        "rdb_last_bgsave_time_sec": saves.took_s.map_or(-1, u64::cast_signed),
        "rdb_saves": saves.written,
    )
}

fn stats(facts: &Facts<'_>, out: &mut String) -> fmt::Result {
    fields!(out,
        "total_connections_received": facts.connections,
        "total_commands_processed": facts.commands,
        "instantaneous_ops_per_sec": facts.commands_per_second,
        "total_net_input_bytes": facts.measured.input_bytes,
        "total_net_output_bytes": facts.measured.output_bytes,
        "rejected_connections": facts.measured.refused_clients,
        "expired_keys": facts.expired,
        "evicted_keys": facts.evicted,
        "keyspace_hits": facts.hits,
        "keyspace_misses": facts.misses,
        "pubsub_channels": facts.subscriptions[0],
        "pubsub_patterns": facts.subscriptions[1],
        "pubsubshard_channels": facts.subscriptions[2],
        "tracking_total_keys": facts.client_counts.tracking.keys,
        "tracking_total_prefixes": facts.client_counts.tracking.prefixes,
        "eventloop_duration_sum": facts.measured.busy.0 / 1_000,
        "acl_access_denied_auth": facts.logins_failed,
        "acl_access_denied_cmd": facts.refusals.count_of("command"),
        "acl_access_denied_key": facts.refusals.count_of("key"),
        "acl_access_denied_channel": facts.refusals.count_of("channel"),
        "total_error_replies": facts.errors.iter().map(|(_, count)| count).sum::<u64>(),
    )
}

fn replication(facts: &Facts<'_>, out: &mut String) -> fmt::Result {
    fields!(out,
        "connected_slaves": facts.replicas.iter().filter(|replica| replica.alive).count(),
    )?;
    for (at, replica) in facts.replicas.iter().filter(|replica| replica.alive).enumerate() {
        let ReplicaFacts { host, port, offset, .. } = replica;
        write!(out, "slave{at}:ip={host},port={port},state=online,offset={offset}\r\n")?;
    }
    fields!(out,
        "master_repl_offset": facts.log_offset,
        "driftless_max_staleness_ms": facts.max_staleness.as_millis(),
        "driftless_nodes": facts.nodes,
        "driftless_partitions": facts.partitions,
        "driftless_partitions_led": facts.partitions_led,
        "driftless_term": facts.term,
        "driftless_commit_lag": facts.commit_lag,
        "driftless_messages_received": facts.messages,
        "driftless_datagrams_received": facts.measured.datagrams,
        // The former names of the figures of partitions.
        "driftless_groups": facts.partitions,
        "driftless_groups_led": facts.partitions_led,
    )
}

fn cpu(facts: &Facts<'_>, out: &mut String) -> fmt::Result {
    let Some(process) = facts.measured.process else { return Ok(()) };
    fields!(out,
        "used_cpu_sys": Micros(process.system.0 / 1_000),
        "used_cpu_user": Micros(process.user.0 / 1_000),
        // A node starts no other process.
        "used_cpu_sys_children": Micros(0),
        "used_cpu_user_children": Micros(0),
    )
}

/// The number of calls of each command, and the time until the reply. For a write that includes
/// the time until a majority has it on disk.
fn commands(facts: &Facts<'_>, out: &mut String) -> fmt::Result {
    for spec in table::every() {
        let calls = facts.calls.get(spec.id.at()).copied().unwrap_or(0);
        let Times { spent, failed, rejected } =
            facts.times.get(spec.id.at()).copied().unwrap_or_default();
        if calls > 0 || rejected > 0 {
            let name = spec.name;
            let micros = spent.0 / 1_000;
            let each = Hundredths(micros * 100 / calls.max(1));
            write!(out, "cmdstat_{name}:calls={calls},usec={micros},usec_per_call={each},")?;
            write!(out, "rejected_calls={rejected},failed_calls={failed}\r\n")?;
        }
    }
    Ok(())
}

/// Percentiles cannot be added. So an engine with only a part writes the counts of its buckets.
fn latencies(facts: &Facts<'_>, out: &mut String) -> fmt::Result {
    for (spec, histogram) in table::every().zip(facts.histograms).filter(|(_, it)| it.count() > 0) {
        write!(out, "{PERCENTILES}{}:", spec.name)?;
        if facts.is_part {
            let mut counts = histogram.counts().enumerate();
            counts.try_for_each(|(bucket, (_, count))| write!(out, "{bucket}={count},"))?;
        } else {
            write!(out, "{}", Percentiles(histogram))?;
        }
        out.push_str("\r\n");
    }
    Ok(())
}

fn errors(facts: &Facts<'_>, out: &mut String) -> fmt::Result {
    facts
        .errors
        .iter()
        .try_for_each(|(code, count)| write!(out, "errorstat_{code}:count={count}\r\n"))
}

fn cluster(facts: &Facts<'_>, out: &mut String) -> fmt::Result {
    // A client whose commands are forwarded need not know of the cluster.
    fields!(out, "cluster_enabled": u8::from(facts.in_cluster_mode),)
}

fn keyspace(facts: &Facts<'_>, out: &mut String) -> fmt::Result {
    for (at, keyspace) in facts.keyspaces.iter().enumerate() {
        if keyspace.keys > 0 {
            let keys = keyspace.keys;
            let expiring = keyspace.expiring;
            write!(out, "db{at}:keys={keys},expires={expiring}\r\n")?;
        }
    }
    Ok(())
}

/// The start of a line with [`Percentiles`].
pub(super) const PERCENTILES: &str = "latency_percentiles_usec_";

/// The percentiles of some durations, in microseconds.
pub(super) struct Percentiles<'a>(pub(super) &'a Histogram);

impl fmt::Display for Percentiles<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [half, max, nearly_all] = [500, 990, 999].map(|share| self.0.quantile_micros(share));
        write!(formatter, "p50={half}.000,p99={max}.000,p99.9={nearly_all}.000")
    }
}

/// Hundredths, shown with a point.
pub(super) struct Hundredths(pub(super) u64);

impl Hundredths {
    /// One number divided by another. Division by 0 gives 0, which stands for unknown.
    pub(super) fn ratio(dividend: u64, divisor: u64) -> Self {
        Self(dividend.saturating_mul(100).checked_div(divisor).unwrap_or(0))
    }
}

impl fmt::Display for Hundredths {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{:02}", self.0 / 100, self.0 % 100)
    }
}

/// Microseconds, shown as seconds.
struct Micros(u64);

impl fmt::Display for Micros {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{:06}", self.0 / 1_000_000, self.0 % 1_000_000)
    }
}

/// Bytes, shown with a unit and two digits behind the point.
pub(super) struct Human(pub(super) u64);

impl fmt::Display for Human {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let units = [(40, 'T'), (30, 'G'), (20, 'M'), (10, 'K')];
        for (shift, unit) in units {
            if self.0 >> shift > 0 {
                let hundredths = (u128::from(self.0) * 100) >> shift;
                return write!(formatter, "{}{unit}", Hundredths(hundredths as u64));
            }
        }
        write!(formatter, "{}B", self.0)
    }
}
