//! Translates settings and handshakes for the machines of [`driftless_core::start`].

use std::time::Instant;

use driftless_core::Span;
use driftless_core::start::{self, RingFacts, SharedSettings, StartConfig};

use super::Hello;
use crate::settings::{RingSummary, Settings, Shared};

pub(super) fn config_of(settings: &Settings) -> StartConfig {
    let shared = settings_of(&settings.shared);
    let mut config = StartConfig::new(settings.node, settings.advertised, shared);
    config.peers.clone_from(&settings.own.peers);
    config.names_peers = settings.names_peers();
    config
}

pub(super) fn greeting_of(hello: &Hello) -> start::Greeting {
    let mut greeting = start::Greeting::new(hello.node, hello.address, settings_of(&hello.shared));
    greeting.instance = hello.instance;
    greeting.heard_at = hello.heard_at;
    // The number comes from another process.
    greeting.uptime = Span(hello.uptime_ms.saturating_mul(Span::millis(1).0));
    greeting.is_serving = hello.serving;
    greeting.secret = hello.hash_secret;
    greeting.origin = hello.origin;
    greeting.ring = facts_of(&hello.ring);
    greeting
}

pub(super) fn facts_of(ring: &RingSummary) -> RingFacts {
    RingFacts {
        id: ring.id,
        epoch: ring.epoch,
        last_node: ring.last_node,
        factor: ring.factor,
        has_first: ring.has_first,
    }
}

/// The time of a machine that was made at `begun`.
pub(super) fn time_since(begun: Instant) -> driftless_core::Instant {
    driftless_core::Instant(u64::try_from(begun.elapsed().as_nanos()).unwrap_or(u64::MAX))
}

fn settings_of(shared: &Shared) -> SharedSettings {
    let mut listed = shared.listed();
    // The default of `partitions` follows from `eventual`, which is then the cause.
    listed.sort_by_key(|(name, _)| *name != "eventual");
    SharedSettings::new(shared.cluster.clone(), shared.total_nodes, listed)
}
