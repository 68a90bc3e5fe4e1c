//! Pub/Sub at the engine of a client.
//!
//! * `channels`: SUBSCRIBE, UNSUBSCRIBE and their relatives.
//! * `audience`: the numbers of subscribers in the whole cluster.
//! * `publishers`: the order of each connection's messages, and those of scripts.
//! * `owed`: the messages that an engine has yet to send for scripts and transactions.

pub(super) mod audience;
pub(in crate::engine) mod channels;
mod owed;
pub(super) mod publishers;
