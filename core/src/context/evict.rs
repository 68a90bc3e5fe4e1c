//! Closes clients to free their memory.

use crate::context::Context;
use crate::ids::ClientId;

impl Context<'_> {
    /// Closes a client at once because of its memory, and tells the driver why. Returns the bytes
    /// that this frees: a shared message goes only with its last subscriber.
    pub(crate) fn evict(&mut self, id: ClientId) -> usize {
        let shared = self.sessions.channels.shared.bytes();
        let client = self.sessions.client_mut(id).expect("only an open client holds memory");
        let own = client.holding(&self.out.replies).total();
        self.out.events.push(client.eviction(&self.out.replies));
        client.evict(self.out);
        own + shared - self.sessions.channels.shared.bytes()
    }
}
