//! Finds wrong settings and duplicate node numbers before they do harm.
//!
//! Of two nodes that do not fit together, the one that started last ends, unless most nodes agree
//! with it. A node of another cluster ends none: see [`super::callers`].

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::base::Base;
use crate::ids::NodeId;
use crate::start::config::SharedSettings;
use crate::start::greeting::Greeting;
use crate::start::reasons::{Notice, Refusal};
use crate::time::{Instant, Span};

/// A node that differs from the cluster counts as a newcomer for this long.
const NEWCOMER: Span = Span::millis(30_000);
/// Largest error of the uptime in a greeting, because the message takes time. If two uptimes are
/// closer, the numbers of the data directories decide which process is older.
const UPTIME_ERROR: Span = Span::millis(1_000);

/// The settings that other nodes have sent.
#[derive(Debug, Default)]
pub(super) struct Agreement(BTreeMap<NodeId, Peer>);

#[derive(Debug)]
struct Peer {
    settings: SharedSettings,
    /// Whether it was there before this node.
    was_first: bool,
}

impl Agreement {
    /// Whether the other node has the same settings and another number. If not, one of both has to
    /// end.
    pub(super) fn check(&mut self, theirs: &Greeting, base: &mut Base) -> bool {
        let peer = Peer { settings: theirs.settings.clone(), was_first: is_newcomer(theirs, base) };
        self.0.insert(theirs.node, peer);
        if let Some(difference) = base.config.settings.difference(&theirs.settings) {
            base.report(Notice::Differs(theirs.node, difference));
            if base.is_serving {
                self.compare(base.claim.was_used, base);
            }
            return false;
        }
        if theirs.node != base.config.node || theirs.instance == base.claim.instance {
            return true;
        }
        if has_started_last(theirs, base) {
            base.end(Refusal::NumberTaken { node: theirs.node, at: theirs.address });
        } else {
            base.report(Notice::Duplicate(theirs.address));
        }
        false
    }

    /// Ends this node if earlier nodes have other settings, unless most nodes agree with it. In a
    /// tie, a node that has run with its settings before continues.
    pub(super) fn compare(&self, has_run: bool, base: &mut Base) {
        let mut earlier = self.0.values().filter(|it| it.was_first);
        let difference = earlier.find_map(|it| base.config.settings.difference(&it.settings));
        let Some(difference) = difference else { return };
        let agreeing = 1 + self.having(difference.name, &difference.ours).len();
        let peers = self.having(difference.name, &difference.theirs);
        let are_most = peers.len() > agreeing;
        let loses_tie = peers.len() == agreeing && !has_run;
        if are_most || loses_tie {
            base.end(Refusal::Disagreement { difference, peers, are_most });
        }
    }

    fn having(&self, name: &str, value: &str) -> Vec<NodeId> {
        let peers = self.0.iter().filter(|(_, peer)| peer.settings.value(name) == Some(value));
        peers.map(|(node, _)| *node).collect()
    }
}

fn uptime(base: &Base) -> Span {
    base.facts.now.since(Instant(0))
}

/// Whether this node is the newcomer of two that differ. If both start at once, both are.
fn is_newcomer(theirs: &Greeting, base: &Base) -> bool {
    if base.is_serving != theirs.is_serving {
        return theirs.is_serving;
    }
    uptime(base) < NEWCOMER && uptime(base) <= theirs.uptime
}

/// Whether this process started last, of two with the same node number.
fn has_started_last(theirs: &Greeting, base: &Base) -> bool {
    assert_eq!(base.config.node, theirs.node, "both have the same number");
    if base.is_serving != theirs.is_serving {
        return theirs.is_serving;
    }
    if uptime(base).0.abs_diff(theirs.uptime.0) < UPTIME_ERROR.0 {
        return base.claim.instance > theirs.instance;
    }
    uptime(base) < theirs.uptime
}
