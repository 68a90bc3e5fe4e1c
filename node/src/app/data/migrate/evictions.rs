//! Whether the source evicts keys. Two sides can be equal because both have lost them.

use std::collections::BTreeMap;
use std::io;

use serde::{Deserialize, Serialize};

use super::shard::Shard;

/// The counters at one moment, by the addresses of the servers that show one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Evictions(BTreeMap<String, u64>);

impl Evictions {
    pub(super) fn of(shards: &[Shard]) -> io::Result<Self> {
        let mut counters = BTreeMap::new();
        for shard in shards {
            let stats = shard.contact().and_then(|mut it| it.connection.info_if_any("stats"));
            let stats = stats.map_err(|error| shard.blame(&error))?;
            let counter = stats.get("evicted_keys").and_then(|it| it.parse::<u64>().ok());
            counters.extend(counter.map(|counter| (shard.address(), counter)));
        }
        Ok(Self(counters))
    }

    /// The keys that were evicted between two moments. A failover or a restart hides some.
    pub(super) fn until(&self, later: &Self) -> u64 {
        let rise = |(address, now): (&String, &u64)| now.checked_sub(*self.0.get(address)?);
        later.0.iter().filter_map(rise).sum()
    }

    /// The sentence to append to a verdict, if there were any.
    pub(super) fn remark(&self, shards: &[Shard], period: &str) -> io::Result<String> {
        Ok(match self.until(&Self::of(shards)?) {
            0 => String::new(),
            count => format!(" Keys that the source evicted {period}: {count}."),
        })
    }
}
