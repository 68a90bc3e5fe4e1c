//! How founders agree on the secret of their hashes.
//!
//! Two founders draw different ones if they cannot reach each other at their start. Their engines
//! never connect, so no cluster begins. When they meet, one of them takes the secret of the other,
//! and starts again. It has no keys, because no partition begins without the voters of the ring.
//!
//! **Invariant: only a node without keys and without a past gives up its secret.**

use alloc::collections::BTreeMap;

use super::base::Base;
use crate::ids::NodeId;
use crate::start::greeting::Greeting;
use crate::start::reasons::{Notice, Refusal};
use crate::time::{Instant, Span};

/// Time for a founder to give way. One that does not has no peers that lead to this node.
const GIVES_WAY_WITHIN: Span = Span::millis(5_000);

#[derive(Debug, Default)]
pub(super) struct Rivals {
    /// The founders that should take the secret of this node, and since when.
    since: BTreeMap<NodeId, Instant>,
    /// The first node to which this one has given way.
    followed: Option<Greeting>,
}

impl Rivals {
    /// Whether the other node hashes as this one does. If not, this one may have to give way: a
    /// founded cluster wins, and otherwise the lower secret, unless the other founder insists.
    pub(super) fn check(&mut self, theirs: &Greeting, base: &mut Base) -> bool {
        if theirs.secret == base.claim.secret {
            self.since.remove(&theirs.node);
            return true;
        }
        // The ring of a node is known only once it has read its disk.
        if !(base.is_serving && theirs.is_serving) {
            return false;
        }
        let they_win = theirs.ring.is_founded()
            || theirs.secret < base.claim.secret
            || self.insists(theirs.node, base.facts.now);
        if !they_win {
            return false;
        }
        if base.facts.has_keys || base.is_founded() {
            base.report(Notice::Stranger(theirs.address));
        } else {
            self.followed.get_or_insert_with(|| theirs.clone());
            base.end(Refusal::Follows { at: theirs.address, secret: theirs.secret });
        }
        false
    }

    /// The node to which this one has given way, if its cluster is founded.
    pub(super) fn followed_member(&self) -> Option<&Greeting> {
        self.followed.as_ref().filter(|it| it.ring.is_founded())
    }

    /// Notes a rival. Returns whether its time to give way is over.
    fn insists(&mut self, node: NodeId, now: Instant) -> bool {
        now.since(*self.since.entry(node).or_insert(now)) >= GIVES_WAY_WITHIN
    }
}
