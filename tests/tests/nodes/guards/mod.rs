//! Who may reach a cluster, and what its listeners say when it is not whole.

mod caught_up;
mod folders;
mod founding;
mod joining;
mod lost_disks;
mod old_copies;
pub(crate) mod only_copy;
mod outages;
mod pages;
mod returning;
mod secrets;
mod stalls;
mod strangers;
mod versions;

use driftless_tests::cluster::{Cluster, until};

fn await_log(cluster: &Cluster, at: usize, text: &str) {
    until(text, || cluster.log(at).contains(text).then_some(()));
}
