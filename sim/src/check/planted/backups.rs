//! The planted bugs of backups.

use driftless_core::config::Bug;

use super::{Planted, planted};
use crate::check::one_moment::NAME;

pub(super) const BACKUPS: &[Planted] =
    &[planted(Bug::ReleasedOneByOne, &[NAME], "transfers between partitions during backups")];
