//! How a member answers new nodes.

use driftless_core::{Liveness, NodeId};
use ring::hmac;

use super::guard::Greeting;
use super::{Hello, Links, inquiry};
use crate::settings::Settings;

/// The sender of a `Hello` that only asks about the cluster.
pub(super) const NO_NUMBER: NodeId = NodeId(0);

/// See [`super::Admission::proof`].
pub(super) fn proof(settings: &Settings) -> u64 {
    let Some(password) = &settings.own.password else { return 0 };
    let hash = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, password.as_bytes()), b"a node joins");
    u64::from_le_bytes(*hash.as_ref().first_chunk().expect("it has 32 bytes"))
}

impl Links {
    /// The reply to a `Hello`. A new node gets the address of the lowest live node. All new nodes
    /// ask that one for a number, so no two get the same.
    pub(super) fn reply_to(&self, greeting: &Greeting) -> Hello {
        let theirs = &greeting.hello;
        if theirs.node != NO_NUMBER {
            return self.hello(theirs.engine, Some(theirs.node));
        }
        let members = self.status.members();
        let lowest = members.iter().find(|(_, member)| member.liveness == Liveness::Alive);
        let mut ours = self.hello(None, lowest.map(|(node, _)| *node));
        if inquiry::is_inquiry(theirs) {
            inquiry::mark(&mut ours);
        }
        if NodeId(theirs.admission.number).is_possible() {
            ours.admission.number = self.vet(|it| it.reserve(theirs.admission.number));
        }
        ours
    }
}
