//! The number of replicas for each site: its fair share, rounded down or up, as far as zones allow.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::Site;

/// The number of replicas for each site, and the limits of zones.
#[derive(Debug)]
pub(super) struct Quota {
    /// The number of replicas of each site, at most `partitions`. The sum is `partitions * factor`.
    pub(super) sites: Vec<u32>,
    /// The zone of each site, as an index into `zone_limit`.
    pub(super) zone: Vec<usize>,
    /// The most replicas of one partition in each zone.
    pub(super) zone_limit: Vec<u32>,
}

/// Distributes `partitions * factor` replicas by weight. Spreading over zones has priority. Sites
/// of a zone may get less than their fair share for it, and sites of other zones more.
pub(super) fn quotas(sites: &[Site], partitions: u32, factor: usize) -> Quota {
    let (zone, zone_limit) = zones(sites, factor);
    let mut shares = vec![0; sites.len()];
    let mut left = partitions * factor as u32;
    let mut open: Vec<usize> = (0..sites.len()).collect();
    loop {
        share_out(sites, &open, left, partitions, &mut shares);
        let full = overfull_zones(&zone, &zone_limit, &open, &shares, partitions);
        if full.is_empty() {
            break;
        }
        for at in full {
            // The excess goes to other zones, which may then exceed their limits in turn.
            let members: Vec<usize> = open.iter().copied().filter(|&i| zone[i] == at).collect();
            let max = zone_limit[at] * partitions;
            share_out(sites, &members, max, partitions, &mut shares);
            left -= max;
            open.retain(|&i| zone[i] != at);
        }
    }
    let sum: u32 = shares.iter().sum();
    assert!(sum == partitions * factor as u32, "every replica has a site");
    Quota { sites: shares, zone, zone_limit }
}

/// The zone of each site as an index, and the limit of each zone.
pub(super) fn zones(sites: &[Site], factor: usize) -> (Vec<usize>, Vec<u32>) {
    let mut places: BTreeMap<u32, usize> = BTreeMap::new();
    for site in sites {
        let next = places.len();
        places.entry(site.zone).or_insert(next);
    }
    let zone: Vec<usize> = sites.iter().map(|site| places[&site.zone]).collect();
    let zone_limit = zone_limits(&zone, places.len(), factor);
    (zone, zone_limit)
}

/// The most replicas of one partition in each zone: the smallest common limit that allows `factor`
/// sites.
fn zone_limits(zone: &[usize], zones: usize, factor: usize) -> Vec<u32> {
    let mut sizes = vec![0_u32; zones];
    for &at in zone {
        sizes[at] += 1;
    }
    let mut limit = 1;
    while sizes.iter().map(|&size| size.min(limit)).sum::<u32>() < factor as u32 {
        limit += 1;
    }
    sizes.iter().map(|&size| size.min(limit)).collect()
}

/// The zones that exceed their limits, in order.
fn overfull_zones(
    zone: &[usize],
    zone_limit: &[u32],
    open: &[usize],
    shares: &[u32],
    partitions: u32,
) -> Vec<usize> {
    let mut taken = vec![0_u32; zone_limit.len()];
    for &i in open {
        taken[zone[i]] += shares[i];
    }
    (0..taken.len()).filter(|&at| taken[at] > zone_limit[at] * partitions).collect()
}

/// Distributes `total` replicas among `members` by weight, at most `max` for each, by the largest
/// remainder method.
fn share_out(sites: &[Site], members: &[usize], total: u32, max: u32, shares: &mut [u32]) {
    let mut open = members.to_vec();
    let mut left = u64::from(total);
    let weight = loop {
        let weight: u64 = open.iter().map(|&i| u64::from(sites[i].weight)).sum();
        let is_full = |i: usize| left * u64::from(sites[i].weight) >= u64::from(max) * weight;
        let full: Vec<usize> = open.iter().copied().filter(|&i| is_full(i)).collect();
        if full.is_empty() {
            break weight;
        }
        for &i in &full {
            shares[i] = max;
        }
        left -= u64::from(max) * full.len() as u64;
        open.retain(|i| !full.contains(i));
    };
    if open.is_empty() {
        assert!(left == 0, "the sites can take all replicas");
        return;
    }
    let exact = |i: usize| left * u64::from(sites[i].weight);
    for &i in &open {
        shares[i] = (exact(i) / weight) as u32;
    }
    let whole: u64 = open.iter().map(|&i| u64::from(shares[i])).sum();
    open.sort_by_key(|&i| (Reverse(exact(i) % weight), i));
    for &i in open.iter().take((left - whole) as usize) {
        shares[i] += 1;
    }
}
