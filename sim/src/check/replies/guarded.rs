//! **`Guarded`**: during a migration, a write of another client than the follower is applied only
//! if the ring records it. It gets `READONLY` only if the ring says so.
//!
//! Each engine judges by its own ring. So a reply has to fit one of the rings that its engine has
//! followed since the command was sent. That a returning node gets the newer ring in time is left
//! to `scenarios/ring/a_returning_node_learns_of_a_migration.scn`.
//!
//! Finds: `WritePassesMarker`, `QueuedWritePassesGuard`.

use driftless_core::command::spec::flag;
use driftless_core::command::{Scope, Spec};
use driftless_core::ring::Migration;

/// The name in violations.
pub(crate) const NAME: &str = "Guarded";

/// The state of one connection.
#[derive(Debug, Default)]
pub(crate) struct Guarded {
    is_follower: bool,
    /// Whether the open transaction has a write.
    has_queued_write: bool,
}

/// Whether a reply is the error of a read-only migration, or ends with it.
pub(crate) fn is_refusal(reply: &[u8]) -> bool {
    reply[0] == b'-' && String::from_utf8_lossy(reply).contains("READONLY You can't write during")
}

impl Guarded {
    /// The client sends a command.
    pub(crate) fn sent(&mut self, words: &[&[u8]]) {
        self.is_follower |= matches!(words, [b"REPLCONF", b"import", b"1"]);
    }

    /// A command gets its reply, after its engine has had these markers. Returns what is wrong, if
    /// anything.
    pub(crate) fn replied(
        &mut self,
        spec: &Spec,
        reply: &[u8],
        mut markers: impl Iterator<Item = Migration>,
    ) -> Option<&'static str> {
        if is_refusal(reply) {
            let is_right = !self.is_follower && markers.any(|it| it == Migration::ReadOnly);
            return (!is_right).then_some("gets READONLY, but no migration forbids its write");
        }
        let writes = match spec.scope {
            Scope::Exec => std::mem::take(&mut self.has_queued_write),
            _ => spec.has(flag::WRITE) && !spec.has(flag::ADMIN),
        };
        if reply.starts_with(b"+QUEUED") {
            self.has_queued_write |= writes;
            return None;
        }
        if spec.name == "multi" && reply.starts_with(b"+OK") {
            self.has_queued_write = false;
        }
        let is_applied = writes && reply[0] != b'-';
        let mut is_allowed =
            || markers.any(|it| matches!(it, Migration::None | Migration::Written));
        (is_applied && !self.is_follower && !is_allowed())
            .then_some("writes during a migration, and the ring does not record that")
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::command::lookup;

    use super::*;
    use Migration::{Open, ReadOnly, Written};

    const REFUSED: &str = "-READONLY You can't write during a migration";

    fn passes(replies: &[(&str, &str)], markers: &[Migration]) -> bool {
        let mut guarded = Guarded::default();
        replies.iter().all(|(name, reply)| {
            let spec = lookup(name.as_bytes()).expect("the command exists");
            guarded.replied(spec, reply.as_bytes(), markers.iter().copied()).is_none()
        })
    }

    #[test]
    fn a_reply_has_to_fit_one_of_the_markers() {
        assert!(passes(&[("set", "+OK")], &[Open, Written]));
        assert!(passes(&[("set", REFUSED), ("get", "_")], &[Open, ReadOnly]));
        assert!(passes(&[("get", "+QUEUED"), ("exec", "*1")], &[ReadOnly]));
        assert!(!passes(&[("set", "+OK")], &[Open, ReadOnly]));
        assert!(!passes(&[("set", REFUSED)], &[Open, Written]));
        assert!(!passes(&[("set", "+QUEUED"), ("exec", "*1")], &[ReadOnly]));
    }
}
