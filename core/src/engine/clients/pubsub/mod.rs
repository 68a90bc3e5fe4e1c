//! Pub/Sub at the engine of a client.
//!
//! * `channels`: SUBSCRIBE, UNSUBSCRIBE and their relatives.
//! * `audience`: the numbers of subscribers in the whole cluster.
//! * `publishers`: the order of each connection's messages, and those of scripts.

pub(super) mod audience;
pub(super) mod channels;
pub(super) mod publishers;
