//! `GET /status`: the state of the whole cluster. The node that gets the request asks all others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use driftless_core::latency::Histogram;
use driftless_core::ring::Ring;
use driftless_core::{Liveness, NodeId};
use futures_util::future::join;
use serde_json::{Value, json};

use super::catch_up::Reports;
use super::drift::Survey;
use super::problem::Problem;
use super::undo_records::{self, Undos};
use super::{
    Authenticated, certificates, cluster, cut_off, eventual, headroom, indexes, lost, past,
};
use crate::error::LAST_RELEASE;
use crate::protocols::context::Context;
use crate::protocols::session::has_password;
use crate::status::MemberFacts;
use crate::status::overview::{
    EventualOverview, NodeDetails, NodeFacts, NodeOverview, Overview, Report,
};
use crate::system::clock;

/// `GET /status`. A node that can check no login refuses it, but says why the cluster is down.
pub(super) async fn status(
    State(context): State<Arc<Context>>,
    allowed: Result<Authenticated, Problem>,
    headers: HeaderMap,
) -> Result<Json<Report>, Problem> {
    match allowed {
        Ok(Authenticated) => Ok(Json(gather(&context).await.1)),
        Err(problem) => Err(explain(&context, &headers, problem).await),
    }
}

/// Adds the causes of an outage to the error for a login that cannot be checked. Without the
/// password of the settings, a client learns only what the probes tell anybody.
pub(super) async fn explain(context: &Context, headers: &HeaderMap, refusal: Problem) -> Problem {
    if !refusal.is_unavailable() {
        return refusal;
    }
    let own = context.health().await.obstacle.map(|obstacle| format!("this node {obstacle}"));
    let password = context.settings.own.password.as_deref();
    let lacks_password = password.is_some_and(|password| !has_password(headers, password));
    if lacks_password || context.links.screen().has_revoked_setting() {
        let missing = context.status.replication().problem();
        return refusal.with_problems(own.into_iter().chain(missing).collect());
    }
    let (state, _) = gather(context).await;
    let causes = state["outage"].as_array().into_iter().flatten().filter_map(Value::as_str);
    refusal.with_problems(own.into_iter().chain(causes.map(str::to_owned)).collect())
}

/// Collects the statistics of all nodes, and the partitions, and judges them.
pub(super) async fn gather(context: &Context) -> (Value, Report) {
    context.local_clients.refresh_status().await;
    let status = &context.status;
    let members = status.members();
    let survey = Survey::take(context, |_| true);
    let (survey, cut_off) = join(survey, cut_off::diagnoses(context, &members)).await;
    let drift_notes = survey.notes(context).await;
    let stats = survey.stats;
    let mut partitions = cluster::partitions(context);
    let leaders = merge_reports(&mut partitions, &stats);
    let reports = Reports::new(&stats);
    let nodes: Vec<_> = members
        .iter()
        .map(|(node, member)| {
            let mut facts = cluster::node_facts(context, *node, member);
            facts["replicas"] = reports.verdict(*node).map(|it| it.state()).into();
            facts["partitions_led"] = leaders.get(node).copied().unwrap_or(0).into();
            facts["stats"] = stats.get(node).cloned().flatten().unwrap_or(Value::Null);
            facts
        })
        .collect();
    let stalls = lost::stalls(&status.ring(), &nodes, &partitions);
    let way_out = super::histories::way_out(&stats)
        .or_else(|| lost::way_out(&status.ring(), &nodes, &partitions));
    let mut state = json!({
        "at": clock::wall().0,
        "node_id": cluster::name(context.node),
        "version": driftless_core::VERSION,
        "replication_factor": status.ring().factor(),
        "bounds_us": bounds_us(),
        "eventual": eventual::overview(&status.ring(), &nodes),
        "way_out": way_out,
        "nodes": nodes,
        "partitions": partitions,
    });
    let (mut overview, replication) =
        (overview(&state, context.node, &members, &reports, &cut_off), status.replication());
    // The remedy that loses nothing comes first.
    let mut outage = Vec::from_iter(replication.problem_if(|node| cut_off.contains_key(&node)));
    outage.extend(status.apart.problem(status));
    outage.extend(stalls);
    outage.extend(state["way_out"].as_str().map(str::to_owned));
    state["outage"] = json!(outage);
    overview.problems.extend(outage);
    let unheard_nodes = unheard(&status.ring(), &members);
    let silent = unheard_nodes.iter().filter(|node| !cut_off.contains_key(&NodeId(**node)));
    overview.problems.extend(silent.map(|node| unheard_problem(*node, state["way_out"].is_null())));
    overview.problems.extend(super::histories::given_up(&stats));
    overview.problems.extend(indexes::problems(&stats));
    let indexes = indexes::of_cluster(&stats, &partitions, leaders.values().sum());
    state["indexes"] = json!(indexes);
    let partitions_under_replicated = replication.under_replicated.len() as u64;
    let mut notes = status.ring().advice();
    notes.extend(resharding(&status.ring()));
    notes.extend(status.ring().advice_on_prefixes(stats.values().flatten().flat_map(crossings)));
    notes.extend(members.iter().filter_map(|(node, member)| unchecked(*node, member)));
    notes.extend(stats.iter().filter_map(|(node, stats)| saturated(*node, stats.as_ref()?)));
    notes.extend(super::histories::files_aside(&stats));
    notes.extend(drift_notes);
    let of_redis = crate::disk::note_on_files_of_redis(&context.settings.own.data_dir);
    notes.extend(of_redis.map(|note| format!("node {} {note}", context.node.0)));
    // The other members that are cut off have a problem that says so.
    let unlisted = cut_off.into_iter().filter(|(node, _)| !members.contains_key(node));
    notes.extend(unlisted.map(|(_, diagnosis)| diagnosis));
    for expiry in certificates::expiries(&stats, clock::wall()) {
        let list = if expiry.is_problem { &mut overview.problems } else { &mut notes };
        list.push(expiry.text);
    }
    if members.len() > 1 && context.tls.lacks_ca_for_http() {
        notes.push(format!(
            "node {} needs --tls-ca to ask other nodes for their state",
            context.node.0
        ));
    }
    let records = undo_records::of_cluster(stats.values().flatten());
    let undos = Undos::new(&records, &status.ring());
    let mut flushes = past::flushes(stats.values().flatten(), clock::wall());
    for flush in &mut flushes {
        flush.undone_ms = undos.of_listed(flush);
    }
    notes.extend(past::unlisted_flush(stats.values().flatten(), &undos, clock::wall()));
    state["problems"] = json!(overview.problems);
    state["notes"] = json!(notes);
    let details = members.iter().map(|(node, member)| {
        let stats = stats.get(node).and_then(Option::as_ref);
        details(&status.ring(), (*node, member), stats, &reports)
    });
    let details: Vec<_> = details.collect();
    let history_from_ms = past::of_cluster(&status.ring(), &details);
    let report = Report {
        overview,
        partitions_under_replicated,
        notes,
        details,
        history_from_ms,
        flushes,
        undos: records,
        unheard_nodes,
        indexes,
    };
    (state, report)
}

/// The ring outlasts a restart, but the view of gossip does not.
fn unheard(ring: &Ring, members: &BTreeMap<NodeId, MemberFacts>) -> Vec<u32> {
    ring.nodes().filter(|node| !members.contains_key(node)).map(|node| node.0).collect()
}

/// Without a majority no node can be removed, and another problem names the way out.
fn unheard_problem(node: u32, has_majority: bool) -> String {
    let problem = format!("node {node} is a member, but has not been heard");
    if has_majority {
        format!("{problem}: start it, or run `driftless ring remove {node}` if it is gone for good")
    } else {
        problem
    }
}

/// A note on a resharding that is under way.
fn resharding(ring: &Ring) -> Option<String> {
    let reshard = ring.reshard()?;
    let (count, phase) = (reshard.to.partitions(), reshard.phase.name());
    Some(format!("a resharding to {count} partitions is under way: {phase}"))
}

/// A note on a node that cannot be asked for its problems.
fn unchecked(node: NodeId, member: &MemberFacts) -> Option<String> {
    (member.liveness == Liveness::Alive && member.ports.http == 0)
        .then(|| format!("node {} has no HTTP port, so its state is not checked", node.0))
}

/// A note on a node that could use I/O threads. More than four outrun an engine.
fn saturated(NodeId(node): NodeId, stats: &Value) -> Option<String> {
    let threads = stats["spare_cores"].as_u64()?.min(4);
    Some(format!("node {node} has a saturated engine and idle cores: try --io-threads {threads}"))
}

/// The prefixes that cause transactions across partitions at a node, with their counts.
fn crossings(stats: &Value) -> impl Iterator<Item = (&str, u64)> {
    let counts = stats["cross_partition_prefixes"].as_object().into_iter().flatten();
    counts.filter_map(|(prefix, count)| Some((prefix.as_str(), count.as_u64()?)))
}

fn details(
    ring: &Ring,
    (node, member): (NodeId, &MemberFacts),
    stats: Option<&Value>,
    reports: &Reports,
) -> NodeDetails {
    let bytes = |name: &str| stats?["room"][name].as_u64().filter(|bytes| *bytes < u64::MAX);
    NodeDetails {
        node: node.0,
        role: ring.member(node).map(|(member, _)| member.role.name().to_owned()),
        disk_bytes: bytes("disk_bytes"),
        disk_limit: bytes("disk_limit"),
        disk_total_bytes: bytes("disk_total_bytes"),
        disk_retained_bytes: bytes("disk_retained_bytes"),
        http_port: Some(member.ports.http).filter(|port| *port > 0),
        run_id: stats.and_then(|stats| stats["run_id"].as_str()).map(str::to_owned),
        history_from_ms: stats.and_then(|stats| stats["history_from_ms"].as_u64()),
        catch_up: reports.verdict(node),
        feed: reports.feed(node),
    }
}

/// The bounds of the histograms' buckets, in microseconds.
fn bounds_us() -> Vec<u64> {
    let histogram = Histogram::default();
    histogram.counts().filter_map(|(bound, _)| Some(bound?.0 / 1_000)).collect()
}

fn overview(
    state: &Value,
    own: NodeId,
    members: &BTreeMap<NodeId, MemberFacts>,
    reports: &Reports,
    cut_off: &BTreeMap<NodeId, String>,
) -> Overview {
    let partitions = state["partitions"].as_array().map_or(&[][..], Vec::as_slice);
    let told = state["nodes"].as_array().map_or(&[][..], Vec::as_slice);
    let behind = behind(told);
    let nodes: Vec<_> = members
        .iter()
        .zip(told)
        .map(|((node, member), told)| NodeOverview {
            node: node.0,
            name: member.name.clone(),
            host: told["host"].as_str().unwrap_or_default().to_owned(),
            port: member.ports.clients.into(),
            state: cluster::word(member.liveness).to_owned(),
            facts: facts(&told["stats"], behind.get(&cluster::name(*node)).copied()),
        })
        .collect();
    let eventual = serde_json::from_value(state["eventual"].clone()).unwrap_or_default();
    let mut problems = problems(&nodes, partitions, members, reports, cut_off);
    problems.extend(reports.majority_problems());
    problems.extend(reports.disk_problems());
    for (node, told) in nodes.iter().zip(told) {
        problems.extend(headroom::problem(node.node, &told["stats"]));
        problems.extend(headroom::client_problem(node.node, &told["stats"]));
    }
    problems.extend(nodes.iter().filter_map(backup_problem));
    problems.extend(eventual_problems(&nodes, Option::as_ref(&eventual), reports));
    Overview {
        seen_from: own.0,
        replication_factor: state["replication_factor"].as_u64().unwrap_or_default(),
        partitions: partitions.len() as u64,
        problems,
        nodes,
        eventual,
    }
}

fn backup_problem(node: &NodeOverview) -> Option<String> {
    let error = node.facts.as_ref()?.backup.as_ref()?.error.as_ref()?;
    Some(format!("the last backup of node {} has failed: {error}", node.node))
}

/// The entries that each node lacks, according to the leaders of its partitions.
fn behind(nodes: &[Value]) -> BTreeMap<String, u64> {
    let mut behind = BTreeMap::new();
    for node in nodes {
        // A node that leads all its partitions lacks nothing.
        let led = node["stats"]["partitions_led"].as_u64().filter(|led| *led > 0);
        let leads_all = led.is_some() && led == node["stats"]["partitions_held"].as_u64();
        if let Some(name) = node["node_id"].as_str().filter(|_| leads_all) {
            behind.entry(name.to_owned()).or_insert(0);
        }
        let followers = node["stats"]["followers_behind"].as_object();
        for (follower, entries) in followers.into_iter().flatten() {
            *behind.entry(follower.clone()).or_insert(0) += entries.as_u64().unwrap_or_default();
        }
    }
    behind
}

fn facts(stats: &Value, lag_entries: Option<u64>) -> Option<NodeFacts> {
    let number = |name: &str| stats[name].as_u64();
    let (led, held) = (number("partitions_led")?, number("partitions_held")?);
    let role = match led {
        0 => "follower",
        _ if led == held => "leader",
        _ => "both",
    };
    Some(NodeFacts {
        backup: serde_json::from_value(stats["backup"].clone()).unwrap_or_default(),
        version: stats["version"].as_str()?.to_owned(),
        role: role.to_owned(),
        partitions_led: led,
        partitions_held: held,
        damaged: number("partitions_damaged")?,
        lag_entries,
        keys: number("keys")?,
        memory_bytes: number("memory_bytes")?,
        sync_p99_us: p99_us(&stats["latency"]["fsync"]),
        eventual: eventual::node_facts(&stats["eventual"]),
    })
}

/// The 99th percentile in microseconds, rounded up to a bound. `None` if nothing was counted.
fn p99_us(counts: &Value) -> Option<u64> {
    let counts: Vec<u64> = counts.as_array()?.iter().filter_map(Value::as_u64).collect();
    let all: u64 = counts.iter().sum();
    let mut below = 0;
    let at = counts.iter().position(|count| {
        below += count;
        below * 100 >= all * 99
    });
    let bounds = bounds_us();
    let bound = bounds.get(at.filter(|_| all > 0)?).or(bounds.last())?;
    Some(*bound)
}

/// The problems that need attention.
fn problems(
    nodes: &[NodeOverview],
    partitions: &[Value],
    members: &BTreeMap<NodeId, MemberFacts>,
    reports: &Reports,
    cut_off: &BTreeMap<NodeId, String>,
) -> Vec<String> {
    let mut problems = Vec::new();
    let leaderless = partitions.iter().filter(|partition| partition["served"] == false).count();
    if leaderless > 0 {
        let all = partitions.len();
        problems.push(format!("{leaderless} of {all} partitions have no leader"));
    }
    for (node, member) in nodes.iter().zip(members.values()) {
        let id = node.node;
        let is_alive = member.liveness == Liveness::Alive;
        if let Some(problem) = reports.problem(NodeId(id), leaderless > 0).filter(|_| is_alive) {
            problems.push(problem);
            continue;
        }
        if let Some(diagnosis) = cut_off.get(&NodeId(id)) {
            problems.push(diagnosis.clone());
            continue;
        }
        match (member.liveness, &node.facts) {
            // The replicas of a new partition count as damaged too, which only a verdict tells.
            (Liveness::Alive, Some(facts))
                if facts.damaged > 0 && reports.verdict(NodeId(id)).is_none() =>
            {
                let damaged = facts.damaged;
                problems.push(format!("node {id} is repairing {damaged} damaged partitions"));
            }
            (Liveness::Alive, Some(_)) => {}
            (Liveness::Alive, None) if member.ports.http == 0 => {}
            (Liveness::Alive, None) => {
                problems.push(format!("node {id} is alive but does not report its state"));
            }
            (Liveness::Suspect, _) => problems.push(format!("node {id} does not answer")),
            (Liveness::Dead, _) => problems.push(format!("node {id} is dead")),
            (Liveness::Left, _) => problems.push(format!("node {id} was stopped")),
        }
    }
    for NodeOverview { node, facts, .. } in nodes {
        if let Some(version) = facts.as_ref().map(|it| &it.version).filter(|it| is_too_old(it)) {
            let advice = "which cannot share a cluster with this release: stop or upgrade it";
            problems.push(format!("node {node} runs {version}, {advice}"));
        }
    }
    let facts = nodes.iter().filter_map(|node| node.facts.as_ref());
    let versions: BTreeSet<_> = facts.map(|facts| facts.version.as_str()).collect();
    if versions.len() > 1 {
        let versions: Vec<_> = versions.into_iter().collect();
        problems.push(format!("nodes run different versions: {}", versions.join(", ")));
    }
    problems
}

fn is_too_old(version: &str) -> bool {
    let numbers = |it: &str| it.split('.').map(str::parse).collect::<Result<Vec<u32>, _>>();
    matches!((numbers(version), numbers(LAST_RELEASE)), (Ok(theirs), Ok(last)) if theirs < last)
}

/// The problems of eventual partitions. Digests that differ are none, because writes are on their
/// way.
fn eventual_problems(
    nodes: &[NodeOverview],
    eventual: Option<&EventualOverview>,
    reports: &Reports,
) -> Vec<String> {
    let mut problems = Vec::new();
    if let Some(&EventualOverview { partitions, served, .. }) = eventual
        && served < partitions
    {
        let lacking = partitions - served;
        problems.push(format!("{lacking} of {partitions} eventual partitions have no replica up"));
    }
    for (id, facts) in nodes.iter().filter_map(|it| Some((it.node, it.facts.as_ref()?.eventual?))) {
        if !facts.serves {
            problems.push(format!("node {id} serves no eventual keys: it waits for other nodes"));
        } else if facts.damaged > 0 && reports.verdict(NodeId(id)).is_none() {
            problems.push(format!("node {id} is filling {} eventual replicas", facts.damaged));
        }
    }
    problems
}

/// Completes the leaders of partitions without a replica on this node, from the nodes' own reports.
/// The highest term counts. Returns the number of partitions that each node leads.
///
/// A partition is also served if a follower says so. Its leader may have no HTTP port, or hand over
/// while the nodes answer.
fn merge_reports(
    partitions: &mut [Value],
    stats: &BTreeMap<NodeId, Option<Value>>,
) -> BTreeMap<NodeId, u64> {
    let mut claims: BTreeMap<u64, (u64, NodeId)> = BTreeMap::new();
    for (node, stats) in stats {
        let leads = stats.as_ref().and_then(|stats| stats["leads"].as_array());
        for claim in leads.into_iter().flatten() {
            if let (Some(partition), Some(term)) =
                (claim["partition"].as_u64(), claim["term"].as_u64())
            {
                let best = claims.entry(partition).or_insert((term, *node));
                *best = (*best).max((term, *node));
            }
        }
    }
    let followed = stats.values().flatten().filter_map(|stats| stats["follows"].as_array());
    let followed: BTreeSet<_> = followed.flatten().filter_map(Value::as_u64).collect();
    let mut led = BTreeMap::new();
    for facts in partitions {
        let id = facts["partition"].as_u64().expect("a partition has an id");
        let (claim, is_followed) = (claims.get(&id), followed.contains(&id));
        facts["served"] = (claim.is_some() || is_followed).into();
        if let Some((term, node)) = claim {
            facts["leader"] = cluster::name(*node).into();
            facts["term"] = (*term).into();
            *led.entry(*node).or_default() += 1;
        } else if !is_followed {
            facts["leader"] = Value::Null;
        }
    }
    led
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_report_with_the_highest_term_wins() {
        let mut partitions: Vec<_> =
            (1..=3).map(|id| json!({"partition": id, "leader": "node-9", "term": 1})).collect();
        let leads = |claims: &[(u64, u64)]| {
            let claim = |(id, term): &(u64, u64)| json!({"partition": id, "term": term});
            Some(json!({"leads": claims.iter().map(claim).collect::<Vec<_>>()}))
        };
        let stats = BTreeMap::from([
            (NodeId(1), leads(&[(1, 4), (2, 7)])),
            (NodeId(2), leads(&[(1, 5)])),
            (NodeId(3), None),
        ]);
        let led = merge_reports(&mut partitions, &stats);
        let leaders: Vec<_> = partitions.iter().map(|facts| facts["leader"].clone()).collect();
        assert_eq!(leaders, [json!("node-2"), json!("node-1"), Value::Null]);
        assert_eq!(led, BTreeMap::from([(NodeId(1), 1), (NodeId(2), 1)]));
    }

    #[test]
    fn a_partition_in_a_handover_is_no_problem() {
        let mut partitions = [1, 2].map(|id| json!({"partition": id, "leader": null}));
        let stats = BTreeMap::from([(NodeId(1), Some(json!({"leads": [], "follows": [1]})))]);
        merge_reports(&mut partitions, &stats);
        let problems =
            problems(&[], &partitions, &BTreeMap::new(), &Reports::new(&stats), &BTreeMap::new());
        assert_eq!(problems, ["1 of 2 partitions have no leader"]);
    }
}
