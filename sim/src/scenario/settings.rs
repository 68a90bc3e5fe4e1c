//! The settings of the line `cluster`.

use driftless_core::Keyspace;
use driftless_core::config::{Fsync, Reads};
use driftless_core::ids::KEYSPACES;
use driftless_core::placement::KeyspaceSet;
use driftless_core::time::Span;

use super::parse::{Parsed, number, span};
use crate::network::MOST_NODES;
use crate::options::{Elastic, MOST_ENGINES, Options};
use crate::planted;

/// The options that the words of the line describe.
pub(super) fn options(words: &[String]) -> Parsed<Options> {
    let mut options = Options::quiet(1, 3);
    for word in words {
        let (name, value) =
            word.split_once('=').ok_or_else(|| format!("`{word}` is not name=value"))?;
        setting(&mut options, name, value)?;
    }
    if options.founders() > options.nodes {
        return Err("a cluster has no more founders than nodes".into());
    }
    if options.elastic.is_some() {
        options.factor = options.factor.min(3);
    }
    options.factor = options.factor.min(options.founders());
    if !options.eventual.is_empty() {
        let elastic = options.elastic.as_mut().ok_or("`eventual` needs `founders`")?;
        let is_chosen = words.iter().any(|word| word.starts_with("factor="));
        elastic.factor = is_chosen.then_some(options.factor);
    }
    Ok(options)
}

fn setting(options: &mut Options, name: &str, value: &str) -> Parsed<()> {
    let limits = &mut options.limits;
    let timing = &mut options.timing;
    let nanos = || span(value).map(Span);
    match name {
        "nodes" => {
            options.nodes = number(value)? as usize;
            options.factor = options.nodes;
            if !(1..=MOST_NODES).contains(&options.nodes) {
                return Err(format!("a cluster has 1 to {MOST_NODES} nodes"));
            }
        }
        "founders" => options.elastic = Some(Elastic::new(number(value)?.max(1) as usize)),
        "zones" => {
            let elastic = options.elastic.as_mut().ok_or("`founders` must come before `zones`")?;
            elastic.zones = number(value)?.clamp(1, 8) as u32;
        }
        "seed" => options.seed = number(value)?,
        "factor" => options.factor = number(value)?.max(1) as usize,
        "partitions" => options.partitions = number(value)?.max(1) as u32,
        "engines" => options.engines = number(value)?.clamp(1, MOST_ENGINES as u64) as u8,
        "reads" => options.reads = reads(value)?,
        "eventual" => options.eventual = keyspaces(value)?,
        "tombstones" => limits.tombstones = number(value)?,
        "unsettled_bytes" => limits.unsettled_bytes = number(value)?,
        "mesh_nodes" => limits.mesh_nodes = number(value)? as usize,
        "waiting_reads" => limits.waiting_reads = number(value)? as usize,
        "append_bytes" => limits.append_bytes = number(value)? as usize,
        "segment_bytes" => limits.segment_bytes = number(value)?,
        "wal_bytes" => limits.wal_bytes = number(value)?,
        "result_bytes" => limits.result_bytes = number(value)? as usize,
        "script_steps" => limits.script_steps = number(value)?,
        "log_bytes" => limits.log_bytes = number(value)? as usize,
        "snapshot_bytes" => limits.snapshot_bytes = number(value)? as usize,
        "peer_bytes" => limits.peer_bytes = number(value)? as usize,
        "chunk_bytes" => limits.chunk_bytes = number(value)? as usize,
        "entry_bytes" => limits.entry_bytes = number(value)? as usize,
        "in_flight_bytes" => limits.in_flight_bytes = number(value)? as usize,
        "election_spread" => timing.election_spread = nanos()?,
        "patience" => timing.patience = nanos()?,
        "max_staleness" => timing.max_staleness = nanos()?,
        "disk_stall" => timing.disk_stall = nanos()?,
        "scrub_every" => timing.scrub_every = nanos()?,
        "rebalance_after" => timing.rebalance_after = nanos()?,
        "clock_error" => timing.clock_error_ms = nanos()?.as_millis(),
        "probe_every" => options.gossip.probe_every = nanos()?,
        "probe_timeout" => options.gossip.probe_timeout = nanos()?,
        "work_takes" => options.work_takes = span(value)?,
        "steps" => {
            limits.steps = number(value)? as usize;
            limits.write_steps = limits.steps;
        }
        "latency" => options.network.latency = span(value)?,
        "jitter" => options.network.spread = span(value)?,
        "link_bytes" => options.network.bytes = number(value)?,
        "slow_bytes" => timing.slow_bytes = number(value)?,
        "fsync" => options.fsync = fsync(value)?,
        "disk_latency" => options.disk.latency = span(value)?,
        "bug" => {
            let known = planted::select(Some(value));
            options.bug = known.first().ok_or_else(|| format!("unknown bug `{value}`"))?.bug;
        }
        other => return Err(format!("unknown setting `{other}`")),
    }
    Ok(())
}

fn reads(word: &str) -> Parsed<Reads> {
    match word {
        "lease" => Ok(Reads::Lease),
        "quorum" => Ok(Reads::Quorum),
        other => Err(format!("reads are lease or quorum, not `{other}`")),
    }
}

fn fsync(word: &str) -> Parsed<Fsync> {
    match word {
        "always" => Ok(Fsync::Always),
        "interval" => Ok(Fsync::Interval),
        "never" => Ok(Fsync::Never),
        other => Err(format!("expected always, interval or never instead of `{other}`")),
    }
}

/// Numbers and ranges, such as `0,8-15`.
fn keyspaces(word: &str) -> Parsed<KeyspaceSet> {
    let keyspace = |digits: &str| digits.parse().ok().filter(|number| *number < KEYSPACES);
    word.split(',').try_fold(KeyspaceSet::default(), |set, part| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let range = keyspace(first).zip(keyspace(last)).filter(|(first, last)| first <= last);
        let (first, last) =
            range.ok_or_else(|| format!("`{part}` is not a range of keyspaces from 0 to 15"))?;
        Ok((first..=last).map(Keyspace).fold(set, KeyspaceSet::with))
    })
}
