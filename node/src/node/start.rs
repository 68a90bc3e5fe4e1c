//! The end of a node's start: from open ports to the moment at which it serves keys.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use crate::local_client::LocalClients;
use crate::status::{self, NodeStatus, Obstacle};

/// Time between two looks at the health of the node.
const LOOK_EVERY: Duration = Duration::from_millis(25);
/// Gossip finds running nodes within this time.
const GOSSIP_TIME: Duration = Duration::from_millis(300);
/// Time between two lines of the log about the start.
const LOG_EVERY: Duration = Duration::from_secs(5);
/// A node that has applied nothing for this long cannot get further by itself.
const STUCK_AFTER: Duration = Duration::from_secs(10);

/// A step of a node's start. Each is reported at most once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The node has read its disk, and its ports are open.
    Open,
    /// It has done all that it can do alone, and does not serve yet.
    Waiting(Obstacle),
    /// It serves keys.
    Serving,
}

/// Reports the stages of the start, and logs its progress.
pub(super) async fn follow(
    status: &NodeStatus,
    engines: &LocalClients,
    mut report: impl FnMut(Stage),
) -> Infallible {
    let begun = Instant::now();
    let mut logged_at = begun;
    let mut moved_at = begun;
    let mut left_before = u64::MAX;
    let mut named = None;
    let mut has_waited = false;
    loop {
        engines.refresh_status().await;
        let Some(obstacle) = status.health().obstacle else { break };
        let left: u64 = status::replicas(&status.engines()).map(|(_, it)| it.lag()).sum();
        if left < std::mem::replace(&mut left_before, left) {
            moved_at = Instant::now();
        }
        let lacks_nodes = matches!(obstacle, Obstacle::Nodes(_)) && begun.elapsed() >= GOSSIP_TIME;
        if lacks_nodes || moved_at.elapsed() >= STUCK_AFTER {
            if named.replace(obstacle.clone()).as_ref() != Some(&obstacle) {
                tracing::info!("serves no keys yet, and {obstacle}");
            }
            if !std::mem::replace(&mut has_waited, true) {
                report(Stage::Waiting(obstacle));
            }
        } else if left > 0 && logged_at.elapsed() >= LOG_EVERY {
            logged_at = Instant::now();
            tracing::info!(entries_left = left, "applies its log");
        }
        sleep(if has_waited { 8 * LOOK_EVERY } else { LOOK_EVERY }).await;
    }
    status.start.note_serving();
    for advice in status.ring().advice() {
        tracing::info!("{advice}");
    }
    report(Stage::Serving);
    std::future::pending().await
}
