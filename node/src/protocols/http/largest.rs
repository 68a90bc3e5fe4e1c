//! `GET /keys/largest`: the keys and prefixes that take the most memory.
//!
//! Each partition names its largest keys, and a weighted sample of the others. MEMORY USAGE
//! measures each in constant time. All commands run as the client, so its ACL applies.

mod tally;

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::{Extension, Json};
use driftless_core::command::{Counting, PLACE_BITS};
use driftless_core::{Keyspace, PartitionId};
use serde::Deserialize;
use serde_json::{Value, json};

use super::problem::Problem;
use super::{key, keyspace};
use crate::local_client::{CommandError, Session, unexpected};
use crate::protocols::context::Context;
use crate::protocols::session::Sessions;
use crate::reply::Reply;
use tally::Tally;

/// Default number of keys that a sample visits.
const KEYS: u64 = 2_000;
/// Largest number of keys that a sample visits.
const MAX_KEYS: u64 = 50_000;
/// Keys in one pipeline. The pipe of a session has room for all their replies.
const STEP: usize = 128;
/// Longest name that fits into the head of a request, when it is percent-encoded.
const MAX_NAME_BYTES: usize = 16 << 10;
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
    let keyspace = keyspace::numbered(keyspace)?;
    let count = count.unwrap_or(KEYS).clamp(1, MAX_KEYS);
    let partitions = partitions_of(&context, keyspace);
    let prefix = key::from_query(&uri, "prefix=");

    let mut session = sessions.session(&headers).await?;
    keyspace::enter(&mut session, keyspace).await?;
    let mut report = Sampler::new(&mut session, &prefix).run(&partitions, count).await;
    if partitions != partitions_of(&context, keyspace) {
        report = Err(CommandError::Unavailable("TRYAGAIN a resharding has moved the keys".into()));
    }
    keyspace::leave(&mut session, keyspace).await?;
    report.map(Json).map_err(|error| match error {
        CommandError::Forbidden(_) => Problem::new(
            StatusCode::FORBIDDEN,
            "This needs the permissions +scan +memory|usage, for all keys with this prefix",
        ),
        other => other.into(),
    })
}

/// The partitions that may have keys of a keyspace.
fn partitions_of(context: &Context, keyspace: Keyspace) -> Vec<PartitionId> {
    let partitioning = *context.status.ring().partitioning_for(keyspace);
    let only = partitioning.whole(keyspace);
    only.map_or_else(|| partitioning.each_partition().collect(), |only| vec![only])
}

/// A key of the sample, and the number of keys that it stands for.
struct Drawn<'a> {
    name: &'a [u8],
    weight: u64,
}

/// Takes one sample.
struct Sampler<'a> {
    session: &'a mut Session,
    prefix: &'a [u8],
    tally: Tally,
    has_gaps: bool,
}

impl<'a> Sampler<'a> {
    fn new(session: &'a mut Session, prefix: &'a [u8]) -> Self {
        Self { session, prefix, tally: Tally::new(prefix.len()), has_gaps: false }
    }

    async fn run(mut self, partitions: &[PartitionId], count: u64) -> Result<Value, CommandError> {
        // A user with other key patterns is refused here, and so adds only one entry to ACL LOG.
        self.session.run_uncounted(&[&b"MEMORY"[..], b"USAGE", self.prefix]).await?;
        let count = count.div_ceil(partitions.len() as u64);
        for id in partitions {
            let mut cursor = self.step(u64::from(id.0) << PLACE_BITS, count).await?;
            while !cursor.is_multiple_of(PLACES) {
                cursor = self.step(cursor, count).await?;
            }
        }
        let mut report = self.tally.estimates();
        report["exact"] = (!self.has_gaps).into();
        let mut largest = Vec::new();
        for (name, bytes) in self.tally.largest() {
            // The type is an extra, which the user may lack the permission for.
            let kind =
                self.session.run_uncounted(&[&b"TYPE"[..], name]).await.ok().map(|it| it.to_json());
            let key = key::to_json(tally::shown(name));
            let length = name.len();
            let mut row = json!({"key": key, "key_length": length, "type": kind, "bytes": bytes});
            if tally::shown(name).len() < length && length <= MAX_NAME_BYTES {
                row["whole_key"] = key::to_json(name);
            }
            largest.push(row);
        }
        report["largest"] = largest.into();
        Ok(report)
    }

    /// Measures the next keys of a partition that gives about `count` in all. Returns its cursor.
    async fn step(&mut self, cursor: u64, count: u64) -> Result<u64, CommandError> {
        self.session.forget_replies();
        let from = cursor.to_string();
        let max = count.to_string();
        let command = [b"SCAN", from.as_bytes(), b"SAMPLE", max.as_bytes(), self.prefix];
        let parts = match self.session.run_uncounted(&command).await {
            Ok(Reply::Array(parts)) => parts,
            Ok(other) => return Err(unexpected(&other)),
            Err(error) => return Err(error),
        };
        let [Reply::Integer(next), Reply::Integer(gaps), Reply::Array(keys)] = &parts[..] else {
            return Err(unexpected(&Reply::Array(parts)));
        };
        self.has_gaps |= *gaps > 0;
        for keys in keys.chunks(2 * STEP) {
            let keys = keys.chunks(2).map(|pair| match pair {
                [Reply::Bulk(name), Reply::Integer(weight)] => {
                    Ok(Drawn { name, weight: weight.unsigned_abs() })
                }
                _ => Err(unexpected(&pair[0])),
            });
            let keys: Vec<_> = keys.collect::<Result<_, _>>()?;
            self.measure(&keys).await?;
        }
        Ok(next.cast_unsigned())
    }

    async fn measure(&mut self, keys: &[Drawn<'_>]) -> Result<(), CommandError> {
        for key in keys {
            self.session.put_as(Counting::Uncounted, &[&b"MEMORY"[..], b"USAGE", key.name]);
        }
        self.session.send().await?;
        // All replies are read even after an error, so that the session stays in step.
        let mut outcome = Ok(());
        for key in keys {
            match self.session.reply().await? {
                Reply::Integer(bytes) => {
                    self.tally.add(key.name, bytes.unsigned_abs(), key.weight);
                }
                Reply::Error(error) if error.starts_with("NOPERM") => {
                    outcome = Err(CommandError::Forbidden(error));
                }
                Reply::Error(error) => outcome = Err(CommandError::Unavailable(error)),
                // The key was deleted meanwhile.
                _ => {}
            }
        }
        outcome
    }
}
