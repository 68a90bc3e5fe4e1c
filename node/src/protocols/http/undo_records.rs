//! Which flushes are undone: `POST /undos` records that at this node, and the status reads the
//! records of all nodes. So one node that has a record is enough.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::{Extension, Json};
use driftless_core::placement::KeyspaceSet;
use driftless_core::ring::Ring;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::body;
use super::files::Administrator;
use super::problem::Problem;
use crate::protocols::context::Context;
use crate::protocols::session::Sessions;
use crate::status::overview::FlushFacts;
use crate::status::overview::undo::{FlushTime, UndoRecord, Undone};
use crate::system::clock;

/// `POST /undos`
pub(super) async fn add(
    State(context): State<Arc<Context>>,
    _: Administrator,
    Extension(sessions): Extension<Arc<Sessions>>,
    request: Request,
) -> Result<Json<Value>, Problem> {
    let mut record: UndoRecord = body::read(&sessions, request, body::SHORT).await?;
    // The status shows this time, and not every number is a date.
    record.at_ms = record.at_ms.min(clock::wall().0);
    let ledger = context.runtime_settings.retention().ledger.clone();
    ledger.note_undo(record);
    // The record outlasts a crash of the process right after the reply.
    _ = tokio::task::spawn_blocking(move || ledger.save()).await;
    Ok(Json(json!({"status": "ok"})))
}

/// The records of a cluster.
#[derive(Debug, Default)]
pub(super) struct Undos<'a> {
    records: &'a [UndoRecord],
    eventual: KeyspaceSet,
}

/// The records in the statistics of some nodes, oldest first.
pub(super) fn of_cluster<'a>(stats: impl Iterator<Item = &'a Value>) -> Vec<UndoRecord> {
    let of_node = |stats: &Value| Vec::<UndoRecord>::deserialize(&stats["undos"]);
    Vec::from_iter(stats.flat_map(of_node).flatten().collect::<BTreeSet<_>>())
}

impl<'a> Undos<'a> {
    pub(super) fn new(records: &'a [UndoRecord], ring: &Ring) -> Self {
        Self { records, eventual: ring.eventual_keyspaces() }
    }

    /// The Unix time at which a flush of a client was undone, in all keyspaces that can be.
    pub(super) fn of_listed(&self, flush: &FlushFacts) -> Option<u64> {
        self.of(FlushTime::Sent(flush.at_ms), Some(flush.keyspaces()))
    }

    /// The same for a flush of which only the time in the logs is known.
    pub(super) fn of_unlisted(&self, at_ms: u64) -> Option<u64> {
        self.of(FlushTime::Logged(at_ms), None)
    }

    fn of(&self, time: FlushTime, flushed: Option<KeyspaceSet>) -> Option<u64> {
        let undone = Undone::find(self.records, time, flushed)?;
        undone.left(undone.flushed, self.eventual).is_empty().then_some(undone.at_ms)
    }
}
