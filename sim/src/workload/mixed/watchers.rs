//! Clients that change many keys at once, in a keyspace of their own, and watch the changes. They
//! move between nodes, and resume where they were.

use std::collections::BTreeMap;

use driftless_core::PartitionId;
use driftless_core::store::Version;

use crate::check::watch_guarantees::{self, ChangesRequest};
use crate::check::{Moment, OperationId};
use crate::connections::Clients;
use crate::connections::client::role;
use crate::coverage::Situation;
use crate::coverage::excuse::Excuse;
use crate::workload::mixed::Mixed;
use crate::workload::mixed::other_commands::OnReply;
use crate::workload::mixed::scripts::{send_in_script, wants_script};

/// By partition, the version after which a client continues; `None`: from now on.
#[derive(Debug, Default)]
pub(crate) struct Watch(BTreeMap<PartitionId, Option<Version>>, Origins);

/// When the client has sent the first request that gave it each version.
type Origins = BTreeMap<(PartitionId, Version), Moment>;

impl Mixed {
    /// Makes a client watch changes.
    pub(super) fn start_watching(&mut self, client: usize, clients: &mut Clients<'_>) {
        let state = &mut clients.connections[client];
        state.tasks |= role::WATCHES;
        self.watches[client] = Some(Watch::default());
        state.in_cluster_mode = false;
        state.read_only = false;
        clients.checkers.watch_changes();
    }

    /// Ends the watching of a client, and disconnects it. Returns whether it was watching.
    pub(super) fn stop_watching(&mut self, client: usize, clients: &mut Clients<'_>) -> bool {
        let watched = self.watches[client].take().is_some();
        if watched {
            clients.connections[client].tasks &= !role::WATCHES;
            clients.disconnect_client(client);
        }
        watched
    }

    /// A watching client changes keys, or asks for changes.
    pub(super) fn watch(&mut self, client: usize, clients: &mut Clients<'_>) {
        if clients.machines.rngs.extras.chance(2, 5) {
            return change_many_keys(client, clients);
        }
        let first = clients.machines.partitioning().first().0;
        let end = clients.machines.partitioning().end().0;
        let rng = &mut clients.machines.rngs.extras;
        let partition = PartitionId(rng.between(first.into(), u64::from(end) - 1) as u32);
        let count = rng.between(1, 8) as usize;
        let tag = (clients.options.workload.goes_on && rng.chance(1, 4)).then_some("{w1}");
        let watch = self.watches[client].as_ref();
        let after = watch.and_then(|watch| *watch.0.get(&partition)?);
        let last = clients.checkers.watched_changes().last(partition);
        let place = after.map_or("$".to_string(), |place| place.0.to_string());
        let pattern = tag.map_or_default(|tag| format!("MATCH {tag}*"));
        let line = format!("CHANGES {} {place} COUNT {count} {pattern}", partition.0);
        let parts: Vec<_> = line.split_whitespace().map(str::as_bytes).collect();
        clients.send_unrecorded(
            client,
            &parts,
            OnReply::Changes(ChangesRequest { partition, after, count, tag, last }),
        );
    }

    /// Checks the reply to a request for changes.
    pub(super) fn check_changes(
        &mut self,
        client: usize,
        request: ChangesRequest,
        response: &[u8],
        clients: &mut Clients<'_>,
    ) {
        let partition = request.partition;
        let (sent, _) = clients.flight(client);
        let origin =
            self.watches[client].as_ref().and_then(|it| it.1.get(&(partition, request.after?)));
        let is_forked =
            clients.checkers.losses().has_forked_since(partition, *origin.unwrap_or(&sent));
        let next = match clients.checkers.watched_changes().check_reply(&request, response) {
            // The reported changes may be lost, and others may have taken their place.
            Err(_) if Excuse::LostWrite.count_if(is_forked) => None,
            Err(what) => {
                return clients.report_violation(watch_guarantees::NAME, what);
            }
            Ok(Some(reply)) => {
                if reply.behind {
                    clients.counts.coverage.reach(Situation::WatcherBehind);
                }
                Some(reply.next)
            }
            // The server has dropped the following changes: it starts again from now.
            Ok(None) if response.starts_with(b"-GONE") => None,
            Ok(None) => request.after,
        };
        if let Some(watch) = &mut self.watches[client] {
            watch.0.insert(partition, next);
            if let Some(next) = next {
                watch.1.entry((partition, next)).or_insert(sent);
            }
        }
    }
}

/// Sends one write, which usually changes several keys.
fn change_many_keys(client: usize, clients: &mut Clients<'_>) {
    let clears_all = clients.options.workload.watchers == clients.options.workload.clients;
    let rng = &mut clients.machines.rngs.extras;
    let tag = rng.up_to(2);
    let name = |number: u64| format!("{{w{tag}}}{number}");
    let names: Vec<_> = (0..5).map(name).collect();
    let first = rng.up_to(2) as usize;
    let [one, two, three] = [&names[first], &names[first + 1], &names[first + 2]];
    let value = format!("v{}", rng.up_to(1 << 30));
    let span = rng.between(10, 2_000).to_string();
    let words: &[&str] = match rng.up_to(11) {
        0..=3 => &["MSET", one, &value, two, &value, three, &value],
        4 => &["MSETNX", one, &value, two, &value],
        5 | 6 => &["DEL", one, two, three],
        7 => &["RENAME", one, two],
        8 => &["COPY", one, two, "REPLACE"],
        9 => &["SET", one, &value, "PX", &span],
        10 => &["PEXPIRE", one, &span],
        _ if clears_all => &["FLUSHALL"],
        _ => &["FLUSHDB"],
    };
    let parts: Vec<_> = words.iter().map(|word| word.as_bytes()).collect();
    if parts.len() > 1 && wants_script(clients) {
        return send_in_script(client, &parts, (OperationId(0), 0), clients);
    }
    clients.send_unrecorded(client, &parts, OnReply::ManyKeys);
}

/// The reply to a write of [`change_many_keys`].
pub(super) fn count_many_keys(reply: &[u8], clients: &mut Clients<'_>) {
    // `+OK`, or the number of removed keys.
    if matches!(reply, [b'+', ..] | [b':', b'2'..=b'9', ..]) {
        clients.counts.coverage.reach(Situation::ManyKeysChanged);
    }
}
