//! `GET /keys/largest`: the keys and prefixes that take the most memory, from a sample.
//!
//! SCAN walks a partition in the order of a seeded hash. So its first keys are a random sample, and
//! its cursor says which part of the partition they are. MEMORY USAGE measures each key in constant
//! time. All commands run as the client, so its ACL applies.

mod tally;

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::{Extension, Json};
use driftless_core::command::PLACE_BITS;
use driftless_core::ids::KEYSPACES;
use driftless_core::ring::Ring;
use driftless_core::{Keyspace, PartitionId};
use serde::Deserialize;
use serde_json::{Value, json};

use super::key;
use super::problem::Problem;
use crate::answer::Answer;
use crate::doors::context::Context;
use crate::doors::session::Sessions;
use crate::local_client::{CommandError, Session, starts_with};
use tally::{Coverage, Tally};

/// Default number of keys that a sample visits.
const KEYS: u64 = 2_000;
/// Largest number of keys that a sample visits.
const MOST_KEYS: u64 = 50_000;
/// A sample skips partitions rather than visit fewer keys in each.
const LEAST_KEYS_OF_A_PARTITION: u64 = 32;
/// Keys in one pipeline. The pipe of a session has room for all their answers.
const STEP: usize = 128;
/// A sample ends early once it has read this many bytes of names.
const MOST_NAME_BYTES: usize = 8 << 20;
/// The places of SCAN in a partition: see [`driftless_core::store::Store::scan`].
const PLACES: u64 = 1 << 40;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LargestQuery {
    #[serde(default)]
    keyspace: u8,
    /// It may be any bytes, so [`key::from_query`] reads it.
    #[serde(rename = "prefix")]
    _prefix: Option<String>,
    count: Option<u64>,
}

/// `GET /keys/largest`
pub(super) async fn largest(
    State(context): State<Arc<Context>>,
    Extension(sessions): Extension<Arc<Sessions>>,
    uri: Uri,
    headers: HeaderMap,
    query: Result<Query<LargestQuery>, QueryRejection>,
) -> Result<Json<Value>, Problem> {
    let Query(LargestQuery { keyspace, count, .. }) =
        query.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    if keyspace >= KEYSPACES {
        return Err(Problem::bad_request(format!("keyspace must be below {KEYSPACES}")));
    }
    let count = count.unwrap_or(KEYS).clamp(1, MOST_KEYS);
    let plan = Plan::new(&context.status.ring(), Keyspace(keyspace), count);
    let prefix = key::from_query(&uri, "prefix=");

    let mut session = sessions.session(&headers).await?;
    if keyspace > 0 {
        session.run(&["SELECT", &keyspace.to_string()]).await?;
    }
    let report = Sampler::new(&mut session, &prefix).run(&plan).await;
    // Later requests of the connection use this session too.
    if keyspace > 0 {
        session.run(&["SELECT", "0"]).await?;
    }
    report.map(Json).map_err(|error| match error {
        CommandError::Forbidden(_) => Problem::new(
            StatusCode::FORBIDDEN,
            "This needs the permissions +scan +memory|usage, for all keys with this prefix",
        ),
        other => other.into(),
    })
}

/// Where a sample looks.
struct Plan {
    /// The partitions that may have keys of the keyspace.
    partitions: Vec<PartitionId>,
    /// The number of keys to visit in all.
    count: u64,
}

impl Plan {
    fn new(ring: &Ring, keyspace: Keyspace, count: u64) -> Self {
        let partitioning = ring.partitioning_for(keyspace);
        let partitions = match partitioning.whole(keyspace) {
            Some(only) => vec![only],
            None => partitioning.each_partition().collect(),
        };
        Self { partitions, count }
    }

    /// The partitions to visit, evenly spaced, each with its number of keys.
    fn visits(&self) -> impl Iterator<Item = (PartitionId, u64)> {
        let all = self.partitions.len();
        let chosen = ((self.count / LEAST_KEYS_OF_A_PARTITION) as usize).clamp(1, all);
        (0..chosen).map(move |at| (self.partitions[at * all / chosen], self.count / chosen as u64))
    }
}

/// Takes one sample.
struct Sampler<'a> {
    session: &'a mut Session,
    prefix: &'a [u8],
    tally: Tally,
    name_bytes: usize,
}

impl<'a> Sampler<'a> {
    fn new(session: &'a mut Session, prefix: &'a [u8]) -> Self {
        Self { session, prefix, tally: Tally::new(prefix.len()), name_bytes: 0 }
    }

    async fn run(mut self, plan: &Plan) -> Result<Value, CommandError> {
        // A user with other key patterns is refused here, and so adds only one entry to ACL LOG.
        self.session.run(&[&b"MEMORY"[..], b"USAGE", self.prefix]).await?;
        for (partition, count) in plan.visits() {
            if self.name_bytes < MOST_NAME_BYTES {
                let coverage = self.visit(partition, count).await?;
                self.tally.end_partition(coverage);
            }
        }
        let mut report = self.tally.estimates(plan.partitions.len());
        let mut largest = Vec::new();
        for (name, bytes) in self.tally.largest() {
            // The type is an extra, which the user may lack the permission for.
            let kind = self.session.run(&[&b"TYPE"[..], name]).await.ok().map(|it| it.to_json());
            let (key, length) = (key::to_json(tally::shown(name)), name.len());
            largest.push(json!({"key": key, "key_length": length, "type": kind, "bytes": bytes}));
        }
        report["largest"] = largest.into();
        Ok(report)
    }

    /// Measures the keys with the prefix among the first `count` of a partition.
    async fn visit(&mut self, id: PartitionId, mut count: u64) -> Result<Coverage, CommandError> {
        let (pattern, mut cursor) = (starts_with(self.prefix), u64::from(id.0) << PLACE_BITS);
        loop {
            let step = count.min(STEP as u64);
            let (next, names) = self.session.scan(cursor, &pattern, step).await?;
            for names in names.chunks(STEP) {
                self.measure(names).await?;
            }
            (cursor, count) = (next, count - step);
            let place = cursor % (1 << PLACE_BITS);
            if place == 0 {
                return Ok(Coverage::Whole);
            }
            if count == 0 || self.name_bytes >= MOST_NAME_BYTES {
                return Ok(Coverage::Part { visited: place, of: PLACES });
            }
        }
    }

    async fn measure(&mut self, names: &[Vec<u8>]) -> Result<(), CommandError> {
        for name in names {
            self.session.put(&[&b"MEMORY"[..], b"USAGE", name]);
            self.name_bytes += name.len();
        }
        self.session.send().await?;
        // All answers are read even after an error, so that the session stays in step.
        let mut outcome = Ok(());
        for name in names {
            match self.session.answer().await? {
                Answer::Integer(bytes) => self.tally.add(name, bytes.unsigned_abs()),
                Answer::Error(error) if error.starts_with("NOPERM") => {
                    outcome = Err(CommandError::Forbidden(error));
                }
                Answer::Error(error) => outcome = Err(CommandError::Unavailable(error)),
                // The key was deleted meanwhile.
                _ => {}
            }
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn visits(partitions: u32, count: u64) -> Vec<(u32, u64)> {
        let plan = Plan { partitions: (1..=partitions).map(PartitionId).collect(), count };
        plan.visits().map(|(id, count)| (id.0, count)).collect()
    }

    #[test]
    fn a_plan_visits_at_most_its_count() {
        assert_eq!(visits(1, 2_000), [(1, 2_000)]);
        assert_eq!(visits(3, 100), [(1, 33), (2, 33), (3, 33)]);
        assert_eq!(visits(1_000, 128), [(1, 32), (251, 32), (501, 32), (751, 32)]);
        assert_eq!(visits(16, 1), [(1, 1)]);
    }
}
