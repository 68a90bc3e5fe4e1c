//! Counts how often each row of the command table was applied. A swarm of enough seeds fails if one
//! never was.

use driftless_core::command::{CommandId, Spec};

use crate::generate::grammar::{GRAMMAR, Sender};

/// This number of seeds reaches every row. The rarest, RING REMOVE, comes once in about 200 seeds.
pub const ENOUGH_SEEDS: u64 = 3_000;

/// How often a row was applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Count {
    replies: u32,
    errors: u32,
    /// Its operations in the logs that a model has followed.
    logged: u32,
}

/// A count for each row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowCounts {
    counts: [Count; CommandId::COUNT],
    /// The writes that a model has carried out.
    pub modelled: u64,
    /// Those of them after which it was unsure of the keys.
    pub unsure: u64,
}

impl Default for RowCounts {
    fn default() -> Self {
        Self { counts: [Count::default(); _], modelled: 0, unsure: 0 }
    }
}

impl RowCounts {
    /// A client has got a reply in RESP.
    pub(crate) fn replied(&mut self, spec: &Spec, reply: &[u8]) {
        let count = &mut self.counts[spec.id.at()];
        match reply {
            b"+QUEUED\r\n" => {}
            [b'-', ..] => count.errors += 1,
            _ => count.replies += 1,
        }
    }

    /// A log has committed a command.
    pub(crate) fn logged(&mut self, spec: &Spec) {
        self.counts[spec.id.at()].logged += 1;
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, others: &Self) {
        self.modelled += others.modelled;
        self.unsure += others.unsure;
        for (own, other) in self.counts.iter_mut().zip(others.counts) {
            own.replies = own.replies.saturating_add(other.replies);
            own.errors = own.errors.saturating_add(other.errors);
            own.logged = own.logged.saturating_add(other.logged);
        }
    }

    /// The name of each row that the simulator can apply, and how often it has. Errors count only
    /// for a row that has no other reply here.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, u32)> + '_ {
        GRAMMAR.rows.values().filter_map(|row| {
            let Count { replies, errors, logged } = self.counts[row.spec.id.at()];
            let count = match row.sender {
                Sender::Any | Sender::Last | Sender::Wraps | Sender::Others => replies,
                Sender::Fails => replies.saturating_add(errors),
                Sender::Internal => logged,
                Sender::Node => return None,
            };
            Some((row.spec.name, count))
        })
    }

    /// The rows that were never applied.
    pub fn missing(&self) -> Vec<&'static str> {
        self.iter().filter(|(_, count)| *count == 0).map(|(name, _)| name).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generate::spec_of;

    #[test]
    fn an_error_counts_only_for_a_row_without_other_answers() {
        let mut rows = RowCounts::default();
        let replies = [("GET k", "-ERR"), ("SYNC", "-ERR"), ("DEL k", ":0"), ("TTL k", "+QUEUED")];
        for (line, reply) in replies {
            let spec = spec_of(&line.split(' ').collect::<Vec<_>>()).expect("a command");
            rows.replied(spec, format!("{reply}\r\n").as_bytes());
        }
        let is_missing = |name| rows.missing().contains(&name);
        assert_eq!(
            ["get", "sync", "del", "ttl", "shutdown"].map(is_missing),
            [true, false, false, true, false]
        );
    }
}
