//! **`EvictsByPolicy`**: `noeviction` evicts nothing, and a `volatile` policy evicts only keys with
//! a deadline.
//!
//! Other checkers excuse each key that a leader evicts. This one decides whether it was allowed to.
//!
//! Finds: `PermanentKeyEvicted`.

use driftless_core::headroom::Policy;
use driftless_core::store::Store;

use crate::check::cluster_view::Violations;
use crate::check::losses::Eviction;

/// The name in violations.
pub(crate) const NAME: &str = "EvictsByPolicy";

/// Checks an eviction that has entered the log of a replica with this store.
pub fn check(eviction: &Eviction, policy: Policy, store: &Store, found: &mut Violations) {
    let chosen = store.get(eviction.key()).filter(|value| value.version == eviction.version);
    let is_permanent = chosen.is_some_and(|value| value.expires_at.is_none());
    if policy == Policy::NoEviction || policy.is_volatile() && is_permanent {
        found.report(NAME, || {
            let name = eviction.key().name.escape_ascii();
            format!("a leader evicts {name}, which the policy {policy:?} does not allow")
        });
    }
}
