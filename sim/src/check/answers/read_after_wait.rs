//! **`ReadAfterWait`**: once WAIT has counted all replicas, each of them serves the write to
//! READONLY clients, as in Redis.
//!
//! In a settled cluster, `world` writes a key and waits for all followers. At the very moment of
//! that reply, it reads the key at each of them. They have not heard of the commit yet.
//!
//! Finds: `ReadPassesReceivedWrite`.

/// The name in violations.
pub(crate) const NAME: &str = "ReadAfterWait";
