//! Consistent hashing with bounded loads. Each partition takes the first sites with free capacity
//! on the ring of virtual nodes, from its own point on.

use alloc::vec;
use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64;

use super::Site;
use super::quota::Quota;

/// The virtual nodes of a site with weight 100. The arcs of two equal sites then differ by a few
/// percent. Quotas correct the rest.
pub(crate) const DEFAULT_VIRTUAL_NODES: u32 = 128;

/// Assigns `factor` sites to each partition. Returns them partition after partition, as indexes
/// into `sites`.
///
/// Exact quotas need foresight. With `left` partitions to go, a site that must still take `left`
/// replicas has to be in each of them. A zone must take enough now that the rest stays within its
/// limit. These sites are chosen first.
///
/// Such a choice always exists. A fractional one does: each site takes `quota / left` of every
/// partition. The limits of sites are nested in those of zones, so they form a laminar family. For
/// such limits, an integral choice exists as well.
pub(super) fn assign(
    sites: &[Site],
    quota: &Quota,
    partitions: u32,
    factor: usize,
    virtual_nodes: u32,
) -> Vec<usize> {
    let mut ring = points(sites, virtual_nodes);
    let mut assignment = Assignment::new(quota, factor);
    let mut held = Vec::with_capacity(partitions as usize * factor);
    for partition in 1..=partitions {
        let start = ring.partition_point(|&(point, _)| point < point_of_partition(partition));
        let from_point = || ring[start..].iter().chain(&ring[..start]).map(|&(_, site)| site);
        assignment.choose(from_point, partitions - partition);
        held.extend_from_slice(&assignment.chosen);
        if assignment.chosen.iter().any(|&site| assignment.quota[site] == 0) {
            // Full sites leave the ring, so that later searches stay short.
            ring.retain(|&(_, site)| assignment.quota[site] > 0);
        }
    }
    assert!(assignment.quota.iter().all(|&rest| rest == 0), "every site has its quota");
    held
}

/// All virtual nodes in order, each with its site.
fn points(sites: &[Site], virtual_nodes: u32) -> Vec<(u64, usize)> {
    let mut ring = Vec::new();
    for (place, site) in sites.iter().enumerate() {
        for number in 0..(site.weight * virtual_nodes / 100).max(1) {
            ring.push((point_of_site(site.node.0, number), place));
        }
    }
    ring.sort_unstable();
    ring
}

fn point_of_site(node: u32, number: u32) -> u64 {
    let mut bytes = *b"site........";
    bytes[4..8].copy_from_slice(&node.to_le_bytes());
    bytes[8..].copy_from_slice(&number.to_le_bytes());
    xxh3_64(&bytes)
}

fn point_of_partition(partition: u32) -> u64 {
    let mut bytes = *b"holds....";
    bytes[5..].copy_from_slice(&partition.to_le_bytes());
    xxh3_64(&bytes)
}

/// The remaining quotas, and the choice for the current partition.
struct Assignment<'a> {
    quota: Vec<u32>,
    zone_quota: Vec<u32>,
    zone: &'a [usize],
    zone_limit: &'a [u32],
    factor: usize,
    chosen: Vec<usize>,
    taken: Vec<u32>,
}

impl<'a> Assignment<'a> {
    fn new(quota: &'a Quota, factor: usize) -> Self {
        let mut zone_quota = vec![0; quota.zone_limit.len()];
        for (&zone, &count) in quota.zone.iter().zip(&quota.sites) {
            zone_quota[zone] += count;
        }
        Self {
            quota: quota.sites.clone(),
            taken: vec![0; zone_quota.len()],
            zone_quota,
            zone: &quota.zone,
            zone_limit: &quota.zone_limit,
            factor,
            chosen: Vec::new(),
        }
    }

    /// Chooses the sites of one partition, with `after` more to come.
    fn choose<I: Iterator<Item = usize>>(&mut self, from_point: impl Fn() -> I, after: u32) {
        self.chosen.clear();
        self.taken.fill(0);
        let due: Vec<u32> = self
            .zone_quota
            .iter()
            .zip(self.zone_limit)
            .map(|(&quota, &limit)| quota.saturating_sub(limit * after))
            .collect();
        if self.quota.iter().any(|&quota| quota > after) {
            self.choose_where(from_point(), |assignment, site| assignment.quota[site] > after);
        }
        if due.iter().any(|&count| count > 0) {
            let is_due = |assignment: &Self, site: usize| {
                assignment.taken[assignment.zone[site]] < due[assignment.zone[site]]
            };
            self.choose_where(from_point(), is_due);
        }
        self.choose_where(from_point(), |_, _| true);
        assert!(self.chosen.len() == self.factor, "quotas leave every partition its replicas");
    }

    fn choose_where(
        &mut self,
        from_point: impl Iterator<Item = usize>,
        wanted: impl Fn(&Self, usize) -> bool,
    ) {
        for site in from_point {
            if self.chosen.len() == self.factor {
                return;
            }
            let zone = self.zone[site];
            let fits = self.quota[site] > 0 && self.taken[zone] < self.zone_limit[zone];
            if fits && !self.chosen.contains(&site) && wanted(self, site) {
                self.chosen.push(site);
                self.quota[site] -= 1;
                self.zone_quota[zone] -= 1;
                self.taken[zone] += 1;
            }
        }
    }
}
