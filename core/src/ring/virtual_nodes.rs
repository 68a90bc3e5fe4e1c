//! The setting `virtual-nodes`: the points that a node of weight 100 has on the hash ring.
//!
//! The hash ring gives the first table of a cluster. Later plans begin with the present table, so
//! that they move as little as possible. After a change of this setting they begin with the hash
//! ring again, until the cluster has settled.
//!
//! **Invariant: a ring whose setting was never changed has the bytes and plans of one without it.**

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Level, Ring};
use crate::bytes::{Malformed, Reader, put_u16, put_u64};
use crate::ids::Epoch;
use crate::placement::DEFAULT_VIRTUAL_NODES;

/// The name of the setting.
pub(crate) const VIRTUAL_NODES: &str = "virtual-nodes";
/// It limits the size of the hash ring, which each of those plans builds.
const MAX: u16 = 1_024;

/// The last change of the setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct VirtualNodes {
    count: u16,
    since: Epoch,
}

impl VirtualNodes {
    /// `count u16 | since u64`.
    pub(super) fn put(self, bytes: &mut Vec<u8>) {
        put_u16(bytes, self.count);
        put_u64(bytes, self.since.0);
    }

    /// Decodes the setting of the ring of an epoch.
    pub(super) fn take(reader: &mut Reader<'_>, epoch: Epoch) -> Result<Self, Malformed> {
        let count = reader.u16()?;
        let since = Epoch(reader.u64()?);
        let fits = (1..=MAX).contains(&count) && since <= epoch;
        fits.then_some(Self { count, since }).ok_or(Malformed)
    }
}

impl Ring {
    /// The number of points that a node of weight 100 has on the hash ring.
    pub fn virtual_nodes(&self) -> u32 {
        self.virtual_nodes.map_or(DEFAULT_VIRTUAL_NODES, |it| it.count.into())
    }

    /// Whether the replicas are on their way to their places on a new hash ring.
    pub(super) fn is_rehashing(&self) -> bool {
        self.virtual_nodes.is_some_and(|it| it.since > self.settled)
    }

    pub(super) fn set_virtual_nodes(&mut self, value: &str) -> Result<(), String> {
        if self.level < Level::RELEASE_0_5 {
            return Err(format!("{VIRTUAL_NODES} needs `driftless ring upgrade` first"));
        }
        let count = value.parse().ok().filter(|count| (1..=MAX).contains(count));
        let count =
            count.ok_or_else(|| format!("{VIRTUAL_NODES} must be a number from 1 to {MAX}"))?;
        if u32::from(count) != self.virtual_nodes() {
            self.epoch.0 += 1;
            self.virtual_nodes = Some(VirtualNodes { count, since: self.epoch });
        }
        Ok(())
    }
}
