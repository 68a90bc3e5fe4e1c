//! Draws the settings of `CONFIG` that decide how a node treats its clients.

use driftless_core::config::{ClientSettings, PubSubScope};
use driftless_core::rng::Rng;

use super::pick;
use crate::check::within_budget;
use crate::options::Options;

/// Memory for the clients of an engine, where only greedy ones could use it up.
const PLENTY: u64 = 256 << 20;

/// The settings of one run of a node.
pub(crate) fn draw(rng: &mut Rng, options: &Options) -> ClientSettings {
    let is_tight = within_budget::applies(&options.limits);
    let share = if is_tight { within_budget::SHARE as u64 } else { PLENTY };
    let mut settings = ClientSettings::default();
    settings.memory_bytes = pick(rng, &[0, share * u64::from(options.engines)]);
    settings.timeout_s = pick(rng, &[0, 0, 0, 0, 1, 3]);
    settings.ordered_pipelines = rng.chance(3, 4);
    settings.slow_from_us = pick(rng, &[-1, 0, settings.slow_from_us]);
    settings.slow_entries = pick(rng, &[0, 1, settings.slow_entries]);
    settings.spike_from_ms = pick(rng, &[0, 1, 100]);
    settings.master_name = pick(rng, &["mymaster", "other"]).into();
    settings.sentinel_port = pick(rng, &[0, 26_379]);
    settings.cluster_pubsub = pick(rng, &[PubSubScope::All, PubSubScope::Own]);
    settings.cluster_stale_reads = rng.chance(1, 2);
    settings.force_maint_notifications = rng.chance(1, 2);
    settings.withhold_moving = rng.chance(1, 2);
    settings
}
