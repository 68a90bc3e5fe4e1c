//! The next table, after the sites, the factor or the zone of the leaders have changed.

#[cfg(test)]
mod tests;

use alloc::vec;
use alloc::vec::Vec;

use super::balance::Problem;
use super::mix::mix;
use super::share::{self, Share};
use super::{Site, quota, ring, sorted_sites};
use crate::ids::NodeId;

/// The balanced table that needs the fewest new replicas.
///
/// A row of `table` has the present nodes of a partition, the preferred leader first. It may have
/// any length, and may name nodes that are not in `sites`. In the result:
///
/// - Each row has `factor` different sites, and no zone exceeds the smallest common limit.
/// - Each site holds its fair share by weight, rounded down or up.
/// - The preferred leader is in `leaders_zone` if the row has a replica there.
/// - Each site leads in proportion to the partitions that it may lead, as far as the rows allow.
///
/// A table with these properties does not change. A caller may apply some rows and then plan again.
/// Every plan is minimal, so the steps together move as many replicas as the first plan.
///
/// The order of `sites` does not matter. Panics for the same sites and factors as
/// [`Placement::first`](super::Placement::first).
pub fn next(
    table: &[Vec<NodeId>],
    sites: &[Site],
    factor: usize,
    leaders_zone: Option<u32>,
) -> Vec<Vec<NodeId>> {
    let sites = sorted_sites(sites, factor);
    let site_of = |node: &NodeId| sites.binary_search_by_key(node, |site| site.node).ok();
    let sites_of = |row: &Vec<NodeId>| {
        // Sorted, so that a change of leaders cannot change the plan for the replicas.
        let mut row: Vec<usize> = row.iter().filter_map(site_of).collect();
        row.sort_unstable();
        row.dedup();
        row
    };
    let present: Vec<Vec<usize>> = table.iter().map(sites_of).collect();
    let (zone, zone_limit) = &quota::zones(&sites, factor);
    let shares = &share::fair(&sites, zone, zone_limit, table.len() as u64, factor);
    let problem =
        Problem { present: &present, allowed: None, width: factor, shares, zone, zone_limit };
    let mut replicas =
        problem.solve().expect("a flow in fractions exists, so a whole one does too");
    mix(&mut replicas, &problem);

    let favoured: Vec<bool> = sites.iter().map(|site| Some(site.zone) == leaders_zone).collect();
    let leaders = table.iter().map(|row| row.first().and_then(site_of));
    let leaders = choose_leaders(&replicas, leaders, &favoured);

    let ordered = |(partition, row): (usize, &Vec<usize>)| {
        let leader = sites[leaders[partition]].node;
        let place = |node| table[partition].iter().position(|&old| old == node);
        let mut row: Vec<NodeId> = row.iter().map(|&site| sites[site].node).collect();
        row.sort_by_key(|&node| (node != leader, place(node).unwrap_or(usize::MAX)));
        row
    };
    replicas.iter().enumerate().map(ordered).collect()
}

/// The balanced table that consistent hashing gives, however many replicas have to move. Nodes that
/// stay in their row keep their order, so that [`next`] changes few leaders.
pub(crate) fn rehash(
    table: &[Vec<NodeId>],
    sites: &[Site],
    factor: usize,
    virtual_nodes: u32,
) -> Vec<Vec<NodeId>> {
    let sites = sorted_sites(sites, factor);
    let partitions = table.len() as u32;
    let quota = quota::quotas(&sites, partitions, factor);
    let held = ring::assign(&sites, &quota, partitions, factor, virtual_nodes);
    let nodes = |row: &[usize]| row.iter().map(|&site| sites[site].node).collect();
    let hashed: Vec<Vec<NodeId>> = held.chunks(factor).map(nodes).collect();
    // Quotas and shares are computed separately. No later plan may find a replica to move.
    let mut rows = next(&hashed, &sites, factor, None);
    for (row, present) in rows.iter_mut().zip(table) {
        row.sort_by_key(|node| present.iter().position(|old| old == node).unwrap_or(usize::MAX));
    }
    rows
}

/// The preferred leader of each partition, with the fewest changes to the `present` leaders.
fn choose_leaders(
    replicas: &[Vec<usize>],
    present: impl Iterator<Item = Option<usize>>,
    favoured: &[bool],
) -> Vec<usize> {
    let candidates = |row: &Vec<usize>| {
        let in_zone = row.iter().any(|&site| favoured[site]);
        row.iter().copied().filter(|&site| favoured[site] == in_zone).collect()
    };
    let allowed: Vec<Vec<usize>> = replicas.iter().map(candidates).collect();
    let present: Vec<Vec<usize>> = present
        .zip(&allowed)
        .map(|(leader, row)| leader.into_iter().filter(|site| row.contains(site)).collect())
        .collect();
    let present = &present;
    let zone = &vec![0; favoured.len()];
    let solve = |shares: &[Share]| {
        Problem { present, allowed: Some(&allowed), width: 1, shares, zone, zone_limit: &[1] }
            .solve()
    };
    // The first attempt fails if some sites are the only candidates of too many partitions.
    solve(&leader_shares(&allowed, favoured))
        .or_else(|| solve(&leader_shares_by_row(&allowed, favoured.len())))
        .expect("a flow in fractions exists, so a whole one does too")
        .concat()
}

/// Divides the leaderships among the candidates, separately inside and outside the favoured zone.
fn leader_shares(allowed: &[Vec<usize>], favoured: &[bool]) -> Vec<Share> {
    let mut may_lead = vec![0; favoured.len()];
    let mut partitions = [0; 2];
    let mut candidates = [0; 2];
    for row in allowed {
        let side = usize::from(favoured[row[0]]);
        partitions[side] += 1;
        candidates[side] += row.len() as u64;
        for &site in row {
            may_lead[site] += 1;
        }
    }
    let share = |site: usize| {
        let side = usize::from(favoured[site]);
        Share::of(may_lead[site] * partitions[side], candidates[side].max(1))
    };
    (0..favoured.len()).map(share).collect()
}

/// Divides each leadership among its own candidates. These shares are less even, but always work.
fn leader_shares_by_row(allowed: &[Vec<usize>], sites: usize) -> Vec<Share> {
    /// One leadership. All numbers up to 16 divide it.
    const WHOLE: u64 = 720_720;
    let mut parts = vec![0; sites];
    for row in allowed {
        for &site in row {
            parts[site] += WHOLE / row.len() as u64;
        }
        parts[*row.iter().min().expect("a row has a candidate")] += WHOLE % row.len() as u64;
    }
    parts.into_iter().map(|part| Share::of(part, WHOLE)).collect()
}
