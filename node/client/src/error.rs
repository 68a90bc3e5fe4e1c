//! Errors, by what happened to the request.

use std::error::Error as _;

use tonic::Code;

/// The trailer in which a node tells what has happened to a request.
const OUTCOME: &str = "driftless-outcome";
/// Nodes of release 0.1 send no trailer. With these first words, they have done nothing.
const NOT_NOW: [&str; 4] = ["TRYAGAIN", "CLUSTERDOWN", "LOADING", "NOREPLICAS"];

/// Why a request failed. The variants differ in what happened to it, since that decides what the
/// caller can do next.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Nothing was done, nor will be, so the request may be repeated. All retries have failed.
    #[error("not done, can be retried: {0}")]
    NotDone(String),
    /// Nothing was done: the user or password is wrong, or the user lacks the permission.
    #[error("not allowed: {0}")]
    NotAllowed(String),
    /// Nothing was done: the request is invalid, and would fail again.
    #[error("refused: {0}")]
    Refused(String),
    /// The result is unknown: a node received the request, and no answer came. Or the request
    /// reached only some of its partitions. Only writes fail in this way.
    #[error("unknown result: {0}")]
    Unknown(String),
    /// Some keys were deleted, and the others failed.
    #[error("{deleted} keys were deleted; of {} others: {why}", rest.len())]
    Partial {
        /// Number of deleted keys.
        deleted: u64,
        /// The keys that failed.
        rest: Vec<Vec<u8>>,
        /// The error of the failed keys.
        why: Box<Error>,
    },
    /// The cluster has dropped the changes after the resume point. Read the current values, and
    /// watch from now on.
    #[error("the cluster has dropped these changes: {0}")]
    Compacted(String),
}

/// A failed connection.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{why}")]
pub(crate) struct Broken {
    /// Whether the request may have been sent.
    pub(crate) sent: bool,
    pub(crate) why: String,
}

impl Error {
    /// Whether nothing was done, and the same request may succeed later.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::NotDone(_))
    }

    /// The error for a gRPC status. Only the node itself can report that nothing was done.
    pub(crate) fn of(status: &tonic::Status) -> Self {
        let why = status.message().to_owned();
        if status.source().is_some() {
            let unsent = Self::is_of_unsent(status);
            return if unsent { Self::NotDone(why) } else { Self::Unknown(why) };
        }
        let is_for_now = NOT_NOW.iter().any(|word| why.starts_with(word));
        match status.metadata().get(OUTCOME) {
            Some(outcome) if outcome != "not-done" => Self::Unknown(why),
            // Proxies report a broken connection with this code.
            None if status.code() == Code::Unavailable && !is_for_now => Self::Unknown(why),
            _ => Self::of_code(status.code(), why),
        }
    }

    /// The error for a code that the node itself has chosen.
    pub(crate) fn of_code(code: Code, why: String) -> Self {
        // Release 0.1 calls such requests invalid.
        if why.starts_with("PARTIAL ") || why.starts_with("UNKNOWN ") {
            return Self::Unknown(why);
        }
        match code {
            Code::Unavailable => Self::NotDone(why),
            Code::Unauthenticated | Code::PermissionDenied => Self::NotAllowed(why),
            // A request that is too large gets the last of these codes.
            Code::InvalidArgument
            | Code::FailedPrecondition
            | Code::NotFound
            | Code::AlreadyExists
            | Code::Unimplemented
            | Code::ResourceExhausted
            | Code::OutOfRange => Self::Refused(why),
            Code::Ok
            | Code::Cancelled
            | Code::Unknown
            | Code::DeadlineExceeded
            | Code::Aborted
            | Code::Internal
            | Code::DataLoss => Self::Unknown(why),
        }
    }

    /// Whether the connection failed before the request was sent.
    pub(crate) fn is_of_unsent(status: &tonic::Status) -> bool {
        let broken = status.source().and_then(|source| source.downcast_ref::<Broken>());
        broken.is_some_and(|broken| !broken.sent)
    }

    /// The error for a watch. If a node cannot continue it, another one may.
    pub(crate) fn of_watch(status: &tonic::Status) -> Self {
        match (status.code(), Self::of(status)) {
            (Code::OutOfRange, Self::Refused(why)) => Error::Compacted(why),
            (Code::ResourceExhausted, Self::Refused(why)) => Self::NotDone(why),
            (_, other) => other.of_read(),
        }
    }

    /// The error for a request that changes nothing. An unknown result does no harm then, so it may
    /// be repeated.
    pub(crate) fn of_read(self) -> Self {
        match self {
            Self::Unknown(why) => Self::NotDone(why),
            other => other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::Status;

    #[test]
    fn only_a_node_can_report_that_nothing_was_done() {
        let said = Status::unavailable("TRYAGAIN");
        assert_eq!(Error::of(&said), Error::NotDone("TRYAGAIN".to_owned()));
        let broken = |sent| Status::from_error(Box::new(Broken { sent, why: "gone".to_owned() }));
        assert_eq!(Error::of(&broken(false)), Error::NotDone("gone".to_owned()));
        assert_eq!(Error::of(&broken(true)), Error::Unknown("gone".to_owned()));
        assert_eq!(Error::of(&broken(true)).of_read(), Error::NotDone("gone".to_owned()));
        let other = Status::from_error("an error of a proxy".into());
        assert!(matches!(Error::of(&other), Error::Unknown(_)));
        assert!(matches!(Error::of(&Status::internal("?")), Error::Unknown(_)));
        assert!(matches!(Error::of(&Status::unavailable("upstream reset")), Error::Unknown(_)));
        let old = Status::invalid_argument("PARTIAL Some keys were reached");
        assert!(matches!(Error::of(&old), Error::Unknown(_)));
    }
}
