//! What an engine has learned from the runs of scripts. It only saves attempts and waits.

use alloc::collections::{BTreeMap, BTreeSet};

use xxhash_rust::xxh3::xxh3_64;

use crate::command::Spec;
use crate::context::Context;
use crate::engine::clients::scripts::MAX_REMEMBERED;
use crate::ids::Keyspace;
use crate::resp::Args;
use crate::time::{Instant, Span};

/// After this time, a script gets another chance to stay in its partition.
const ROAMS_FOR: Span = Span::millis(10_000);

/// A script, by the hash of the first argument of its commands.
type Name = u64;

#[derive(Debug, Default)]
pub(in crate::engine::clients) struct Learned {
    /// The scripts that have written. They are not tried as reads any more.
    writers: BTreeSet<Name>,
    /// When scripts have left their partitions, by whether their keys were placed together.
    roamers: BTreeMap<(Name, bool), Instant>,
}

impl Learned {
    pub(in crate::engine::clients) fn writes(&self, args: &Args<'_>) -> bool {
        self.writers.contains(&xxh3_64(args.at(1)))
    }

    pub(super) fn note_write(&mut self, args: &Args<'_>, context: &Context<'_>) {
        if self.writers.len() == MAX_REMEMBERED.within(&context.config.limits) {
            self.writers.clear();
        }
        self.writers.insert(xxh3_64(args.at(1)));
    }

    /// Whether a script is likely to leave the partition of its declared keys.
    pub(in crate::engine::clients) fn roams(
        &self,
        call: (&Spec, Keyspace, &Args<'_>),
        context: &Context<'_>,
    ) -> bool {
        let last = (!self.roamers.is_empty()).then(|| self.roamers.get(&kind_of(call, context)));
        last.flatten().is_some_and(|at| context.now.mono.since(*at) < ROAMS_FOR)
    }

    pub(in crate::engine::clients) fn note_roaming(
        &mut self,
        call: (&Spec, Keyspace, &Args<'_>),
        context: &Context<'_>,
    ) {
        if self.roamers.len() == MAX_REMEMBERED.within(&context.config.limits) {
            self.roamers.clear();
        }
        self.roamers.insert(kind_of(call, context), context.now.mono);
    }
}

/// The same script may stay at home for a client with hash tags, and leave for one without.
fn kind_of(
    (spec, keyspace, args): (&Spec, Keyspace, &Args<'_>),
    Context { partitioning, .. }: &Context<'_>,
) -> (Name, bool) {
    let mut names = spec.keys_in(args).map(|(at, _)| args.at(at));
    let is_tagged = names.next().is_some_and(|name| partitioning.tag_of(name) != name);
    (xxh3_64(args.at(1)), is_tagged || partitioning.whole(keyspace).is_some())
}
