//! Fair shares as exact fractions. Unlike a quota, a share may still be rounded either way.

use alloc::vec;
use alloc::vec::Vec;

use super::Site;

/// The lowest and the highest load that a site may have.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Share {
    pub(super) low: u32,
    pub(super) high: u32,
}

impl Share {
    /// A fraction, rounded down and up.
    pub(super) fn of(numerator: u64, denominator: u64) -> Self {
        Self { low: (numerator / denominator) as u32, high: numerator.div_ceil(denominator) as u32 }
    }
}

/// Divides `partitions * factor` replicas by weight. The excess of a full site or a full zone goes
/// to the other sites.
pub(super) fn fair(
    sites: &[Site],
    zone: &[usize],
    zone_limit: &[u32],
    partitions: u64,
    factor: usize,
) -> Vec<Share> {
    let mut shares = vec![Share::default(); sites.len()];
    let mut open: Vec<usize> = (0..sites.len()).collect();
    let mut left = factor as u64;
    while !open.is_empty() {
        let (mut parts, mut whole) = divide(sites, &open, left);
        let mut taken = vec![0; zone_limit.len()];
        for (&site, part) in open.iter().zip(&parts) {
            taken[zone[site]] += part;
        }
        let full = (0..taken.len()).find(|&at| taken[at] > u64::from(zone_limit[at]) * whole);
        let settled: Vec<usize>;
        (settled, open) = open.iter().partition(|&&site| full.is_none_or(|at| zone[site] == at));
        if let Some(at) = full {
            (parts, whole) = divide(sites, &settled, u64::from(zone_limit[at]));
            left -= u64::from(zone_limit[at]);
        }
        for (site, part) in settled.into_iter().zip(parts) {
            shares[site] = Share::of(part * partitions, whole);
        }
    }
    shares
}

/// Divides the replicas of one partition among `members` by weight, at most one for each. Returns
/// the numerators and their common denominator.
fn divide(sites: &[Site], members: &[usize], mut replicas: u64) -> (Vec<u64>, u64) {
    let weights = members.iter().map(|&site| u64::from(sites[site].weight));
    let mut sorted: Vec<u64> = weights.clone().collect();
    sorted.sort_unstable();
    let mut whole: u64 = sorted.iter().sum();
    while let Some(heaviest) = sorted.pop_if(|weight| *weight * replicas > whole) {
        whole -= heaviest;
        replicas -= 1;
    }
    (weights.map(|weight| (weight * replicas).min(whole)).collect(), whole)
}
