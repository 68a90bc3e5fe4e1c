//! `driftless status`: the state of a cluster, from any of its nodes.

use std::time::Duration;

use driftless::calendar;
use driftless::status::overview::{
    EventualNodeFacts, EventualOverview, FlushFacts, IndexFacts, NodeDetails, NodeOverview,
    Overview, Report,
};
use driftless_core::WallTime;

use crate::app::connect::contact::{Contact, ContactFlags, Reached};
use crate::app::connect::outage::Outage;
use crate::app::process::Failure;
use crate::app::process::output::{Output, json_without_controls, without_controls};
use crate::app::process::table::table;

/// Time limit for a reply. The node asks the other nodes meanwhile.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Fewer retained bytes are not worth a line.
const NOTABLE_BYTES: u64 = 1_000_000;

/// The node to ask.
#[derive(Debug, clap::Args)]
pub(crate) struct Status {
    /// Show this help
    #[arg(long, action = clap::ArgAction::Help)]
    help: Option<bool>,
    #[command(flatten)]
    contact: ContactFlags,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Prints the state of the cluster. Fails if there are problems, for scripts.
pub(crate) fn print(Status { contact, json, .. }: &Status) -> Result<(), Failure> {
    let server = contact.cluster.candidates()?.choose_for_probe()?;
    let contact = Contact { server, http_port: contact.http_port };
    let access = contact.server.access(TIMEOUT);
    let Reached { body, report, .. } = match contact.reach(access) {
        Ok(reached) => reached,
        Err(error) => return Err(show_outage(*error.downcast()?, *json)),
    };
    if *json {
        say!("{}", json_without_controls(&body));
    } else {
        show(&report, &Output::new());
    }
    match report.overview.problems.len() {
        0 => Ok(()),
        count => Err(count_problems(count).into()),
    }
}

fn count_problems(count: usize) -> String {
    format!("{count} problem{}", if count == 1 { "" } else { "s" })
}

/// Prints what takes the place of a report, and returns the error to end with.
fn show_outage(Outage { refusal, problems }: Outage, json: bool) -> Failure {
    if json {
        say!("{}", json_without_controls(&serde_json::json!({"problems": problems}).to_string()));
    } else {
        let output = Output::new();
        for problem in &problems {
            output.quote("31", problem);
        }
    }
    refusal.map_or_else(|| count_problems(problems.len()), |it| without_controls(&it)).into()
}

fn history_line(from_ms: u64) -> String {
    let span = Duration::from_millis(driftless::system::clock::wall().0.saturating_sub(from_ms));
    let span = indicatif::HumanDuration(span);
    let from = calendar::show(WallTime(from_ms));
    format!("history reaches back {span}, to {from}")
}

/// The part of the column `disk` that no node needs to run.
fn retained_line(details: &[NodeDetails]) -> Option<String> {
    let part = |it: &NodeDetails| {
        let bytes = it.disk_retained_bytes.filter(|bytes| *bytes >= NOTABLE_BYTES)?;
        Some(format!("{} at node {}", size(bytes), it.node))
    };
    let parts = details.iter().filter_map(part).collect::<Vec<_>>().join(", ");
    (!parts.is_empty()).then(|| format!("disk kept for restores, until space runs out: {parts}"))
}

fn flush_line(
    FlushFacts { at_ms, node, command, keyspace, user, address, undone_ms }: &FlushFacts,
) -> String {
    let at = calendar::show(WallTime(*at_ms));
    let of = if command == "FLUSHDB" { format!(" of keyspace {keyspace}") } else { String::new() };
    let undone = undone_ms.map(|it| calendar::show(WallTime(it)));
    let undone = undone.map_or_default(|it| format!("; undone at {it}"));
    format!("{command}{of} at {at}, from {user} at {address} through node {node}{undone}")
}

/// The last backup of a node that writes some.
fn backup_line(node: &NodeOverview) -> Option<String> {
    let backup = node.facts.as_ref()?.backup.as_ref()?;
    let now = if backup.in_progress { ", and is writing one" } else { "" };
    let Some((age, file)) = backup.age_seconds.zip(backup.last_file.as_ref()) else {
        return Some(format!("node {} has no backup yet{now}", node.node));
    };
    let age = indicatif::HumanDuration(Duration::from_secs(age));
    Some(format!("node {} wrote its last backup {age} ago ({file}){now}", node.node))
}

fn show(report: &Report, output: &Output) {
    let Report { overview, details, notes, history_from_ms, flushes, .. } = report;
    let Overview { replication_factor, partitions, nodes, problems, .. } = overview;
    let several = |count: u64, one: &str, more: &str| {
        format!("{count} {}", if count == 1 { one } else { more })
    };
    let count = several((nodes.len() + report.unheard_nodes.len()) as u64, "node", "nodes");
    let partitions = several(*partitions, "partition", "partitions");
    let copies = several(*replication_factor, "copy", "copies");
    say!("{count}, {partitions}, {copies} of each key\n");
    let details_of = |node| details.iter().find(|it| it.node == node);
    let rows: Vec<_> = nodes.iter().map(|it| row(it, details_of(it.node))).collect();
    say!("{}", table(&HEADINGS, &rows));
    if let Some(eventual) = &overview.eventual {
        show_eventual(eventual, nodes);
    }
    if !report.indexes.is_empty() {
        let rows: Vec<_> = report.indexes.iter().map(index_row).collect();
        say!("{}", table(&INDEX_HEADINGS, &rows));
    }
    nodes.iter().filter_map(backup_line).for_each(|line| say!("{}", without_controls(&line)));
    retained_line(details).inspect(|line| say!("{line}"));
    history_from_ms.map(history_line).inspect(|line| say!("{line}"));
    for flush in flushes {
        let colour = if flush.undone_ms.is_some() { "32" } else { "33" };
        output.quote(colour, &flush_line(flush));
    }
    for note in notes {
        output.quote("33", note);
    }
    if problems.is_empty() {
        say!("{}", output.paint("32", "no problems"));
    }
    for problem in problems {
        output.quote("31", problem);
    }
}

fn show_eventual(eventual: &EventualOverview, nodes: &[NodeOverview]) {
    let EventualOverview { keyspaces, partitions, served, equal } = eventual;
    let keyspaces: Vec<_> = keyspaces.iter().map(u8::to_string).collect();
    say!(
        "eventual keyspaces {}: {served} of {partitions} partitions are served, {equal} have equal \
         digests\n",
        keyspaces.join(", ")
    );
    let row = |node: &NodeOverview| {
        let facts = node.facts.as_ref().and_then(|facts| facts.eventual);
        let cell = |number: fn(EventualNodeFacts) -> u64| {
            facts.map_or_else(|| "-".to_owned(), |facts| number(facts).to_string())
        };
        [
            node.node.to_string(),
            cell(|facts| facts.filled),
            cell(|facts| facts.filling),
            cell(|facts| facts.leaving),
            cell(|facts| facts.records),
            cell(|facts| facts.tombstones),
            cell(|facts| facts.mismatches),
        ]
    };
    let headings = ["node", "filled", "filling", "leaving", "records", "tombstones", "repairs"];
    say!("{}", table(&headings, &nodes.iter().map(row).collect::<Vec<_>>()));
}

const INDEX_HEADINGS: [&str; 7] =
    ["index", "state", "built", "documents", "failures", "size", "in all replicas"];

/// The characters of a name that the table shows, because the longest name widens every row.
const INDEX_NAME_WIDTH: usize = 48;

fn index_row(index: &IndexFacts) -> [String; 7] {
    let name = &index.name;
    let cut = name.char_indices().nth(INDEX_NAME_WIDTH);
    let counted = |number: Option<u64>, text: fn(u64) -> String| match number {
        Some(number) if !index.partial => text(number),
        Some(number @ 1..) => format!(">= {}", text(number)),
        _ => "-".to_owned(),
    };
    [
        cut.map_or_else(|| name.clone(), |(at, _)| format!("{}...", &name[..at])),
        index.state.clone(),
        format!("{}%", index.percent),
        counted(Some(index.documents), |it| it.to_string()),
        counted(Some(index.failures), |it| it.to_string()),
        counted(index.size_bytes, size),
        size(index.memory_bytes),
    ]
}

const HEADINGS: [&str; 11] = [
    "node", "address", "state", "version", "role", "leads", "lag", "keys led", "memory", "disk",
    "sync p99",
];

fn row(node: &NodeOverview, details: Option<&NodeDetails>) -> [String; 11] {
    let role = details.and_then(|it| it.role.clone()).filter(|role| role != "both");
    let disk = details.and_then(|it| {
        let limit = it.disk_limit.map(|limit| format!(" of {}", size(limit)));
        Some(size(it.disk_total_bytes.or(it.disk_bytes)?) + &limit.unwrap_or_default())
    });
    let host = if node.host.contains(':') { format!("[{}]", node.host) } else { node.host.clone() };
    let unknown = || "-".to_owned();
    let facts = node.facts.as_ref();
    let field = |text: &dyn Fn(&driftless::status::overview::NodeFacts) -> String| {
        facts.map_or_else(unknown, text)
    };
    [
        node.name.as_ref().map_or(node.node.to_string(), |name| format!("{} {name}", node.node)),
        format!("{host}:{}", node.port),
        node.state.clone(),
        field(&|facts| facts.version.clone()),
        role.unwrap_or_else(|| field(&|facts| facts.role.clone())),
        field(&|facts| format!("{} of {}", facts.partitions_led, facts.partitions_held)),
        facts.and_then(|facts| facts.lag_entries).map_or_else(unknown, |lag| lag.to_string()),
        field(&|facts| facts.keys.to_string()),
        field(&|facts| size(facts.memory_bytes)),
        disk.unwrap_or_else(unknown),
        facts
            .and_then(|facts| facts.sync_p99_us)
            .map_or_else(unknown, |micros| format!("{:?}", Duration::from_micros(micros))),
    ]
}

/// Bytes, in a unit that keeps the number short.
fn size(bytes: u64) -> String {
    match bytes {
        0..10_000_000 => format!("{} kB", bytes / 1_000),
        10_000_000..10_000_000_000 => format!("{} MB", bytes / 1_000_000),
        _ => format!("{} GB", bytes / 1_000_000_000),
    }
}
