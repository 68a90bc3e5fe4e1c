//! `GET /metrics`: metrics for Prometheus, in its text format 0.0.4.

use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{FromRequestParts, Query, State};
use axum::http::header;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use driftless_core::budget::{Holder, Report};
use driftless_core::command;
use driftless_core::engine::{EventualFacts, EventualState, Kind};
use driftless_core::headroom::Resource;
use driftless_core::latency::Histogram;
use driftless_core::{Liveness, NodeId, Role, Span};
use ring::digest::{SHA256, digest};

use super::Authenticated;
use super::problem::Problem;
use crate::protocols::context::Context;
use crate::status::overview::{FeedFacts, IndexFacts};
use crate::status::{self, EngineFacts, KeyCounts, ReplicaFacts};
use crate::system::{clock, usage};

const TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// A text as the value of a label. Prometheus rejects the whole page for one that is malformed.
fn escaped(text: &str) -> String {
    text.replace('\\', r"\\").replace('"', r#"\""#).replace('\n', r"\n")
}

/// The page of metrics.
struct Page(String);

impl Page {
    fn family(&mut self, name: &str, kind: &str, help: &str) {
        let _ = writeln!(self.0, "# HELP driftless_{name} {help}\n# TYPE driftless_{name} {kind}");
    }

    fn sample(&mut self, name: &str, labels: &[(&str, &dyn Display)], value: impl Display) {
        let _ = write!(self.0, "driftless_{name}");
        for (at, (label, text)) in labels.iter().enumerate() {
            let before = if at == 0 { '{' } else { ',' };
            let _ = write!(self.0, "{before}{label}=\"{}\"", escaped(&text.to_string()));
        }
        let after = if labels.is_empty() { "" } else { "}" };
        let _ = writeln!(self.0, "{after} {value}");
    }

    /// Adds a histogram in seconds. `labels` distinguish the histograms of one family.
    fn histogram(&mut self, name: &str, labels: &[(&str, &dyn Display)], histogram: &Histogram) {
        let mut below = 0;
        for (bound, count) in histogram.counts() {
            below += count;
            let bound = bound.map_or_else(|| "+Inf".to_owned(), |bound| seconds(bound).to_string());
            let labels: Vec<_> =
                labels.iter().copied().chain([("le", &bound as &dyn Display)]).collect();
            self.sample(&format!("{name}_bucket"), &labels, below);
        }
        self.sample(&format!("{name}_sum"), labels, seconds(histogram.sum()));
        self.sample(&format!("{name}_count"), labels, histogram.count());
    }

    fn single(&mut self, name: &str, kind: &str, help: &str, value: impl Display) {
        self.family(name, kind, help);
        self.sample(name, &[], value);
    }
}

/// The query of `GET /metrics`.
#[derive(Debug, serde::Deserialize)]
pub(super) struct MetricsQuery {
    /// Whether to add the metrics of single partitions. The default is true.
    partitions: Option<bool>,
}

pub(super) async fn metrics(
    State(context): State<Arc<Context>>,
    _: MetricsAccess,
    Query(query): Query<MetricsQuery>,
) -> Response {
    context.local_clients.refresh_status().await;
    let engines = context.status.engines();
    let mut page = Page(String::new());
    command_metrics(&mut page, &engines);
    client_limit_metrics(&mut page, &context);
    latency_metrics(&mut page, &engines);
    key_metrics(&mut page, &engines);
    index_metrics(&mut page, &context);
    headroom_metrics(&mut page, &engines);
    holder_metrics(&mut page, &super::headroom::memory(&context, &engines));
    replica_metrics(&mut page, &engines);
    catch_up_metrics(&mut page, &context);
    eventual_metrics(&mut page, &engines);
    if query.partitions.unwrap_or(true) {
        partition_metrics(&mut page, &context, &engines);
    }
    node_metrics(&mut page, &context, &engines);
    let help =
        "Partitions of the cluster with fewer replicas on running nodes than they should have.";
    let lacking = context.status.replication().under_replicated.len();
    page.single("partitions_under_replicated", "gauge", help, lacking);
    transaction_metrics(&mut page, &context);
    backup_metrics(&mut page, &context);
    drift_metrics(&mut page, &context);
    history_metrics(&mut page, context.runtime_settings.retention().ledger.history_from_ms());
    process_metrics(&mut page, &context);
    ([(header::CONTENT_TYPE, TEXT)], page.0).into_response()
}

fn transaction_metrics(page: &mut Page, Context { status, .. }: &Context) {
    let help = "Transactions across partitions that this node has coordinated.";
    page.single(
        "cross_partition_transactions_total",
        "counter",
        help,
        status.across(|it| it.transactions),
    );
    let help = "Batches of such transactions.";
    page.single("cross_partition_batches_total", "counter", help, status.across(|it| it.batches));
    let help = "Batches that were aborted and run again.";
    page.single("cross_partition_restarts_total", "counter", help, status.across(|it| it.restarts));
    let help = "Commands that have waited at this node for the locks of a batch.";
    page.single(
        "cross_partition_lock_waits_total",
        "counter",
        help,
        status.across(|it| it.lock_waits),
    );
}

/// The families have samples only at a node with a folder for backups.
fn backup_metrics(page: &mut Page, context: &Context) {
    let facts = context.status.backups.facts();
    let age = facts.as_ref().and_then(|it| it.age_seconds);
    let failed = facts.as_ref().map(|it| u64::from(it.error.is_some()));
    for (name, help, value) in [
        ("backup_age_seconds", "Age of the newest backup in the folder of this node.", age),
        ("backup_failed", "1 if the last backup of this node has failed.", failed),
    ] {
        page.family(name, "gauge", help);
        value.inspect(|value| page.sample(name, &[], value));
    }
}

fn drift_metrics(page: &mut Page, Context { status, .. }: &Context) {
    let help = "1 if the cluster had scheduled backups, and no node writes them now.";
    page.single("backups_ended", "gauge", help, u8::from(status.backups_have_ended()));
    let help = "1 if a setting differed between nodes in the last comparison of this node.";
    page.family("settings_differ", "gauge", help);
    let differing = status.drift.differing();
    for setting in super::drift::compared() {
        let differs = u8::from(differing.contains(&setting));
        page.sample("settings_differ", &[("setting", &setting)], differs);
    }
}

fn history_metrics(page: &mut Page, history_from_ms: Option<u64>) {
    let help = "How far back the files of this node can rebuild its consensus partitions.";
    page.family("history_seconds", "gauge", help);
    if let Some(from) = history_from_ms {
        page.sample("history_seconds", &[], clock::wall().0.saturating_sub(from) / 1_000);
    }
}

/// The permission to read metrics: the token in the settings, or a login. The token needs no
/// leader, so it works while the cluster is in trouble.
pub(super) struct MetricsAccess;

impl FromRequestParts<Arc<Context>> for MetricsAccess {
    type Rejection = Problem;

    async fn from_request_parts(
        parts: &mut Parts,
        context: &Arc<Context>,
    ) -> Result<Self, Problem> {
        let shown = parts.headers.get(header::AUTHORIZATION).and_then(|shown| {
            shown.as_bytes().strip_prefix(b"Bearer ").map(|token| digest(&SHA256, token))
        });
        let own = context.settings.own.metrics_token.iter();
        let mut tokens = own.chain(context.runtime_settings.accepted_metrics_token.get());
        // Comparing digests instead of tokens reveals nothing through its duration.
        if let Some(shown) = shown
            && tokens.any(|token| shown.as_ref() == digest(&SHA256, token.as_bytes()).as_ref())
        {
            return Ok(Self);
        }
        Authenticated::from_request_parts(parts, context).await.map(|_| Self)
    }
}

fn seconds(span: Span) -> f64 {
    Duration::from_nanos(span.0).as_secs_f64()
}

/// The duration of commands and syncs.
fn latency_metrics(page: &mut Page, engines: &[EngineFacts]) {
    let help = "Time from taking a command of a client to answering it, by kind of command.";
    page.family("command_seconds", "histogram", help);
    for kind in Kind::ALL {
        let name = format!("{kind:?}").to_ascii_lowercase();
        let taken = status::times(engines, |engine| &engine.latency[kind as usize]);
        page.histogram("command_seconds", &[("kind", &name)], &taken);
    }
    page.family("fsync_seconds", "histogram", "Time that syncs of the log and of snapshots took.");
    page.histogram("fsync_seconds", &[], &status::times(engines, |engine| &engine.syncs));
}

fn command_metrics(page: &mut Page, engines: &[EngineFacts]) {
    let sum = |count: fn(&EngineFacts) -> u64| engines.iter().map(count).sum::<u64>();
    page.family("commands_total", "counter", "Commands taken from clients, by name.");
    for spec in command::every() {
        let calls = status::calls(engines, spec.id);
        if calls > 0 {
            page.sample("commands_total", &[("command", &spec.name)], calls);
        }
    }
    let hits = sum(|engine| engine.counts.hits);
    page.single("keyspace_hits_total", "counter", "Reads that found their key.", hits);
    let misses = sum(|engine| engine.counts.misses);
    page.single("keyspace_misses_total", "counter", "Reads that did not find their key.", misses);
    let forwarded = sum(|engine| engine.counts.forwarded);
    let help = "Commands that were forwarded to other nodes.";
    page.single("commands_forwarded_total", "counter", help, forwarded);
    let moved = sum(|engine| engine.counts.moved);
    let help = "Commands of clients in cluster mode that were answered with MOVED.";
    page.single("commands_moved_total", "counter", help, moved);
    let stale = sum(|engine| engine.counts.stale_reads);
    let help = "Reads of READONLY clients that a follower answered.";
    page.single("stale_reads_total", "counter", help, stale);
    let mut errors: BTreeMap<&str, u64> = BTreeMap::new();
    for (code, count) in engines.iter().flat_map(|engine| &engine.errors) {
        *errors.entry(code).or_default() += count;
    }
    page.family("errors_total", "counter", "Errors in answers to clients, by their first word.");
    for (code, count) in errors {
        page.sample("errors_total", &[("code", &code)], count);
    }
    let clients: usize = engines.iter().map(|engine| engine.clients).sum();
    page.single("clients", "gauge", "Clients connected.", clients);
    let refused = sum(|engine| engine.refused_clients);
    let help = "Clients refused because of the limit.";
    page.single("clients_refused_total", "counter", help, refused);
}

fn client_limit_metrics(page: &mut Page, Context { runtime_settings, .. }: &Context) {
    page.single(
        "clients_limit",
        "gauge",
        "The setting max-clients.",
        runtime_settings.max_clients(),
    );
    let help = "1 while new clients are refused or wait, because too many are connected.";
    let is_reached = runtime_settings.reached_limit().is_some();
    page.single("clients_limit_reached", "gauge", help, u8::from(is_reached));
}

fn key_metrics(page: &mut Page, engines: &[EngineFacts]) {
    let help = "Keys in the replicas on this node, by role. The first live node of an eventual \
                partition counts as its leader.";
    page.family("keys", "gauge", help);
    page.family_of_roles("keys", engines, |keys, _| keys.all);
    page.family(
        "keys_expiring",
        "gauge",
        "Keys with a deadline in the replicas on this node, by role.",
    );
    page.family_of_roles("keys_expiring", engines, |keys, _| keys.expiring);
    page.family(
        "store_bytes",
        "gauge",
        "Bytes of keys, values and tables in the replicas on this node, by role.",
    );
    page.family_of_roles("store_bytes", engines, |_, memory| memory);
    let expired: u64 = engines.iter().map(|engine| engine.counts.expired).sum();
    page.single("expired_keys_total", "counter", "Keys that have expired.", expired);
    let evicted: u64 = engines.iter().map(|engine| engine.counts.evicted).sum();
    page.single("evicted_keys_total", "counter", "Keys that were evicted.", evicted);
}

/// A metric of each search index: its name, help and value.
type IndexRow = (&'static str, &'static str, fn(&IndexFacts) -> u64);

const INDEX_ROWS: [IndexRow; 5] = [
    ("index_documents", "Keys in the index, in the partitions led here.", |it| it.documents),
    ("index_failures", "Keys that do not fit the index, in the partitions led here.", |it| {
        it.failures
    }),
    ("index_memory_bytes", "Memory of the index in the replicas on this node.", |it| {
        it.memory_bytes
    }),
    ("index_built_percent", "Progress of the index in the slowest replica on this node.", |it| {
        it.percent.into()
    }),
    ("index_out_of_memory", "1 while the index does not fit into the memory of this node.", |it| {
        status::indexes::lacks_memory(it).into()
    }),
];

fn index_metrics(page: &mut Page, Context { status, .. }: &Context) {
    let indexes = status.indexes.facts();
    for (name, help, value) in INDEX_ROWS {
        page.family(name, "gauge", help);
        for index in &indexes {
            page.sample(name, &[("index", &index.name)], value(index));
        }
    }
    let help = "Memory of all search indexes and ordered key names on this node.";
    page.single("indexes_memory_bytes", "gauge", help, status.indexes.memory());
}

/// The limits of memory and disk.
fn holder_metrics(page: &mut Page, report: &Report) {
    page.family("memory_held_bytes", "gauge", "Bytes of memory in use, by holder.");
    for holder in Holder::all() {
        page.sample("memory_held_bytes", &[("holder", &holder.name())], report.held.by(holder));
    }
    page.family("memory_share_bytes", "gauge", "The share of the memory budget, by holder.");
    for holder in Holder::all() {
        page.sample(
            "memory_share_bytes",
            &[("holder", &holder.name())],
            report.budget.share(holder),
        );
    }
    let help = "Clients that were closed to free their memory.";
    page.single("evicted_clients_total", "counter", help, report.evicted_clients);
}

fn headroom_metrics(page: &mut Page, engines: &[EngineFacts]) {
    let Some((headroom, full)) = super::headroom::own(engines) else { return };
    let help = "Bytes of memory that count towards the limit.";
    page.single("memory_used_bytes", "gauge", help, headroom.used.memory);
    let help = "The limit of memory: maxmemory, or else the derived one.";
    page.single("memory_limit_bytes", "gauge", help, headroom.memory);
    let help = "Bytes of keys that count towards the limit of the disk.";
    page.single("data_bytes", "gauge", help, headroom.used.data);
    let help = "Bytes of keys at which the disk counts as full.";
    page.single("data_limit_bytes", "gauge", help, headroom.data_limit());
    page.family("full", "gauge", "1 while this node refuses growing writes, by resource.");
    for resource in [Resource::Memory, Resource::Disk] {
        page.sample("full", &[("resource", &resource)], u8::from(full == Some(resource)));
    }
}

impl Page {
    fn family_of_roles(
        &mut self,
        name: &str,
        engines: &[EngineFacts],
        number: fn(KeyCounts, u64) -> u64,
    ) {
        for (role, leads) in [("leader", true), ("follower", false)] {
            let own = status::replicas(engines)
                .filter(|(_, replica)| (replica.role == Role::Leader) == leads);
            let own = own.map(|(_, replica)| number(replica.key_counts(), replica.memory));
            let eventual = status::eventual_replicas(engines).filter(|it| it.is_first == leads);
            let total: u64 = own.chain(eventual.map(|it| number(it.keys, it.memory))).sum();
            self.sample(name, &[("role", &role)], total);
        }
    }
}

/// A metric of single partitions: its name, type, help and value.
type Row = (&'static str, &'static str, &'static str, fn(&ReplicaFacts) -> u64);

/// The sums over all replicas on this node.
fn replica_metrics(page: &mut Page, engines: &[EngineFacts]) {
    let held = status::replicas(engines).count();
    page.single("partitions_held", "gauge", "Partitions with a replica on this node.", held);
    let led = status::led(engines).count();
    page.single("partitions_led", "gauge", "Partitions that this node leads.", led);
    let sum = |number: fn(&ReplicaFacts) -> u64| -> u64 {
        status::replicas(engines).map(|(_, replica)| number(&replica)).sum()
    };
    let help = "Replicas on this node that lost data to damage and are not repaired yet.";
    page.single("partitions_damaged", "gauge", help, sum(|replica| u64::from(replica.damaged)));
    let help = "Partitions with a replica on this node and no known leader.";
    let partitions = engines.iter().flat_map(|engine| &engine.partitions);
    let leaderless = partitions.filter(|it| it.replica.is_some() && it.leader.is_none()).count();
    page.single("partitions_without_leader", "gauge", help, leaderless);
    let help = "Sum of the terms of the replicas that this node has held since its start. Each \
                election adds at least one.";
    let progress = || engines.iter().map(|engine| engine.progress);
    page.single("terms_total", "counter", help, progress().map(|it| it.terms).sum::<u64>());
    let help = "Entries committed in the replicas that this node has held since its start.";
    page.single("committed_total", "counter", help, progress().map(|it| it.committed).sum::<u64>());
    let help = "Entries that a follower lacks in the partitions that this node leads.";
    page.family("follower_lag_entries", "gauge", help);
    let mut behind: BTreeMap<NodeId, u64> = BTreeMap::new();
    for (node, entries) in engines.iter().flat_map(|engine| &engine.behind) {
        *behind.entry(*node).or_default() += entries;
    }
    for (node, entries) in behind {
        page.sample("follower_lag_entries", &[("follower", &node.0)], entries);
    }
}

/// A metric of followers that are behind: its name, help and value.
type FeedRow = (&'static str, &'static str, fn(&FeedFacts) -> Option<u64>);

const FEED_ROWS: [FeedRow; 3] = [
    ("follower_left_bytes", "Bytes that a follower lacks of the partitions led here.", |it| {
        Some(it.left_bytes)
    }),
    ("follower_left_seconds", "Time that a follower needs to catch up, while it gains.", |it| {
        it.seconds_left
    }),
    ("follower_lacks_disk_bytes", "Disk that this node lacks to feed a follower.", |it| {
        Some(it.lacks_disk_bytes)
    }),
];

fn catch_up_metrics(page: &mut Page, context: &Context) {
    let own = context.status.catch_up.facts();
    let feeds = context.status.catch_up.feeds();
    let help = "1 while this node counts for all its majorities, so that another one may stop.";
    page.single("caught_up", "gauge", help, u8::from(own.caught_up));
    let help = "1 while the disk of this node does not answer.";
    page.single("disk_stalled", "gauge", help, u8::from(own.disk_stalled));
    page.family("replicas_behind", "gauge", "Replicas on this node that do not count, by state.");
    for (state, count) in
        [("refilling", own.refilling), ("lagging", own.lagging), ("leaderless", own.leaderless)]
    {
        page.sample("replicas_behind", &[("state", &state)], count);
    }
    for (name, help, value) in FEED_ROWS {
        page.family(name, "gauge", help);
        for (node, feed) in &feeds {
            value(feed).inspect(|value| page.sample(name, &[("follower", &node.0)], value));
        }
    }
}

/// The counters of eventual replicas: the name in INFO, and the help.
const EVENTUAL_COUNTERS: [(&str, &str); 10] = [
    ("rounds", "Rounds of anti-entropy: summaries that other eventual replicas have sent."),
    ("comparisons", "Rounds of anti-entropy that compared ranges of keys."),
    ("mismatches", "Comparisons that have repaired a difference and logged it."),
    ("records_added", "Records that comparisons have added."),
    ("records_removed", "Records that comparisons have removed."),
    ("compared_bytes", "Bytes that the comparisons of this node have sent and received."),
    (
        "stand_ins",
        "Times that this node took writes of a partition whose replicas it did not reach.",
    ),
    ("handovers", "Eventual replicas that have handed their records over."),
    ("tombstones_swept", "Tombstones that this node has swept."),
    ("early_sweeps", "Sweeps that a limit of memory did not let wait for all replicas."),
];

/// The sums over all eventual replicas on this node.
fn eventual_metrics(page: &mut Page, engines: &[EngineFacts]) {
    let replicas = || status::eventual_replicas(engines).map(|replica| replica.facts);
    page.family("eventual_replicas", "gauge", "Eventual replicas on this node, by state.");
    for state in EventualState::ALL {
        let count = replicas().filter(|replica| replica.state == state).count();
        page.sample("eventual_replicas", &[("state", &state.name())], count);
    }
    let sum = |number: fn(EventualFacts) -> u64| replicas().map(number).sum::<u64>();
    let help = "Records in the eventual replicas on this node, tombstones included.";
    page.single("eventual_records", "gauge", help, sum(|replica| replica.records));
    let help = "Tombstones in the eventual replicas on this node.";
    page.single("eventual_tombstones", "gauge", help, sum(|replica| replica.tombstones));
    let help = "Eventual partitions of which this node hears no replica, and holds none.";
    let partitions = engines.iter().flat_map(|engine| &engine.eventual);
    let unreachable = partitions.filter(|partition| partition.first.is_none()).count();
    page.single("eventual_partitions_unreachable", "gauge", help, unreachable);
    let counts = status::eventual_counts(engines);
    for ((name, count), (described, help)) in counts.into_iter().zip(EVENTUAL_COUNTERS) {
        assert_eq!(name, described, "each counter has its own help");
        page.single(&format!("eventual_{name}_total"), "counter", help, count);
    }
}

/// The metrics of each replica on this node.
fn partition_metrics(page: &mut Page, context: &Context, engines: &[EngineFacts]) {
    let help = "Reads and writes that this node has taken as the leader of the partition.";
    page.family("partition_commands_total", "counter", help);
    for (partition, count) in context.status.commands_by_partition() {
        page.sample("partition_commands_total", &[("partition", &partition.0)], count);
    }
    let rows: [Row; 5] = [
        ("partition_leader", "gauge", "1 where this node leads the partition.", |replica| {
            u64::from(replica.role == Role::Leader)
        }),
        ("partition_term", "gauge", "Term of the partition.", |replica| replica.term),
        (
            "partition_committed_total",
            "counter",
            "Entries committed since the partition began.",
            |replica| replica.commit,
        ),
        (
            "partition_lag_entries",
            "gauge",
            "Entries in the log that are not applied yet.",
            ReplicaFacts::lag,
        ),
        ("partition_damaged", "gauge", "1 where the replica has lost data.", |replica| {
            u64::from(replica.damaged)
        }),
    ];
    for (name, kind, help, number) in rows {
        page.family(name, kind, help);
        for (partition, replica) in status::replicas(engines) {
            page.sample(name, &[("partition", &partition.0)], number(&replica));
        }
    }
}

fn node_metrics(page: &mut Page, context: &Context, engines: &[EngineFacts]) {
    page.family("build_info", "gauge", "1; the version is its label.");
    page.sample("build_info", &[("version", &driftless_core::VERSION)], 1);
    let sum = |count: fn(&EngineFacts) -> u64| engines.iter().map(count).sum::<u64>();
    page.single(
        "log_bytes",
        "gauge",
        "Bytes of write-ahead log on disk.",
        sum(|engine| engine.log_bytes),
    );
    let help = "Messages from engines of other nodes.";
    page.single("messages_received_total", "counter", help, sum(|engine| engine.counts.messages));
    let help = "Bytes that engines have sent to other nodes, after compression.";
    page.single("link_sent_bytes_total", "counter", help, context.links.traffic.sent());
    let help = "Unix time at which the first certificate of tls-cert or tls-ca expires.";
    page.family("certificate_expiry_timestamp_seconds", "gauge", help);
    for (setting, at) in context.tls.expiries() {
        page.sample("certificate_expiry_timestamp_seconds", &[("setting", &setting)], at);
    }
    let help = "Messages of other nodes that could not be decoded.";
    page.single("messages_malformed_total", "counter", help, sum(|engine| engine.counts.malformed));
    let help = "Changes of the ring that came too late or twice.";
    page.single("ring_changes_void_total", "counter", help, sum(|it| it.counts.void_changes));
    let help = "Logins with a wrong name or password.";
    page.single("logins_failed_total", "counter", help, sum(|engine| engine.counts.logins_failed));
    let help = "Replicas that anti-entropy found to differ.";
    page.single("replicas_diverged_total", "counter", help, sum(|engine| engine.counts.diverged));
    page.family("members", "gauge", "Nodes of the cluster as gossip sees them, by state.");
    let members = context.status.members();
    let states = [
        ("alive", Liveness::Alive),
        ("suspect", Liveness::Suspect),
        ("dead", Liveness::Dead),
        ("left", Liveness::Left),
    ];
    for (name, state) in states {
        let count = members.values().filter(|member| member.liveness == state).count();
        page.sample("members", &[("state", &name)], count);
    }
}

/// Memory, processor time, files and disk of the process. The names are those of Prometheus's own
/// client libraries.
fn process_metrics(page: &mut Page, context: &Context) {
    if let Some(volume) = usage::volume(&context.settings.own.data_dir) {
        let help = "Bytes that are free on the disk of the data directory.";
        page.single("disk_free_bytes", "gauge", help, volume.free);
        let help = "Bytes of the disk of the data directory.";
        page.single("disk_size_bytes", "gauge", help, volume.size);
    }
    let disk = context.runtime_settings.retention().disk_use();
    let help = "Bytes of all logs and snapshots on disk, the retained ones included.";
    page.single("disk_used_bytes", "gauge", help, disk.total);
    let help = "Bytes of the files that are retained only for restores.";
    page.single("disk_retained_bytes", "gauge", help, disk.retained);
    let help = "Lines of the log that were lost, because it could not be written.";
    page.single("log_lines_lost_total", "counter", help, crate::log::lost_lines());
    let help = "Connections that were refused, because too many files were open.";
    page.single("connections_refused_total", "counter", help, crate::net::refused_connections());
    let mut standard = |name: &str, kind: &str, help: &str, value: &dyn Display| {
        let _ = writeln!(page.0, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}");
    };
    if let Some(process) = usage::usage() {
        let help = "Memory that the process holds, in bytes.";
        standard("process_resident_memory_bytes", "gauge", help, &process.resident);
        let help = "Processor time that the process took, in seconds.";
        let spent = Span(process.user.0 + process.system.0);
        standard("process_cpu_seconds_total", "counter", help, &seconds(spent));
    }
    if let Some(files) = usage::open_files() {
        standard("process_open_fds", "gauge", "Open files and connections.", &files.open);
        standard("process_max_fds", "gauge", "Limit on open files and connections.", &files.max);
    }
}
