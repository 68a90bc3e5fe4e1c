//! Hunts planted bugs: finds the first seed that shows each.

pub mod flaws;
mod needs;
pub mod record;
pub mod refresh;
mod witness;

use std::ops::Range;

use driftless_core::config::Bug;

use crate::check::planted::{Planted, all};
use crate::draw::draw_with;
use crate::options::Options;
use crate::scenario::{finding, replay};
use crate::swarm::{Summary, swarm_some};

/// The bugs that a name selects, in any spelling; all of them without a name.
pub fn select(name: Option<&str>) -> Vec<Planted> {
    all().into_iter().filter(|planted| is_named(planted.bug, name)).collect()
}

fn is_named(bug: impl std::fmt::Debug, name: Option<&str>) -> bool {
    name.is_none_or(|name| format!("{bug:?}").eq_ignore_ascii_case(&name.replace(['-', '_'], "")))
}

/// Looks for a bug in a range of seeds.
pub fn hunt(bug: Bug, seeds: Range<u64>, jobs: usize, on_done: &(dyn Fn(u64) + Sync)) -> Summary {
    let may_show = |options: &Options| needs::may_show(bug, options);
    swarm_some(seeds, jobs, &|seed| Some(draw_with(seed, bug)).filter(may_show), on_done)
}

/// Plays a scenario with a planted bug. Returns the violation or unmet expectation, if any.
pub fn play(bug: Bug, scenario: &str) -> Option<String> {
    let begins = |line: &str| line.starts_with("cluster ");
    let with_bug =
        |line| if begins(line) { format!("{line} bug={bug:?}") } else { line.to_owned() };
    let lines: Vec<_> = scenario.lines().map(with_bug).collect();
    replay(&lines.join("\n")).expect("scenarios are well formed").failed
}

/// Checks that a scenario passes, and that it fails with a planted bug, if need be at another seed.
pub fn check_scenario(bug: Bug, scenario: &str) -> Result<(), String> {
    witness::show(scenario, |text| finding(text, bug), |_| true).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bugs_are_selected_by_name_in_any_spelling() {
        for name in ["quorum-is-half", "QuorumIsHalf"] {
            let selected = select(Some(name));
            assert_eq!(
                selected.iter().map(|planted| planted.bug).collect::<Vec<_>>(),
                [Bug::QuorumIsHalf]
            );
        }
        assert_eq!(select(Some("none")), []);
        assert_eq!(select(None), all());
    }
}
