//! What a plan costs. Each kind of harm needs its own word in `--allow`.

use std::collections::BTreeSet;
use std::fmt;

use clap::ValueEnum;
use driftless::disk::Keeping;
use driftless::settings::find;
use driftless_core::headroom::Occupancy;

use super::{Situation, Wanted};
use crate::app::connect::own_node::parse_variables;
use crate::app::deploy::apply::facts::{Cluster, Facts, Machine, Process, Usage};
use crate::app::deploy::apply::step::{Installation, Step, Tuning};
use crate::app::deploy::init::choices::{Variables, setting_in};
use crate::app::deploy::init::machine::SETTINGS;
use crate::app::deploy::init::plan::Plan;

/// What a node keeps for itself before it halves its memory.
const RESERVED_BYTES: u64 = 64 << 20;
/// Keys get this part of a disk.
const DISK_PART: u64 = 3;
/// A failover that takes longer is an outage.
const LONGEST_ELECTION_MS: u64 = 10_000;
/// From the weakest on.
const SYNCS: [&str; 3] = ["never", "interval", "always"];
const ACKS: [&str; 4] = ["local", "reachable", "majority", "all"];

/// A setting, its harm, whether a change from one value to another does that, and how.
type Rule = (&'static str, Harm, fn(&str, &str) -> bool, &'static str);

const RULES: [Rule; 19] = [
    ("fsync", Harm::WeakerDurability, |from, to| is_before(&SYNCS, to, from), POWER),
    ("backup-dir", Harm::WeakerDurability, |_, to| to.is_empty(), "ends backups"),
    ("backup-every-s", Harm::WeakerDurability, is_rarer, "makes backups rarer"),
    ("backup-keep", Harm::WeakerDurability, is_lower, "deletes backups"),
    ("backup-keep-daily", Harm::WeakerDurability, is_lower, "deletes backups"),
    ("retention-s", Harm::WeakerDurability, |from, to| to == "0" || is_lower(from, to), HISTORY),
    ("flush-retention-s", Harm::WeakerDurability, is_lower, HISTORY),
    ("drift-ppm", Harm::WeakerDurability, is_lower, "trusts clocks more, so reads may be stale"),
    ("tls-clients", Harm::Outage, |_, to| to == "require", "locks out clients without client.pem"),
    ("advertise-name", Harm::Outage, |from, to| from != to, ELSEWHERE),
    ("advertise-ports", Harm::Outage, |from, to| from != to, ELSEWHERE),
    ("sentinel-master-name", Harm::Outage, |from, to| from != to, "locks out Sentinel clients"),
    ("http-hosts", Harm::Outage, |_, to| !to.is_empty(), "locks out HTTP clients of other names"),
    ("cluster-port", Harm::Outage, is_closed, CLOSES),
    ("grpc-port", Harm::Outage, is_closed, CLOSES),
    ("lines-port", Harm::Outage, is_closed, CLOSES),
    ("sentinel-port", Harm::Outage, is_closed, CLOSES),
    ("election-spread-ms", Harm::Outage, is_slow, SLOW),
    ("election-timeout-ms", Harm::Outage, is_slow, SLOW),
];
const POWER: &str = "lets a power failure lose acknowledged writes";
const HISTORY: &str = "deletes history that `restore` needs";
const ELSEWHERE: &str = "sends clients of Sentinel and Redis Cluster elsewhere";
const CLOSES: &str = "closes a port that clients may use";
const SLOW: &str = "lets a failover take more than 10 s";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(in crate::app::deploy::apply) enum Harm {
    Eviction,
    FewerReplicas,
    WeakerDurability,
    Outage,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::app::deploy::apply) struct Cost {
    pub(in crate::app::deploy::apply) harm: Harm,
    pub(in crate::app::deploy::apply) what: String,
}

impl fmt::Display for Harm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().expect("none is hidden").get_name())
    }
}

/// The costs of these steps. A cluster without a past has nothing to lose.
pub(super) fn of(
    steps: &[Step],
    (plan, situation): (&Plan, &Situation),
    facts: &Facts,
    wanted: &Wanted,
) -> Vec<Cost> {
    let after: Vec<_> =
        wanted.machines.iter().map(|it| parse_variables(&it.files[SETTINGS])).collect();
    let mut costs = Vec::new();
    for step in steps.iter().filter(|_| facts.has_past()) {
        match step {
            Step::Install(Installation { target, .. })
            | Step::Restart(target)
            | Step::Start(target) => {
                costs.extend(of_settings(&facts.machines[target.at], &after[target.at]));
            }
            Step::SetRing { name, value } => costs.extend(of_ring(name, value, plan, facts)),
            _ => (),
        }
    }
    if let Ok(cluster) = &facts.cluster {
        let layout = Layout::new(steps, plan, cluster, &after);
        costs.extend(layout.of_placement(facts, &after));
        let grows = layout.factor > cluster.factor || !situation.leaving.is_empty();
        for at in (0..after.len()).filter(|at| !situation.away.contains(at)) {
            let host = plan.nodes()[at].host.name();
            let needed = layout.share(facts).filter(|_| holds_keys(&after[at]));
            costs.extend(of_headroom(host, (at, facts), &after[at], needed, grows));
        }
    }
    let mut seen = BTreeSet::new();
    costs.retain(|it| seen.insert(it.what.clone()));
    costs
}

/// A store that becomes a cache. That costs nothing while its keys fit, so it is only a remark.
pub(super) fn of_new_policy(steps: &[Step]) -> Option<String> {
    let begins = |it: &Tuning| it.setting == "maxmemory-policy" && it.from == "noeviction";
    let tunes =
        |it: &Step| matches!(it, Step::Tune { settings, .. } if settings.iter().any(begins));
    steps.iter().any(tunes).then(|| "a node that reaches its maxmemory will now evict keys".into())
}

/// The same on each machine, so it names none.
pub(super) fn of_settings(machine: &Machine, after: &Variables) -> Vec<Cost> {
    let before =
        machine.process.as_ref().map_or_else(|| machine.variables(), |it| it.variables.clone());
    let has_backups = setting_in(&before, "backup-dir").is_some();
    let mut costs = Vec::new();
    for (name, harm, does_harm, how) in RULES {
        let [old, new] = [&before, after].map(|it| setting_in(it, name));
        let is_moot = new.is_none() && Keeping::NAMES.contains(&name)
            || name.starts_with("backup") && !has_backups;
        let [from, to] = [&before, after].map(|it| value_of(it, name));
        if machine.data.is_some()
            && !before.is_empty()
            && old != new
            && !is_moot
            && does_harm(&from, &to)
        {
            costs.push(Cost { harm, what: format!("{name} = {to:?} {how}") });
        }
    }
    costs
}

fn of_ring(name: &str, value: &str, plan: &Plan, facts: &Facts) -> Option<Cost> {
    let factor = facts.cluster.as_ref().ok()?.factor;
    let before = facts.record().and_then(|it| it.ring.get(name)).map_or("majority", String::as_str);
    let (harm, how) = match name.split('.').next()? {
        "factor" if factor_of(value, plan) < factor => (Harm::FewerReplicas, "drops replicas"),
        "third-replica" if value == "off" => (Harm::FewerReplicas, "gives a pair no third replica"),
        "ack" if is_before(&ACKS, value, before) => {
            (Harm::WeakerDurability, "acknowledges writes earlier")
        }
        "kind" if value == "eventual" => {
            (Harm::WeakerDurability, "lets concurrent writes overwrite each other")
        }
        _ => return None,
    };
    Some(Cost { harm, what: format!("{name} = {value} {how}") })
}

/// Where the keys are after the run.
struct Layout<'a> {
    cluster: &'a Cluster,
    factor: usize,
    /// The number of nodes that hold keys.
    holders: usize,
}

impl<'a> Layout<'a> {
    fn new(steps: &[Step], plan: &Plan, cluster: &'a Cluster, after: &[Variables]) -> Self {
        let factor = steps.iter().find_map(|step| match step {
            Step::SetRing { name, value } if name == "factor" => Some(factor_of(value, plan)),
            _ => None,
        });
        let holders = after.iter().filter(|it| holds_keys(it)).count();
        Self { cluster, factor: factor.unwrap_or(cluster.factor), holders }
    }

    fn of_placement(&self, facts: &Facts, after: &[Variables]) -> Option<Cost> {
        let before: Vec<_> =
            facts.machines.iter().filter(|it| it.data.is_some()).map(Machine::variables).collect();
        if self.holders < self.factor.min(before.iter().filter(|it| holds_keys(it)).count()) {
            let what = format!("only {} nodes would hold keys", self.holders);
            return Some(Cost { harm: Harm::FewerReplicas, what });
        }
        let zones = |all: &[Variables]| {
            all.iter().filter_map(|it| setting_in(it, "zone")).collect::<BTreeSet<_>>().len()
        };
        let what = "the replicas would be in fewer zones".to_owned();
        let is_narrower = zones(after) < self.factor.min(zones(&before));
        is_narrower.then_some(Cost { harm: Harm::WeakerDurability, what })
    }

    /// What a node with an even share of the replicas holds. A single partition cannot be divided.
    fn share(&self, facts: &Facts) -> Option<Usage> {
        let fullest = facts.ready().map(|it| it.usage).max_by_key(|it| it.memory)?;
        if self.cluster.partitions == 1 {
            return Some(fullest);
        }
        let members = self.cluster.members.iter().filter(|it| !it.is_removed && it.has_replicas);
        let before = self.cluster.factor * self.holders.max(self.factor);
        let scale = |bytes: u64| {
            bytes * (self.factor * members.clone().count()) as u64 / before.max(1) as u64
        };
        Some(Usage { memory: scale(fullest.memory), data: scale(fullest.data), ..fullest })
    }
}

/// A node that would be over a limit evicts keys, or else refuses writes. One that is at its limit
/// already costs nothing, unless this run makes that worse.
fn of_headroom(
    host: &str,
    (at, facts): (usize, &Facts),
    after: &Variables,
    share: Option<Usage>,
    grows: bool,
) -> Option<Cost> {
    // A node that does not run yet is compared with the smallest of the others.
    let own = facts.machines[at].ready();
    let model: &Process = own.or(facts.ready().min_by_key(|it| it.usage.memory_limit))?;
    let usage = share.filter(|_| own.is_none() || grows).unwrap_or(model.usage);
    let policy = value_of(after, "maxmemory-policy");
    let evicts = policy != "noeviction";
    let has_new_policy = model.live.get("maxmemory-policy").is_some_and(|it| *it != policy);
    let is_worse = usage.memory > model.usage.memory && grows || evicts && has_new_policy;
    let limit = match number(&value_of(after, "maxmemory")) {
        0 if model.live.get("maxmemory").is_none_or(|it| it == "0") => model.usage.memory_limit,
        0 => model.usage.system_memory.saturating_sub(RESERVED_BYTES) / 2,
        chosen => chosen,
    };
    let needed = if evicts { Occupancy::limit_that_keeps(usage.memory) } else { usage.memory };
    let [disk_before, disk] =
        [&model.variables, after].map(|it| match number(&value_of(it, "max-disk")) {
            0 => u64::MAX,
            bytes => bytes,
        });
    let (name, needed, limit) = if needed > limit && (limit < model.usage.memory_limit || is_worse)
    {
        ("maxmemory", needed, limit)
    } else if usage.data * DISK_PART > disk && (disk < disk_before || is_worse) {
        ("max-disk", usage.data * DISK_PART, disk)
    } else {
        return None;
    };
    let (harm, how) =
        if evicts { (Harm::Eviction, "evict keys") } else { (Harm::Outage, "refuse writes") };
    let [needed, limit] = [needed.div_ceil(1 << 20), limit >> 20];
    let what =
        format!("{host} would {how}: its keys need a {name} of {needed} MiB, and get {limit}");
    Some(Cost { harm, what })
}

/// Without its unit, and with the default for one that is left out.
fn value_of(variables: &Variables, setting: &str) -> String {
    let row = find(setting);
    let given = setting_in(variables, setting).unwrap_or(&row.default);
    row.plain(given).unwrap_or_else(|_| given.to_owned()).to_ascii_lowercase()
}

fn holds_keys(variables: &Variables) -> bool {
    setting_in(variables, "role") != Some("gateway")
}

fn factor_of(value: &str, plan: &Plan) -> usize {
    value.parse().unwrap_or(plan.nodes().len().min(3))
}

fn number(text: &str) -> u64 {
    text.parse().unwrap_or_default()
}

fn is_before(order: &[&str], one: &str, other: &str) -> bool {
    let rank = |word: &str| order.iter().position(|it| it.eq_ignore_ascii_case(word));
    rank(one) < rank(other)
}

fn is_lower(from: &str, to: &str) -> bool {
    number(to) < number(from)
}

fn is_rarer(from: &str, to: &str) -> bool {
    from != "0" && (to == "0" || number(to) > number(from))
}

fn is_closed(from: &str, to: &str) -> bool {
    from != "0" && from != to
}

fn is_slow(from: &str, to: &str) -> bool {
    number(to) > number(from).max(LONGEST_ELECTION_MS)
}
