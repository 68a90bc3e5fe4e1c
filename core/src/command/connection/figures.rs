//! INFO of a node with several engines. Each engine writes all sections, and the figures are added.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::{self, Write as _};

use crate::command::connection::info::{Human, Hundredths, PERCENTILES, Percentiles};
use crate::latency::Histogram;

/// Figures that are sums over the engines. All others come from the engine of the client.
const SUMMED: &[&str] = &[
    "connected_clients",
    "used_memory",
    "used_memory_peak",
    "used_memory_dataset",
    "aof_current_size",
    "total_connections_received",
    "total_commands_processed",
    "expired_keys",
    "evicted_keys",
    "acl_access_denied_auth",
    "acl_access_denied_cmd",
    "acl_access_denied_key",
    "acl_access_denied_channel",
    "keyspace_hits",
    "keyspace_misses",
    "blocked_clients",
    "pubsub_clients",
    "tracking_clients",
    "watching_clients",
    "mem_clients_normal",
    "active_defrag_running",
    "tracking_total_keys",
    "tracking_total_prefixes",
    "eventloop_duration_sum",
    "pubsub_channels",
    "pubsub_patterns",
    "pubsubshard_channels",
    "instantaneous_ops_per_sec",
    "total_net_input_bytes",
    "total_net_output_bytes",
    "rejected_connections",
    "total_error_replies",
    "master_repl_offset",
    "slave_repl_offset",
    "driftless_partitions",
    "driftless_partitions_led",
    "driftless_groups",
    "driftless_groups_led",
    "driftless_commit_lag",
    "driftless_messages_received",
];

/// Whether a figure is a sum over the engines.
fn is_summed(name: &str) -> bool {
    SUMMED.contains(&name) || (name.starts_with("eventual_") && name != "eventual_keyspaces")
}

/// Readable forms of a figure, each behind that figure.
const SHOWN: &[(&str, &str)] =
    &[("used_memory_human", "used_memory"), ("used_memory_peak_human", "used_memory_peak")];

/// Lines with several figures: their prefix, and the prefix of the line before them. Engines may
/// have different ones.
const COMPOSED: &[(&str, &str)] = &[
    ("slave", "connected_slaves:"),
    ("cmdstat_", "# Commandstats"),
    ("errorstat_", "# Errorstats"),
    (PERCENTILES, "# Latencystats"),
    ("partition", "eventual_replicas:"),
    ("db", "# Keyspace"),
];

/// Figures in those lines that are sums.
const SUMMED_WITHIN: &[&str] =
    &["offset", "calls", "usec", "rejected_calls", "failed_calls", "count", "keys", "expires"];

/// Merges the texts of all engines. The engine of the client comes first.
pub(crate) fn merge_info(parts: &[&str]) -> String {
    let mut sums: BTreeMap<&str, u64> = BTreeMap::new();
    let mut composed: BTreeMap<Line<'_>, Figures<'_>> = BTreeMap::new();
    for (name, value) in
        parts.iter().flat_map(|part| part.lines()).filter_map(|line| line.split_once(':'))
    {
        if let Some(line) = Line::of(name) {
            composed.entry(line).or_default().add(value);
        } else if is_summed(name) {
            *sums.entry(name).or_default() += value.parse().unwrap_or(0);
        }
    }
    let mut text = String::new();
    let mut resident = 0;
    for line in parts.first().copied().unwrap_or_default().lines() {
        let (name, value) = line.split_once(':').unwrap_or((line, ""));
        if Line::of(name).is_some() {
            continue;
        }
        if name == "used_memory_rss" {
            resident = value.parse().unwrap_or(0);
        }
        let shown = SHOWN.iter().find(|(text, _)| *text == name).and_then(|(_, of)| sums.get(of));
        match (sums.get(name), shown) {
            (Some(sum), _) => put(&mut text, format_args!("{name}:{sum}")),
            (None, Some(&sum)) => put(&mut text, format_args!("{name}:{}", Human(sum))),
            (None, None) if name == "mem_fragmentation_ratio" => {
                let used = sums.get("used_memory").copied().unwrap_or(0);
                put(&mut text, format_args!("{name}:{}", Hundredths::ratio(resident, used)));
            }
            (None, None) if value.is_empty() => put(&mut text, format_args!("{line}")),
            (None, None) => put(&mut text, format_args!("{name}:{value}")),
        }
        let following = composed.iter().filter(|(of, _)| line.starts_with(COMPOSED[of.kind].1));
        for (Line { name, .. }, figures) in following {
            if name.starts_with(PERCENTILES) {
                put(&mut text, format_args!("{name}:{}", Percentiles(&figures.histogram())));
            } else {
                put(&mut text, format_args!("{name}:{figures}"));
            }
        }
    }
    text
}

/// The sort key of a line with several figures: db2 comes before db10.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Line<'a> {
    kind: usize,
    number: u32,
    name: &'a str,
}

impl<'a> Line<'a> {
    fn of(name: &'a str) -> Option<Self> {
        COMPOSED.iter().enumerate().find_map(|(kind, (prefix, _))| {
            let number = name.strip_prefix(prefix)?.parse();
            let named = prefix.ends_with('_');
            (named || number.is_ok()).then(|| Self { kind, number: number.unwrap_or(0), name })
        })
    }
}

/// The figures of `name=figure,name=figure`: the name, the first text, and the sum of numbers.
#[derive(Debug, Default)]
struct Figures<'a>(Vec<(&'a str, &'a str, u64)>);

impl<'a> Figures<'a> {
    fn add(&mut self, value: &'a str) {
        for (name, figure) in value.split(',').filter_map(|figure| figure.split_once('=')) {
            let number = figure.parse().unwrap_or(0);
            match self.0.iter_mut().find(|(known, ..)| *known == name) {
                Some((.., sum)) => *sum += number,
                None => self.0.push((name, figure, number)),
            }
        }
    }

    /// The figures as the counts of buckets.
    fn histogram(&self) -> Histogram {
        let mut histogram = Histogram::default();
        self.0.iter().enumerate().for_each(|(bucket, (.., count))| histogram.fill(bucket, *count));
        histogram
    }

    fn sum(&self, name: &str) -> u64 {
        self.0.iter().find(|(known, ..)| *known == name).map_or(0, |(.., sum)| *sum)
    }
}

impl fmt::Display for Figures<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (name, text, sum)) in self.0.iter().enumerate() {
            let comma = if at == 0 { "" } else { "," };
            if *name == "usec_per_call" {
                let each = Hundredths(self.sum("usec") * 100 / self.sum("calls").max(1));
                write!(formatter, "{comma}{name}={each}")?;
            } else if SUMMED_WITHIN.contains(name) {
                write!(formatter, "{comma}{name}={sum}")?;
            } else {
                write!(formatter, "{comma}{name}={text}")?;
            }
        }
        Ok(())
    }
}

fn put(text: &mut String, line: fmt::Arguments<'_>) {
    write!(text, "{line}\r\n").expect("writing to memory does not fail");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_added_and_other_lines_appear_once() {
        let one = "# Server\r\nrun_id:abc\r\n\r\n# Memory\r\nused_memory:1024\r\nused_memory_human:1.00K\r\n\r\n\
                   # Replication\r\nconnected_slaves:1\r\nslave0:ip=10.0.0.2,port=6379,offset=3\r\nmaster_repl_offset:3\r\n\r\n\
                   # Commandstats\r\ncmdstat_get:calls=2,usec=30,usec_per_call=15.00\r\n\r\n\
                   # Keyspace\r\ndb0:keys=1,expires=1\r\n";
        let two = "# Server\r\nrun_id:abc\r\n\r\n# Memory\r\nused_memory:2048\r\nused_memory_human:2.00K\r\n\r\n\
                   # Replication\r\nconnected_slaves:1\r\nslave0:ip=10.0.0.2,port=6379,offset=4\r\nmaster_repl_offset:4\r\n\r\n\
                   # Commandstats\r\ncmdstat_get:calls=3,usec=10,usec_per_call=3.33\r\ncmdstat_set:calls=1,usec=7,usec_per_call=7.00\r\n\r\n\
                   # Keyspace\r\ndb0:keys=4,expires=0\r\ndb2:keys=7,expires=0\r\ndb10:keys=1,expires=0\r\n";
        let whole = "# Server\r\nrun_id:abc\r\n\r\n# Memory\r\nused_memory:3072\r\nused_memory_human:3.00K\r\n\r\n\
                     # Replication\r\nconnected_slaves:1\r\nslave0:ip=10.0.0.2,port=6379,offset=7\r\nmaster_repl_offset:7\r\n\r\n\
                     # Commandstats\r\ncmdstat_get:calls=5,usec=40,usec_per_call=8.00\r\ncmdstat_set:calls=1,usec=7,usec_per_call=7.00\r\n\r\n\
                     # Keyspace\r\ndb0:keys=5,expires=1\r\ndb2:keys=7,expires=0\r\ndb10:keys=1,expires=0\r\n";
        assert_eq!(merge_info(&[one, two]), whole);
    }

    #[test]
    fn eventual_replicas_of_all_engines_are_listed_in_order() {
        let section = |rounds: u32, partitions: &[u32]| {
            let mut text = String::from("# Eventual\r\neventual_keyspaces:3\r\n");
            put(&mut text, format_args!("eventual_rounds:{rounds}"));
            put(&mut text, format_args!("eventual_replicas:{}", partitions.len()));
            for id in partitions {
                put(&mut text, format_args!("partition{id}:state=filled,digest=00{id},records=2"));
            }
            text
        };
        let parts = [section(1, &[]), section(2, &[10]), section(4, &[9, 11])];
        assert_eq!(merge_info(&parts.each_ref().map(String::as_str)), section(7, &[9, 10, 11]));
    }
}
