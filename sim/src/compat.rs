//! Former names, so that programs for earlier releases compile. Each module here is exported by the
//! module that had the names. Nothing else in this crate may use them.

pub(crate) mod cached_counters;
pub mod collection_model;
pub mod partition_model;
pub mod replay;

use std::collections::BTreeMap;

use driftless_core::{NodeId, Outline, PartitionId, Term, former_methods};

use crate::check::cluster_view::{ClusterView, Partition, Violations};
use crate::check::life_grows::LifeGrows;
use crate::check::promise_is_durable::PromiseIsDurable;
use crate::check::{Checkers, DiskProbe, Moment};
use crate::trace::Trace;
use crate::world::World;

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::draw as personality;
}

pub(crate) mod check {
    #[doc(hidden)]
    pub use super::{collection_model, partition_model, replay};
    #[doc(hidden)]
    pub use crate::check::watch_guarantees as changes_told;
    #[doc(hidden)]
    pub use crate::check::{liveness as at_end, match_index as shadow_match};

    driftless_core::former_types! { Wanted = crate::check::DiskProbe; }

    #[doc(hidden)]
    pub mod ledger {
        pub use crate::check::cluster_view::{Change, Committed, Replica};

        driftless_core::former_types! {
            Found = crate::check::cluster_view::Violations;
            Group = crate::check::cluster_view::Partition;
            Ledger = crate::check::cluster_view::ClusterView;
        }
    }
}

pub(crate) mod model {
    pub use super::{collection_model, partition_model};
    pub use crate::check::register_model::{NOTHING, RegisterModel as Model, State, Step};
}

pub(crate) mod hash {
    driftless_core::former_types! { Sum = crate::hash::ByteHash; }
}

pub(crate) mod promise_is_durable {
    driftless_core::former_types! { Wanted = crate::check::DiskProbe; }
}

pub(crate) mod reply_matches_commit {
    driftless_core::former_types! { Order = crate::check::reply_matches_commit::LogPosition; }
}

pub(crate) mod swarm {
    driftless_core::former_types! { Sum = crate::swarm::Summary; }
}

type Outlines = BTreeMap<PartitionId, Outline>;

former_methods! {
    impl Checkers {
        fn ballot(self: &mut Self, at: Moment, node: NodeId, state: Option<(Term, Option<NodeId>)>)
            = probed_hard_state;
        fn harmed(self: &mut Self, node: NodeId) = disk_damaged;
        fn image(self: &mut Self, at: Moment, node: NodeId, recovered: Option<&Outlines>)
            = probed_replicas;
        fn ledger(self: &Self) -> &ClusterView = cluster;
        fn wants_image(self: &mut Self) -> Option<DiskProbe> = next_disk_probe;
    }
    impl ClusterView {
        fn group(self: &Self, id: PartitionId) -> Option<&Partition> = partition;
        fn group_mut(self: &mut Self, id: PartitionId) -> Option<&mut Partition> = partition_mut;
        fn groups(self: &Self) -> impl Iterator<Item = &Partition> = partitions;
    }
    impl LifeGrows {
        fn harmed(self: &mut Self, node: NodeId) = disk_damaged;
    }
    impl PromiseIsDurable {
        fn asked(self: &Self, node: NodeId) -> bool = requested;
        fn image(self: &Self, of: &Partition, at: usize, outline: &Outline, found: &mut Violations)
            = check_replica;
        fn wanted(self: &mut Self) -> Option<DiskProbe> = next_probe;
    }
    impl Trace {
        fn chatty(self: &Self) -> bool = shows_answers;
        fn happened(self: &Self, text: &str) -> bool = has_line_with;
        fn hush(self: &mut Self, quiet: bool) = set_quiet;
        fn wanted(self: &Self) -> bool = enabled;
    }
    impl World {
        fn groups(self: &Self) -> impl Iterator<Item = PartitionId> = partitions;
        fn last_told(self: &Self, client: usize) -> Option<String> = last_answer;
        fn say(self: &mut Self, client: usize, words: &[&str]) = send_words;
        fn told(self: &mut Self, client: usize) -> Option<String> = take_answer;
    }
}
