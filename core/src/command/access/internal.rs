//! Internal commands do a part of the work of another command. A client that sends one itself
//! needs the rights of both, so that no rule can be bypassed that way.

use crate::command::spec::Spec;
use crate::command::table::CommandId;

/// Each internal command, and the command that it serves.
const SERVED: [(CommandId, CommandId); 7] = [
    serves("backup|next", "backup|begin"),
    serves("config|getshared", "config|get"),
    serves("config|setlocal", "config|set"),
    serves("config|setshared", "config|set"),
    serves("ring|apply", "ring|set"),
    serves("ring|import", "ring|set"),
    serves("script|cache", "eval"),
];

const fn serves(internal: &str, served: &str) -> (CommandId, CommandId) {
    (CommandId::named(internal), CommandId::named(served))
}

/// The command that this one serves, if it is internal.
pub(super) fn served_by(spec: &Spec) -> Option<&'static Spec> {
    SERVED.iter().find(|(internal, _)| *internal == spec.id).map(|(_, served)| served.spec())
}
