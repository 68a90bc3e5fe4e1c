//! The planted bugs of streams.

use driftless_core::config::Bug;

use super::{Planted, planted};
use crate::check::delivered;

pub(super) const STREAMS: &[Planted] =
    &[planted(Bug::IdFromLeadersClock, &[delivered::NAME], "a stream, and clocks that jump back")];
