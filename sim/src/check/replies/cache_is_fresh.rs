//! **`CacheIsFresh`**: a tracking client keeps no stale reply without being told.
//!
//! A reply is stale once a command, expiry, eviction or a flush has changed one of its keys in the
//! model. The client drops it only when an invalidation comes behind it. Its node has a second for
//! that, while its process runs, and must not answer a later PING first. An invalidation names its
//! keys, unless some client has asked for a flush. The checker is in
//! `as_modelled/observers/tracking.rs`.
//!
//! Finds: `NewsOvertakesAnswer`, `SilentFeedTrusted`, `NewTtlNotInvalidated`.

/// The name in violations.
pub(crate) const NAME: &str = "CacheIsFresh";

/// The promised second, and room for slow clocks and turns, in nanoseconds.
pub(crate) const TOLD_WITHIN: u64 = 1_500_000_000;
