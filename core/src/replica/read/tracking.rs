//! The leader's side of CLIENT TRACKING: it lists the keys that have changed since a place.
//!
//! The history of changes has them already, so the leader knows no tracked keys and no clients.

use alloc::vec::Vec;

use crate::context::{Context, Origin};
use crate::ids::{KEYSPACES, NodeId};
use crate::message::{ChangedKeys, Finding, Query, QueryReply};
use crate::replica::base::Base;
use crate::replica::read::changes::{index_of, version_of};
use crate::store::{CLOSED, ChangeKind, Changes, Version};
use crate::time::{Instant, Span};

/// How long a question waits for a change. The reply then shows that there was none.
pub(crate) const CHANGES_HOLD: Span = Span::millis(250);
/// The bytes of the keys in one reply. Beyond them, it says that any key may have changed.
const KEYS_BYTES: usize = 1 << 20;

/// The nodes that want to know the versions of their writes (NOLOOP), each until some time.
#[derive(Debug, Default)]
pub(in crate::replica) struct Authors(Vec<(NodeId, Instant)>);

impl Authors {
    /// A node wants them until its next questions are overdue.
    pub(in crate::replica) fn want(&mut self, node: NodeId, now: Instant) {
        self.0.retain(|(known, _)| *known != node);
        self.0.push((node, now.plus(Span(4 * CHANGES_HOLD.0))));
    }

    /// Tells the node of a client the version of its write, before the reply and the change.
    #[inline(always)]
    pub(in crate::replica) fn name_author(
        &mut self,
        base: &Base,
        origin: Origin,
        version: Version,
        context: &mut Context<'_>,
    ) {
        if !self.0.is_empty() {
            self.send_version(base, origin, version, context);
        }
    }

    #[cold]
    fn send_version(
        &mut self,
        base: &Base,
        origin: Origin,
        version: Version,
        context: &mut Context<'_>,
    ) {
        self.0.retain(|(_, until)| context.now.mono < *until);
        let own = context.config.engine;
        let term = base.raft.term();
        let version = version.0;
        let written = |ticket| Finding::Written { ticket, term, version };
        let (node, boot, engine, finding) = match origin {
            Origin::None => return,
            Origin::Client(ticket) => (context.config.node, context.boot, own, written(ticket)),
            Origin::Engine(from, ticket) => {
                (context.config.node, context.boot, from, written(ticket))
            }
            Origin::Peer { node, boot, attempt, id } => {
                (node, boot, own, Finding::Forwarded { attempt, id, term, version })
            }
        };
        if self.0.iter().any(|(known, _)| *known == node) {
            context.reply_to_query(node, &QueryReply { partition: base.id, engine, boot, finding });
        }
    }
}

/// Why any key may have changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unlisted {
    Flushed,
    Unknown,
}

/// The encoded keys that have changed after a version.
fn keys_since(after: Version, changes: &Changes) -> Result<Vec<u8>, Unlisted> {
    let mut keys = Vec::new();
    for change in changes.since(after).ok_or(Unlisted::Unknown)? {
        // A keyspace that closes may get writes elsewhere.
        if change.key == CLOSED || keys.len() + change.key.name.len() > KEYS_BYTES {
            return Err(Unlisted::Unknown);
        }
        if change.key.keyspace.0 < KEYSPACES {
            if change.kind == ChangeKind::Cleared {
                return Err(Unlisted::Flushed);
            }
            ChangedKeys::put(&mut keys, change.version.0, change.key.name);
        }
    }
    Ok(keys)
}

/// Answers a question for changes, if there are some or it has waited long enough (`over`).
/// Returns whether it is answered.
pub(super) fn list_changes(
    base: &mut Base,
    from: NodeId,
    query: &Query<'_>,
    asked: Instant,
    after: Option<u64>,
    over: bool,
    context: &mut Context<'_>,
) -> bool {
    // A node whose place is from an earlier leader has waited already.
    let is_current = |after| {
        after >= base.store.changes().last()
            && base.raft.log.term(index_of(after)) == Some(base.raft.term())
    };
    if after.map(Version).is_some_and(is_current) && !over {
        return false;
    }
    // The history of the next leader may begin at a snapshot behind the last change.
    let last = version_of(base.applied, u16::MAX.into()).0;
    let term = base.raft.term();
    let since = |after| keys_since(Version(after), base.store.changes());
    let keys = after.map_or(Err(Unlisted::Unknown), since);
    let is_flush = keys == Err(Unlisted::Flushed);
    base.store.mark_changes();
    let changed = ChangedKeys { asked, after, term, last, keys: keys.as_deref().ok(), is_flush };
    context.reply_to_query(from, &query.reply(Finding::Changes(changed)));
    true
}
