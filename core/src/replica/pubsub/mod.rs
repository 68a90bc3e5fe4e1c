//! Pub/Sub at the leader of a partition. `README.md` shows the path of a message.
//!
//! * `channels`: the subscribed nodes of each channel, and the messages to them.
//! * `notifications`: keyspace notifications.
//! * `audience`: the number of clients that a message reaches.

pub(super) mod audience;
pub(super) mod channels;
pub(super) mod notifications;
