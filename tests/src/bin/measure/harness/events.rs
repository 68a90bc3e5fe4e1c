//! What happens to a cluster. Each event returns once the cluster is whole again.

use std::sync::atomic::Ordering;
use std::time::Instant;

use driftless_tests::cluster::until;
use driftless_tests::info::Info;
use driftless_tests::ring::{self, Layout};

use super::nodes::save;
use super::{Nodes, moves, second_cluster};
use crate::Failure;

/// The length of a clock step.
const STEP_S: i64 = 12 * 3_600;

/// An event. "The leader" is the node that leads the most partitions.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Event {
    /// The leader and then another node get SIGTERM, and start again
    Restart,
    /// The leader gets SIGKILL, and starts again after 2 s
    Kill,
    /// The leader is suspended for 2 s
    Pause,
    /// The leader loses its links to other nodes for 2 s, and keeps its clients
    Cut,
    /// Another node takes over the leaderships
    LeaderMove,
    /// A backup is saved through another node than the leader
    Backup,
    /// The leader's clock steps back by 12 hours, then all clocks step forward
    ClockStep,
    /// The number of partitions rises by one, and falls again
    Reshard,
    /// A node joins
    Join,
    /// The leader is drained, and gets its share again
    Drain,
    /// Each node restarts with the new program, and `ring upgrade` follows
    Upgrade,
    /// Not routine: another cluster is founded at the address of the stopped leader
    SecondCluster,
    /// Not routine: all nodes get SIGKILL, and start again
    KillAll,
    /// Not routine: nodes get SIGKILL at a step of a move. It needs four nodes with one engine
    KillInMove,
}

impl Event {
    /// The routine events. Those that change the configuration come last.
    pub(super) const ROUTINE: [Self; 10] = [
        Self::Restart,
        Self::Kill,
        Self::Pause,
        Self::Cut,
        Self::LeaderMove,
        Self::Backup,
        Self::ClockStep,
        Self::Reshard,
        Self::Join,
        Self::Drain,
    ];

    /// Causes the event, which has happened `earlier` times in this run. Returns its description.
    pub(super) fn cause(self, nodes: &mut Nodes, earlier: usize) -> Result<String, Failure> {
        let leader = nodes.leader();
        let number = leader + 1;
        let both = [leader, (leader + 1) % nodes.len()];
        Ok(match self {
            Self::Restart => {
                both.into_iter().try_for_each(|at| restart(nodes, at))?;
                format!("restart of nodes {number} and {}", both[1] + 1)
            }
            Self::Kill => {
                nodes.kill(&[leader]);
                nodes.await_failover(leader);
                format!("kill -9 of node {number}, {}", start_timed(nodes, &[leader]))
            }
            Self::Pause => {
                nodes.suspend(leader);
                format!("pause of node {number}")
            }
            Self::Cut => {
                nodes.cut(leader);
                format!("cut of node {number}")
            }
            Self::LeaderMove => move_leaders(nodes)?,
            Self::Backup => {
                nodes.round().add_backup(save(nodes.program(), nodes.address(both[1]))?);
                "backup".to_owned()
            }
            Self::ClockStep => {
                nodes.step_clocks(leader, STEP_S)?;
                format!("clock step of node {number}, then of all")
            }
            Self::Reshard => reshard(nodes)?,
            Self::Join => {
                let at = nodes.join("")?;
                ring::settled(nodes, 0);
                format!("join of node {}", at + 1)
            }
            Self::Drain => drain(nodes, leader)?,
            Self::Upgrade => upgrade(nodes)?,
            Self::SecondCluster => second_cluster::swap_address(nodes, leader)?,
            Self::KillAll => {
                let all = nodes.running();
                nodes.kill(&all);
                format!("kill -9 of all nodes, {}", start_timed(nodes, &all))
            }
            Self::KillInMove => moves::kill_at_a_step(nodes, earlier)?,
        })
    }
}

fn restart(nodes: &mut Nodes, at: usize) -> Result<(), Failure> {
    nodes.stop(at)?;
    nodes.start(&[at]);
    nodes.await_caught_up(at);
    await_catch_up(nodes, at);
    Ok(())
}

fn start_timed(nodes: &mut Nodes, down: &[usize]) -> String {
    let begun = Instant::now();
    nodes.start(down);
    let back = begun.elapsed().as_millis();
    await_catch_up(nodes, down[0]);
    format!("back in {back} ms, caught up in {} ms", begun.elapsed().as_millis())
}

/// Waits until a node knows all that the nodes with the same partitions have committed by now.
fn await_catch_up(nodes: &Nodes, at: usize) {
    let layout = ring::settled(nodes, 0);
    let committed = |at| Some(Info::ask(&nodes.url(at)).ok()?.number("master_repl_offset"));
    let alike = nodes.running().into_iter().filter(|it| layout.held(*it) == layout.held(at));
    let goal = alike.filter_map(committed).max();
    until("the node catches up", || (committed(at) >= goal).then_some(()));
}

fn move_leaders(nodes: &Nodes) -> Result<String, Failure> {
    let layout = ring::settled(nodes, 0);
    let followed = |at: &usize| (layout.held(*at).len() as u64).saturating_sub(nodes.led_by(*at));
    let next = nodes.running().into_iter().max_by_key(followed).expect("a node runs");
    let zone = nodes.zone(next).expect("the launch has named this event");
    nodes.change(&format!("SET leaders-zone {zone}"))?;
    until("the leaders have moved", || (followed(&next) == 0).then_some(()));
    nodes.change("SET leaders-zone any")?;
    Ok(format!("move of leaders to node {}", next + 1))
}

fn reshard(nodes: &Nodes) -> Result<String, Failure> {
    let count = ring::settled(nodes, 0).partitions();
    for wanted in [count + 1, count] {
        nodes.round().reshardings.fetch_add(1, Ordering::SeqCst);
        let layout = nodes.change(&format!("SET partitions {wanted}"))?;
        if layout.partitions() != wanted {
            return Err(format!("the resharding to {wanted} partitions was given up").into());
        }
    }
    Ok(format!("resharding to {} partitions and back", count + 1))
}

fn drain(nodes: &Nodes, at: usize) -> Result<String, Failure> {
    let before = largest_share(nodes, &ring::settled(nodes, 0));
    let drained = largest_share(nodes, &nodes.change(&format!("DRAIN {}", at + 1))?);
    nodes.round().headroom.get_or_init(|| before / drained);
    nodes.change(&format!("UNDRAIN {}", at + 1))?;
    Ok(format!("moves from and to node {}", at + 1))
}

/// The largest part of all keys that one node holds.
fn largest_share(nodes: &Nodes, layout: &Layout) -> f64 {
    let max = (0..nodes.len()).map(|at| layout.held(at).len()).max();
    max.unwrap_or(0) as f64 / layout.partitions() as f64
}

fn upgrade(nodes: &mut Nodes) -> Result<String, Failure> {
    for at in nodes.running() {
        nodes.stop(at)?;
        nodes.install_program(at);
        nodes.start(&[at]);
        nodes.await_caught_up(at);
    }
    nodes.change("UPGRADE")?;
    Ok("rolling upgrade".to_owned())
}
