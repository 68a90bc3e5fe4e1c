//! The clients that are open status pages. The page leaves them out of its counts.

use std::sync::{Arc, Mutex, Weak};

use super::lock;

#[derive(Debug, Default)]
pub(crate) struct PageClients(Mutex<Vec<Weak<str>>>);

/// A client counts as one of a page until this is dropped.
#[derive(Debug)]
pub(crate) struct PageClient {
    _address: Arc<str>,
}

impl PageClients {
    /// Adds the client with this address.
    pub(crate) fn add(&self, address: &str) -> PageClient {
        let address = Arc::from(address);
        let mut all = lock(&self.0);
        all.retain(|it| it.strong_count() > 0);
        all.push(Arc::downgrade(&address));
        PageClient { _address: address }
    }

    /// The address of each. A connection has a client for each login that it has tried.
    pub(crate) fn addresses(&self) -> Vec<Arc<str>> {
        lock(&self.0).iter().filter_map(Weak::upgrade).collect()
    }
}
