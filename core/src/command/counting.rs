//! Which commands count in the statistics and the slow log: only those that users send.
//!
//! A listener sends commands of its own between those of its user, on the same connection and with
//! the same rights. It marks each with a prefix, as in `UNCOUNTED PTTL key`. The prefix is part of
//! the client's bytes, so it keeps its place in a pipeline and in a recording. The engine removes
//! it on arrival: no other engine and no log sees it.

use crate::command::connection::Connection;
use crate::command::table::resolve;
use crate::resp::Args;

const UNCOUNTED: &[u8] = b"UNCOUNTED";
const TENTATIVE: &[u8] = b"TENTATIVE";

/// The commands of `driftless health` and `driftless status`, which use the Redis port. No other
/// command may have a prefix there, so no client can hide its work on keys.
const PROBES: [&str; 5] = ["auth", "hello", "info", "ping", "ring|status"];

/// How a command counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counting {
    /// It stands for a request of a user.
    Counted,
    /// The same, but `WRONGTYPE` is no failure: the listener then reads the key in another way.
    Tentative,
    /// It is the node's own, or a further step of a request that has been counted.
    Uncounted,
}

impl Counting {
    /// The word that goes before the name of such a command.
    pub fn prefix(self) -> Option<&'static [u8]> {
        match self {
            Self::Counted => None,
            Self::Tentative => Some(TENTATIVE),
            Self::Uncounted => Some(UNCOUNTED),
        }
    }

    /// What a word stands for, if it is a prefix.
    #[inline(always)]
    pub fn of_prefix(word: &[u8]) -> Option<Self> {
        match word {
            TENTATIVE => Some(Self::Tentative),
            UNCOUNTED => Some(Self::Uncounted),
            _ => None,
        }
    }

    /// The prefix of a request, and the command behind it.
    #[inline(always)]
    pub(crate) fn split<'a>(args: &Args<'a>) -> Option<(Self, Args<'a>)> {
        let counting = Self::of_prefix(args.get(0)?)?;
        core::hint::cold_path();
        Some((counting, args.part(1, args.len()).filter(|command| !command.is_empty())?))
    }

    /// Whether a client may give this command a prefix. Otherwise that is an unknown command.
    #[cold]
    pub(crate) fn is_allowed(command: &Args<'_>, connection: &Connection) -> bool {
        let is_local = connection.within || connection.is_of_node;
        resolve(command).is_ok_and(|spec| is_local || PROBES.contains(&spec.name))
    }
}
