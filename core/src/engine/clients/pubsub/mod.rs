//! Pub/Sub at the engine of a client.
//!
//! * `channels`: SUBSCRIBE, UNSUBSCRIBE and their relatives.
//! * `audience`: the numbers of subscribers in the whole cluster.

pub(super) mod audience;
pub(super) mod channels;
