//! The planted bugs of CLIENT TRACKING.

use driftless_core::config::Bug;

use super::{Planted, planted};
use crate::check::cache_is_fresh::NAME as FRESH;

pub(super) const TRACKING: &[Planted] = &[
    planted(Bug::NewsOvertakesAnswer, &[FRESH], "tracked reads behind writes of other partitions"),
    planted(Bug::SilentFeedTrusted, &[FRESH], "tracking clients at a node that is cut off"),
];
