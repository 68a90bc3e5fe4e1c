//! Keeps two sites from sharing most of their partitions. If one of such a pair left, the other
//! could not take its part, and replicas of further sites would have to move.

use alloc::vec;
use alloc::vec::Vec;

use super::balance::Problem;

/// The rows of a site are the bits of one word. Chance mixes larger tables well enough.
const ROWS_MAX: usize = u64::BITS as usize;

/// Swaps sites between rows where that lowers their overlap. The loads, the zones of each row and
/// the number of moves stay the same. A table without moves does not change.
pub(super) fn mix(rows: &mut [Vec<usize>], problem: &Problem<'_>) {
    if rows.len() > ROWS_MAX {
        return;
    }
    let places: Vec<(usize, usize)> =
        (0..rows.len()).flat_map(|row| (0..problem.width).map(move |at| (row, at))).collect();
    let mut rows_of = vec![0_u64; problem.zone.len()];
    for &(row, at) in &places {
        rows_of[rows[row][at]] |= 1 << row;
    }
    let cost = |row: usize, site: usize| u32::from(!problem.present[row].contains(&site));
    for &(row, at) in &places {
        if rows[row].iter().all(|&site| cost(row, site) == 0) {
            continue;
        }
        for &(other_row, other_at) in &places {
            let site = rows[row][at];
            let other = rows[other_row][other_at];
            let both = 1 << row | 1 << other_row;
            let is_free = problem.zone[site] == problem.zone[other]
                && rows_of[site] & rows_of[other] & both == 0
                && cost(row, site) + cost(other_row, other)
                    == cost(row, other) + cost(other_row, site);
            // The squares of the numbers of rows that the two sites share with their neighbours.
            let overlap = |flipped: u64| -> u32 {
                let shared = |one: usize, with: usize| {
                    ((rows_of[one] ^ flipped) & rows_of[with]).count_ones().pow(2)
                };
                let neighbours = rows[row].iter().chain(&rows[other_row]);
                neighbours
                    .filter(|&&with| with != site && with != other)
                    .map(|&with| shared(site, with) + shared(other, with))
                    .sum()
            };
            if is_free && overlap(both) < overlap(0) {
                rows[row][at] = other;
                rows[other_row][other_at] = site;
                rows_of[site] ^= both;
                rows_of[other] ^= both;
            }
        }
    }
}
