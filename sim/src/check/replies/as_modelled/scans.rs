//! Follows scans from step to step. Any client may take the next step of one.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::resp::Value;

use super::fits::page;
use super::request::{Fingerprint, Request};
use crate::check::model::database::Bytes;
use crate::check::observe::Moment;

/// A scan so far.
#[derive(Debug)]
pub(super) struct Progress {
    /// No step has read the keys before this moment.
    pub(super) since: Moment,
    pub(super) names: BTreeSet<Bytes>,
}

/// The scans under way, by their keyspaces and their next steps.
#[derive(Debug, Default)]
pub(super) struct Scans(BTreeMap<(u8, Fingerprint), Progress>);

impl Scans {
    /// A step has got its reply. Returns the whole scan if it ends there.
    pub(super) fn step(
        &mut self,
        step: &Request,
        since: Moment,
        got: &Value<'_>,
    ) -> Option<Progress> {
        let (cursor, elements) = page(got)?;
        let place = 1 + step.spec.keys.len();
        let mut name = (step.keyspace, step.fingerprint());
        let first = (step.words[place] == b"0").then(|| Progress { since, names: BTreeSet::new() });
        let mut progress = first.or_else(|| self.0.remove(&name))?;
        progress.since = progress.since.min(since);
        for element in elements {
            if let Value::Bulk(name) = element {
                progress.names.insert(name.to_vec());
            }
        }
        if cursor == b"0" {
            return Some(progress);
        }
        name.1[place] = cursor.to_vec();
        self.0.insert(name, progress);
        None
    }
}
