//! **`ReadAfterWait`**: once WAIT has counted all replicas, each of them serves the write to
//! READONLY clients, as in Redis.
//!
//! A scenario writes a key and waits for all followers. At the very moment of that reply, it reads
//! the key at each of them. In seeds, `Linearizable` demands the same of every `READONLY` read.
//!
//! Finds: `ReadPassesReceivedWrite`.

/// The name in violations.
pub(crate) const NAME: &str = "ReadAfterWait";
