//! Closes clients to free their memory.

use crate::context::Context;
use crate::extra::ExtraEvent;
use crate::ids::ClientId;

impl Context<'_> {
    /// Closes a client at once because of its memory, and tells the driver why.
    pub(crate) fn evict(&mut self, id: ClientId) {
        let client = self.sessions.client_mut(id).expect("only an open client holds memory");
        let bytes = client.holding(&self.out.replies).total() as u64;
        let address = client.connection.address_or_unknown().into();
        self.extra.events.push(ExtraEvent::ClientEvicted { client: id, address, bytes });
        client.evict(self.out);
    }
}
