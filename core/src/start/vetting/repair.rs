//! Holds the start of a node that lacks files, until the other nodes can replace them.
//!
//! An engine that begins gives up the lost part of its log for good, and deletes what depends on
//! it. So files that an operator has only moved away would be useless once they are back.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::base::Base;
use crate::start::greeting::Greeting;
use crate::start::question::Replies;

/// Whether enough members serve to repair this node, by the replies of all nodes that it knows.
pub(super) fn has_repairers(replies: &[Replies], base: &Base) -> bool {
    // A node that searches may be a member that has lost its disk.
    let silent = replies.iter().filter(|it| it.greetings().all(Greeting::is_searching));
    let silent: BTreeSet<_> = silent.filter_map(Replies::first_address).collect();
    let greetings = replies.iter().flat_map(Replies::greetings);
    let others: Vec<_> =
        greetings.filter(|it| it.node != base.config.node && base.shares_identity(it)).collect();
    let known = silent.len() + others.iter().map(|it| it.node).collect::<BTreeSet<_>>().len();
    let members = others.iter().filter(|it| it.is_serving && it.ring.is_founded());
    let serving: BTreeSet<_> = members.clone().map(|it| it.node).collect();
    // A repair takes both other replicas of three. One peer may be all that this node knows.
    let needed = if members.clone().any(|it| it.ring.factor >= 3) { 2 } else { 1 };
    serving.len() >= known.clamp(1, needed)
}
