//! Sorted sets.

mod bounds;
pub(in crate::command) mod combine;
pub(in crate::command) mod geo;
pub(in crate::command) mod members;
pub(in crate::command) mod pop;
pub(in crate::command) mod range;
mod score;

pub(in crate::command) use bounds::Place;
pub(in crate::command) use score::ScoreText;

use crate::command::run::Run;
use crate::command::spec::category::SORTEDSET;
use crate::command::spec::{Argument, Spec};
use crate::command::types::sorted_sets::score::put_score;
use crate::resp::{Proto, Reply};
use crate::store::Score;

/// A command on sorted sets.
const fn row(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    Spec::new(name, arity, run, flags).categories(SORTEDSET)
}

const MEMBER: Argument = Argument::string("member");
const WITHSCORES: Argument = Argument::word("withscores", "WITHSCORES").optional();

/// How a reply shows members and scores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// Only the members.
    Members,
    /// Each member, and its score behind it.
    Flat,
    /// An array for each member and its score.
    Pairs,
}

impl Form {
    /// Members with their scores: pairs in RESP3.
    fn with_scores(reply: &Reply<'_>) -> Self {
        if reply.proto() == Proto::Resp3 { Self::Pairs } else { Self::Flat }
    }

    /// Replies with members.
    fn put<'m>(
        self,
        members: impl ExactSizeIterator<Item = (Score, &'m [u8])>,
        reply: &mut Reply<'_>,
    ) {
        reply.array(members.len() * if self == Self::Flat { 2 } else { 1 });
        for (score, member) in members {
            if reply.is_full() {
                return;
            }
            if self == Self::Pairs {
                reply.array(2);
            }
            reply.bulk(member);
            if self != Self::Members {
                put_score(score, reply);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn members_and_scores_are_pairs_in_resp3() {
        let member = (Score::new(1.5), &b"a"[..]);
        for (proto, wanted) in [
            (Proto::Resp2, &b"*2\r\n$1\r\na\r\n$3\r\n1.5\r\n"[..]),
            (Proto::Resp3, b"*1\r\n*2\r\n$1\r\na\r\n,1.5\r\n"),
        ] {
            let mut out = Vec::new();
            let mut reply = Reply::new(&mut out, proto);
            Form::with_scores(&reply).put([member].into_iter(), &mut reply);
            assert_eq!(out, wanted);
        }
    }
}
