//! Brings each site within its share with the fewest moves. This serves for replicas and leaders.
//!
//! The problem is a minimum-cost flow, solved by the primal-dual method (Ahuja, Magnanti and Orlin,
//! "Network Flows", section 9.8). Each site has a price. A row pays that price for the site, and
//! one more if the site is new to the row.
//!
//! Invariant: each row has the cheapest sites that the zones allow. So a row only exchanges sites
//! of equal cost. Chains of such exchanges carry a surplus to a site that lacks load. If no chain
//! exists, the prices rise for all sites that the surplus can reach.
//!
//! The flow also decides which shares are rounded up, through one more vertex, the hub. A step to
//! the hub raises the quota of a site, and a step from the hub lowers it.

use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64;

use super::share::Share;

/// The level of a vertex that the search has not reached, or that leads nowhere.
const UNREACHED: u32 = u32::MAX;

/// A table to balance. Sites and zones are indices.
pub(super) struct Problem<'a> {
    /// The sites that each row has now. They are allowed, and none occurs twice in a row.
    pub(super) present: &'a [Vec<usize>],
    /// The sites that each row may have. `None` allows all sites.
    pub(super) allowed: Option<&'a [Vec<usize>]>,
    /// The number of sites that a row needs.
    pub(super) width: usize,
    /// The number of rows that each site may be in.
    pub(super) shares: &'a [Share],
    /// The zone of each site.
    pub(super) zone: &'a [usize],
    /// The most sites of one row in each zone.
    pub(super) zone_limit: &'a [u32],
}

impl Problem<'_> {
    /// The balanced rows with the fewest new sites, or `None` if no table meets the shares.
    pub(super) fn solve(&self) -> Option<Vec<Vec<usize>>> {
        let mut flow = Flow::new(self);
        while flow.surplus.iter().any(|&surplus| surplus > 0) {
            if flow.find_levels() {
                flow.move_surplus();
            } else if flow.is_trapped() {
                return None;
            } else {
                flow.raise_prices();
            }
        }
        Some(flow.rows)
    }

    /// Complete rows that keep as many sites as possible. A hole goes to the site that lacks most.
    fn repaired(&self) -> Vec<Vec<usize>> {
        let mut excess: Vec<i64> = self.shares.iter().map(|share| -i64::from(share.low)).collect();
        let mut rows = self.present.to_vec();
        for row in &mut rows {
            row.sort_by_key(|&site| excess[site]);
            let mut kept = 0;
            while kept < row.len() {
                if kept < self.width && self.fits(&row[..kept], row[kept]) {
                    excess[row[kept]] += 1;
                    kept += 1;
                } else {
                    row.remove(kept);
                }
            }
        }
        let rank =
            |site, excess: i64| (excess, scramble(site, excess.unsigned_abs() as usize), site);
        let mut ranks: BTreeSet<_> = (0..excess.len()).map(|at| rank(at, excess[at])).collect();
        for (at, row) in rows.iter_mut().enumerate() {
            while row.len() < self.width {
                let fits = |site: &usize| self.fits(row, *site);
                let site = match self.allowed {
                    Some(allowed) => {
                        allowed[at].iter().copied().filter(fits).min_by_key(|&site| excess[site])
                    }
                    None => ranks.iter().map(|&(.., site)| site).find(fits),
                };
                let site = site.expect("the limits of the zones allow a complete row");
                ranks.remove(&rank(site, excess[site]));
                excess[site] += 1;
                ranks.insert(rank(site, excess[site]));
                row.push(site);
            }
        }
        rows
    }

    fn fits(&self, row: &[usize], site: usize) -> bool {
        !row.contains(&site) && self.has_headroom(row, self.zone[site])
    }

    fn has_headroom(&self, row: &[usize], zone: usize) -> bool {
        row.iter().filter(|&&site| self.zone[site] == zone).count() < self.zone_limit[zone] as usize
    }
}

/// Breaks ties without a pattern. If two sites shared most rows, neither could replace the other.
fn scramble(site: usize, number: usize) -> u64 {
    xxh3_64(&((site as u64) << 32 | number as u64).to_le_bytes())
}

/// A table on its way to balance. The vertices are the sites and then the hub.
struct Flow<'a> {
    problem: &'a Problem<'a>,
    hub: usize,
    rows: Vec<Vec<usize>>,
    /// The rows of each site, including rows that it has left.
    rows_of: Vec<Vec<usize>>,
    /// The load that each site aims at, within its share.
    quota: Vec<u32>,
    /// The load of each site minus its quota. The value of the hub makes the sum zero.
    surplus: Vec<i64>,
    price: Vec<u32>,
    /// The number of steps from a surplus to each vertex.
    level: Vec<u32>,
    /// The level, price, zone and index of each site. It saves trying every site for every row.
    sorted: BTreeSet<(u32, u32, usize, usize)>,
    /// The place where the search for a step resumes: in `rows_of`, or among the sites for the hub.
    cursor: Vec<usize>,
}

impl<'a> Flow<'a> {
    fn new(problem: &'a Problem<'a>) -> Self {
        let hub = problem.shares.len();
        let rows = problem.repaired();
        let mut rows_of = vec![Vec::new(); hub];
        for (at, row) in rows.iter().enumerate() {
            for &site in row {
                rows_of[site].push(at);
            }
        }
        let mut quota = Vec::new();
        let mut surplus = Vec::new();
        for (site, share) in problem.shares.iter().enumerate() {
            rows_of[site].sort_by_cached_key(|&row| scramble(site, row));
            let load = rows_of[site].len() as u32;
            quota.push(load.clamp(share.low, share.high));
            surplus.push(i64::from(load) - i64::from(quota[site]));
        }
        surplus.push(-surplus.iter().sum::<i64>());
        let price = vec![0; hub + 1];
        let level = vec![0; hub + 1];
        let cursor = vec![0; hub + 1];
        Self {
            problem,
            hub,
            rows,
            rows_of,
            quota,
            surplus,
            price,
            level,
            sorted: BTreeSet::new(),
            cursor,
        }
    }

    /// Searches breadth-first from every surplus. Returns whether a reached vertex lacks load.
    fn find_levels(&mut self) -> bool {
        let mut reached = self.sources();
        self.level.fill(UNREACHED);
        for &source in &reached {
            self.level[source] = 0;
        }
        self.sorted = (0..self.hub).map(|site| self.key(site)).collect();
        self.cursor.fill(0);
        let mut done = 0;
        while done < reached.len() && reached.len() < self.level.len() {
            let from = reached[done];
            while let Some(to) = self.step(from, UNREACHED) {
                self.set_level(to, self.level[from] + 1);
                reached.push(to);
            }
            done += 1;
        }
        reached.iter().any(|&vertex| self.surplus[vertex] < 0)
    }

    /// Applies chains until these levels have no more. The sources take turns.
    fn move_surplus(&mut self) {
        self.cursor.fill(0);
        let mut sources = self.sources();
        while !sources.is_empty() {
            sources.retain(|&source| self.move_one(source) && self.surplus[source] > 0);
        }
    }

    /// Whether the surplus cannot leave the reached vertices at any price.
    fn is_trapped(&self) -> bool {
        let reached = |vertex: usize| self.level[vertex] != UNREACHED;
        let by_hub = |site| match (reached(site), reached(self.hub)) {
            (true, false) => self.quota[site] < self.problem.shares[site].high,
            (false, true) => self.quota[site] > self.problem.shares[site].low,
            (true, true) | (false, false) => false,
        };
        let outside: Vec<usize> = (0..self.hub).filter(|&site| !reached(site)).collect();
        let by_row = |row: usize| {
            let others = self.problem.allowed.map_or(&outside, |allowed| &allowed[row]);
            let leaves =
                |from| others.iter().any(|&to| !reached(to) && self.may_swap(row, from, to));
            self.rows[row].iter().any(|&from| reached(from) && leaves(from))
        };
        !(0..self.hub).any(by_hub) && !(0..self.rows.len()).any(by_row)
    }

    fn raise_prices(&mut self) {
        for (price, &level) in self.price.iter_mut().zip(&self.level) {
            *price += u32::from(level != UNREACHED);
        }
    }

    fn sources(&self) -> Vec<usize> {
        (0..=self.hub).filter(|&vertex| self.surplus[vertex] > 0).collect()
    }

    /// Applies one chain from `source`, if there is one. Each step rises by one level, so the chain
    /// has no shortcut. That keeps the zones intact even if the chain passes a row twice.
    fn move_one(&mut self, source: usize) -> bool {
        let mut chain = vec![source];
        while let Some(&last) = chain.last() {
            if self.surplus[last] < 0 {
                for pair in chain.windows(2) {
                    self.apply(pair[0], pair[1]);
                }
                return true;
            }
            if let Some(to) = self.step(last, self.level[last] + 1) {
                chain.push(to);
            } else {
                self.set_level(last, UNREACHED);
                chain.pop();
            }
        }
        false
    }

    fn apply(&mut self, from: usize, to: usize) {
        self.surplus[from] -= 1;
        self.surplus[to] += 1;
        if from == self.hub {
            self.quota[to] -= 1;
        } else if to == self.hub {
            self.quota[from] += 1;
        } else {
            let row = self.rows_of[from][self.cursor[from]];
            self.rows[row].retain(|&site| site != from);
            self.rows[row].push(to);
            self.rows_of[to].push(row);
        }
    }

    /// A vertex of `level` that takes load from `from` at no cost. The cursor stays at the step.
    fn step(&mut self, from: usize, level: u32) -> Option<usize> {
        let shares = self.problem.shares;
        let is_free = |to: usize| self.level[to] == level && self.price[to] == self.price[from];
        if from == self.hub {
            let to = (self.cursor[from]..self.hub)
                .find(|&to| is_free(to) && self.quota[to] > shares[to].low)?;
            self.cursor[from] = to;
            return Some(to);
        }
        if is_free(self.hub) && self.quota[from] < shares[from].high {
            return Some(self.hub);
        }
        loop {
            let row = *self.rows_of[from].get(self.cursor[from])?;
            if let Some(to) = self.replacement(row, from, level) {
                return Some(to);
            }
            self.cursor[from] += 1;
        }
    }

    /// A site of `level` that can replace `from` in a row at the same cost.
    fn replacement(&self, row: usize, from: usize, level: u32) -> Option<usize> {
        if !self.rows[row].contains(&from) {
            return None;
        }
        let present = &self.problem.present[row];
        let cost = |site: usize| self.price[site] + u32::from(!present.contains(&site));
        let suits = |&to: &usize| {
            self.level[to] == level && self.may_swap(row, from, to) && cost(to) == cost(from)
        };
        if let Some(allowed) = self.problem.allowed {
            return allowed[row].iter().copied().find(suits);
        }
        if let Some(to) = present.iter().copied().find(suits) {
            return Some(to);
        }
        let price = cost(from).checked_sub(1)?;
        let mut start = (level, price, 0, 0);
        loop {
            let &(.., zone, to) =
                self.sorted.range(start..).next().filter(|key| (key.0, key.1) == (level, price))?;
            if suits(&to) {
                return Some(to);
            }
            (start.2, start.3) =
                if self.may_enter(row, from, zone) { (zone, to + 1) } else { (zone + 1, 0) };
        }
    }

    fn may_swap(&self, row: usize, from: usize, to: usize) -> bool {
        !self.rows[row].contains(&to) && self.may_enter(row, from, self.problem.zone[to])
    }

    /// Whether a row has room in a zone once `from` has left the row.
    fn may_enter(&self, row: usize, from: usize, zone: usize) -> bool {
        self.problem.zone[from] == zone || self.problem.has_headroom(&self.rows[row], zone)
    }

    fn set_level(&mut self, vertex: usize, level: u32) {
        let is_site = vertex != self.hub && self.sorted.remove(&self.key(vertex));
        self.level[vertex] = level;
        if is_site {
            self.sorted.insert(self.key(vertex));
        }
    }

    fn key(&self, site: usize) -> (u32, u32, usize, usize) {
        (self.level[site], self.price[site], self.problem.zone[site], site)
    }
}
