//! A request for a higher [`Level`], with its cause. An engine can ask for a level in no other way.
//!
//! **Invariant: only `RING UPGRADE` asks for more than [`Level::LAST_ON_USE`].** A rise ends the
//! way back to the previous release, so an operator decides on it.

use alloc::format;
use alloc::string::String;

use crate::command::connection::Connection;
use crate::command::{CommandId, Spec};
pub(super) use crate::event::Rise;
use crate::ring::Level;

pub(super) const UPGRADE: CommandId = CommandId::named("ring|upgrade");

impl Rise {
    /// The node needs a feature. It gets as far as a cluster rises without an operator.
    pub(super) fn for_feature(level: Level) -> Self {
        let level = level.min(Level::LAST_ON_USE);
        Self { level, cause: level.feature().into() }
    }

    /// A command needs a level. `None` if it has to wait for an operator.
    pub(super) fn for_command(level: Level, spec: &Spec, sender: &Connection) -> Option<Self> {
        (level <= Level::LAST_ON_USE || spec.id == UPGRADE).then(|| {
            let name = spec.name.to_ascii_uppercase().replace('|', " ");
            let user = String::from_utf8_lossy(sender.user());
            let cause = format!("{name} from user {user} at {}", sender.address_or_unknown());
            Self { level, cause: cause.into() }
        })
    }
}
