//! Notices settings that have drifted apart, and backups that have ended.
//!
//! `GET /status` compares all nodes. For its metrics, each node regularly compares itself with the
//! next one, so any difference shows somewhere at the cost of one request for each node.

mod differences;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use driftless_core::NodeId;
use driftless_core::ring::{NodeRole, Ring};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::memory_settings::MemorySettings;
use super::{cluster, peers};
use crate::protocols::context::Context;
pub(super) use differences::compared;
use differences::{Difference, Known};

/// The field of `GET /stats` that only members get.
const FINGERPRINTS: &str = "fingerprints";
/// The pause before the first regular comparison. It doubles until another node has answered.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// The time limit for reading the user `default`, which needs a leader.
const USER_TIMEOUT: Duration = Duration::from_millis(500);

/// The statistics of each node that was asked, if it has answered.
type Stats = BTreeMap<NodeId, Option<Value>>;

/// Adds the settings that others compare to the statistics of this node.
pub(super) fn add_settings(context: &Context, stats: &mut Value) {
    stats["memory_settings"] = json!(MemorySettings::of(context));
    stats["trusted"] = json!(context.tls.trusted());
    stats["had_backups"] = context.status.drift.had_backups().into();
}

/// Adds what only another member may see.
pub(super) fn add_fingerprints(context: &Context, stats: &mut Value) {
    stats[FINGERPRINTS] = json!(context.links.fingerprints);
}

/// The statistics of some nodes, and the differences between their settings.
pub(super) struct Survey {
    /// They have no fingerprints, so clients may see them.
    pub(super) stats: Stats,
    differences: Vec<Difference>,
}

impl Survey {
    /// Asks this node, and those others that are up and `wanted`.
    pub(super) async fn take(context: &Context, wanted: impl Fn(NodeId) -> bool) -> Self {
        let mut stats = peers::get_some(context, &peers::dated("/stats"), wanted).await;
        let mut own = cluster::own_stats(context);
        add_fingerprints(context, &mut own);
        stats.insert(context.node, Some(own));

        let status = &context.status;
        let ring = context.status.ring();
        let mut nodes: BTreeMap<NodeId, Known> = BTreeMap::new();
        for (node, stats) in &mut stats {
            let Some(stats) = stats.as_mut().and_then(Value::as_object_mut) else { continue };
            if stats.get("had_backups") == Some(&Value::Bool(true)) {
                status.drift.note_backups();
            }
            let known = Known {
                fingerprints: read(stats.remove(FINGERPRINTS).as_ref()).unwrap_or_default(),
                memory: read(stats.get("memory_settings")).filter(|_| !is_gateway(&ring, *node)),
                trusted: read(stats.get("trusted")).unwrap_or_default(),
                tls: None,
            };
            nodes.insert(*node, known);
        }
        for (node, member) in status.members() {
            if cluster::is_up(member.liveness) {
                nodes.entry(node).or_default().tls = status.drift.announced(node).tls;
            }
        }
        Self { stats, differences: differences::among(&nodes) }
    }

    /// The notes for `GET /status`.
    pub(super) async fn notes(&self, context: &Context) -> Vec<String> {
        let mut notes = Vec::new();
        for difference in &self.differences {
            let is_password = difference.setting == "password";
            let effect = if is_password { effect_of_passwords(context).await } else { "" };
            notes.push(format!("{difference}{effect}"));
        }
        if context.status.backups_have_ended() {
            notes.push(
                "the cluster had scheduled backups, but no node writes them now: give a node \
                 backup-dir and a backup-every-s above 0, or allow-no-backups"
                    .to_owned(),
            );
        }
        notes
    }
}

/// Compares this node with the next one, for ever.
pub(crate) async fn watch(context: Arc<Context>) {
    let mut pause = FIRST_PAUSE;
    loop {
        sleep(pause).await;
        let next = next_node(&context);
        let survey = Survey::take(&context, |node| Some(node) == next).await;
        let differing = survey.differences.iter().map(|it| it.setting).collect();
        context.status.drift.set_differing(differing);
        let has_reply = survey.stats.values().flatten().count() > 1;
        pause = if has_reply { LONGEST_PAUSE } else { LONGEST_PAUSE.min(2 * pause) };
    }
}

/// The next node in the circle of those that have all compared settings, and report them.
fn next_node(context: &Context) -> Option<NodeId> {
    let status = &context.status;
    let ring = context.status.ring();
    let members = status.members().into_iter();
    let reachable = members.filter(|(_, it)| cluster::is_up(it.liveness) && it.ports.http > 0);
    reachable
        .map(|(node, _)| node)
        .filter(|node| *node != context.node && !is_gateway(&ring, *node))
        .filter(|node| status.drift.announced(*node).tls.is_some())
        .min_by_key(|node| (*node < context.node, *node))
}

fn is_gateway(ring: &Ring, node: NodeId) -> bool {
    ring.member(node).is_some_and(|(member, _)| member.role == NodeRole::Gateway)
}

/// A field of the statistics.
fn read<T: DeserializeOwned>(field: Option<&Value>) -> Option<T> {
    T::deserialize(field?).ok()
}

/// What different values of `password` mean for logins, as the end of a note.
async fn effect_of_passwords(context: &Context) -> &'static str {
    let mut session = context.local_clients.open_own();
    let user = timeout(USER_TIMEOUT, session.run_uncounted(&["ACL", "GETUSER", "default"])).await;
    let Ok(Ok(user)) = user else { return "" };
    match user.to_json()[1].as_array() {
        Some(flags) if flags.contains(&json!("settingspass")) => {
            ". Each node accepts only its own for the user default"
        }
        Some(_) => {
            ". Logins do not depend on it while the cluster stores the passwords of default: give \
             all nodes the same one before `ACL SETUSER default settingspass`"
        }
        None => "",
    }
}
