//! **`RetryIsSafe`**: no command gets an error that libraries retry, if a write that was in flight
//! with it on its connection is applied.
//!
//! go-redis and redis-py answer such an error by sending the whole pipeline again. Two commands
//! are in flight together if the later one is sent before the earlier one has its reply.
//!
//! Finds: `PipelineRetried`.

use driftless_core::command::spec::flag;
use driftless_core::command::{Scope, Spec};

use crate::check::Moment;

/// The name in violations.
pub(crate) const NAME: &str = "RetryIsSafe";

/// The codes that go-redis retries. Other libraries retry some of them.
const RETRIED: [&str; 6] =
    ["-TRYAGAIN ", "-CLUSTERDOWN ", "-LOADING ", "-NOREPLICAS ", "-MASTERDOWN ", "-READONLY "];

/// The latest replies to one client.
#[derive(Debug, Default)]
pub(crate) struct RetryIsSafe {
    retried_at: Option<Moment>,
    written_at: Option<Moment>,
    /// Whether the open transaction has a write.
    has_queued_write: bool,
}

impl RetryIsSafe {
    /// A command that was `sent` earlier gets its reply. Returns what is wrong, if anything.
    pub(crate) fn replied(
        &mut self,
        (sent, now): (Moment, Moment),
        spec: Option<&Spec>,
        reply: &[u8],
    ) -> Option<&'static str> {
        let is_any = |starts: &[&str]| starts.iter().any(|it| reply.starts_with(it.as_bytes()));
        if is_any(&RETRIED) {
            self.retried_at = Some(now);
            return (Some(sent) < self.written_at).then_some("a write before it is applied");
        }
        let writes = spec.is_some_and(|it| match it.scope {
            Scope::Exec => self.has_queued_write,
            scope => it.has(flag::WRITE) || matches!(scope, Scope::Write | Scope::Publish),
        });
        if is_any(&["+QUEUED"]) {
            self.has_queued_write |= writes;
        } else if spec.is_some_and(|it| it.name == "multi") && is_any(&["+OK"]) {
            self.has_queued_write = false;
        }
        let has_run = !is_any(&["-", "+QUEUED"]) || is_any(&["-UNKNOWN", "-PARTIAL"]);
        if !has_run || !writes {
            return None;
        }
        self.written_at = Some(now);
        (Some(sent) < self.retried_at).then_some("a write behind it is applied")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generate::spec_of;

    #[test]
    fn a_transaction_is_a_write_if_it_has_one() {
        let mut checker = RetryIsSafe::default();
        let mut response = |command: &str, reply: &str| {
            let words: Vec<_> = command.split(' ').map(str::as_bytes).collect();
            checker.replied((Moment(0), Moment(1)), spec_of(&words), reply.as_bytes()).is_some()
        };
        assert!(!response("GET a", "-TRYAGAIN x"));
        for (command, writes) in [("INCR a", true), ("GET a", false)] {
            assert!(!response("MULTI", "+OK") && !response(command, "+QUEUED"));
            assert_eq!(response("EXEC", "*1"), writes, "{command}");
        }
    }

    #[test]
    fn a_retried_error_and_an_applied_write_are_never_in_flight_together() {
        let spec = spec_of(&[&b"INCR"[..], b"a"]);
        for (first, second, is_safe) in [
            ("-TRYAGAIN x", ":1", false),
            (":1", "-LOADING x", false),
            ("-CLUSTERDOWN x", "-UNKNOWN x", false),
            ("-TRYAGAIN x", "-TRYAGAIN x", true),
            ("+QUEUED", "-TRYAGAIN x", true),
            ("-NORETRY x", ":1", true),
        ] {
            for sent in [1, 2] {
                let mut checker = RetryIsSafe::default();
                assert_eq!(checker.replied((Moment(0), Moment(2)), spec, first.as_bytes()), None);
                let found = checker.replied((Moment(sent), Moment(3)), spec, second.as_bytes());
                assert_eq!(found.is_none(), is_safe || sent == 2, "{first}, {second}");
            }
        }
    }
}
