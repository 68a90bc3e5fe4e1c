//! Keeps connections below the limit of open files. A node stops if it cannot open a file of its
//! log, and is cut off if it cannot connect to other nodes.
//!
//! The system gives each new file the lowest free number, and no number reaches the limit. So it is
//! enough to refuse connections with the highest numbers, and no listener has to count.
//!
//! **Invariant: no connection keeps a number that is reserved for the disk.**

use std::io::stderr;
use std::os::fd::{AsFd, AsRawFd as _};
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::process::{Resource, getrlimit};

use super::Claimant;

/// Files for the disk of one engine. It keeps 16 open, and more while they have unsynced writes.
const FOR_DISK: u64 = 32;
/// Files for certificates, measurements and look-ups of names.
const FOR_PROCESS: u64 = 8;
/// The fewest connections of one engine to other nodes: enough for clusters of 16.
const FOR_NODES: u64 = 32;
/// Other nodes get this part of the limit in addition, because a cluster may grow.
const PART_FOR_GROWTH: u64 = 32;
/// Connections that only HTTP gets, so that health and metrics are served while clients are not.
const FOR_HTTP: u64 = 16;

static ENGINES: AtomicU64 = AtomicU64::new(1);
static REFUSED: AtomicU64 = AtomicU64::new(0);

/// Reserves files for this number of engines. Returns the most files that may be open when a client
/// is accepted, if there is a limit.
pub(crate) fn reserve_files(engines: u8) -> Option<u64> {
    ENGINES.store(engines.into(), Ordering::Relaxed);
    getrlimit(Resource::Nofile).current.map(|limit| bound(Claimant::Client, engines.into(), limit))
}

/// Whether a new connection may stay open.
pub(crate) fn may_keep(claimant: Claimant, file: &impl AsFd) -> bool {
    if has_file(claimant, file) {
        return true;
    }
    let refused = REFUSED.fetch_add(1, Ordering::Relaxed) + 1;
    let limit = getrlimit(Resource::Nofile).current;
    tracing::warn!(refused, limit, "refuses connections for lack of files: raise `ulimit -n`");
    false
}

/// The same question, without counting a refusal.
pub(crate) fn has_file(claimant: Claimant, file: &impl AsFd) -> bool {
    let Some(limit) = getrlimit(Resource::Nofile).current else { return true };
    let number = u64::from(file.as_fd().as_raw_fd().unsigned_abs());
    number < bound(claimant, ENGINES.load(Ordering::Relaxed), limit)
}

/// Whether the next connection would be refused.
pub(crate) fn lacks_files(claimant: Claimant) -> bool {
    !stderr().as_fd().try_clone_to_owned().is_ok_and(|next| has_file(claimant, &next))
}

/// Whether this process may make a connection now.
pub(crate) fn may_connect(claimant: Claimant) -> bool {
    stderr().as_fd().try_clone_to_owned().is_ok_and(|next| may_keep(claimant, &next))
}

/// The number of connections that were refused for lack of files.
pub(crate) fn refused_connections() -> u64 {
    REFUSED.load(Ordering::Relaxed)
}

/// The lowest number of a file that a claimant does not get. Under a very low limit, all reserves
/// shrink alike, to half of it.
fn bound(claimant: Claimant, engines: u64, limit: u64) -> u64 {
    let above_nodes = FOR_PROCESS + engines * FOR_DISK;
    let above_http = above_nodes + engines * FOR_NODES + limit / PART_FOR_GROWTH;
    let all = above_http + FOR_HTTP;
    let reserved = match claimant {
        Claimant::Node => above_nodes,
        Claimant::Http => above_http,
        Claimant::Client => all,
    };
    limit - if all > limit / 2 { reserved * (limit / 2) / all } else { reserved }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_refused_first_and_nodes_last() {
        for (engines, limit, expected) in [
            (1, 100, [50, 59, 79]),
            (1, 1_024, [904, 920, 984]),
            (8, 65_536, [62_952, 62_968, 65_272]),
        ] {
            let claimants = [Claimant::Client, Claimant::Http, Claimant::Node];
            assert_eq!(claimants.map(|claimant| bound(claimant, engines, limit)), expected);
        }
    }
}
