//! Former names, so that programs for earlier releases compile. Each module here is exported by the
//! module that had the names. Nothing else in this crate may use them.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::budget::{Books, Holder};
use crate::engine::{Engine, Recovery};
use crate::ids::{Life, NodeId, PartitionId, Term};
use crate::outputs::{Buffers, DiskBatch};
use crate::placement::Placement;
use crate::store::Store;
use crate::wal::{Scans, Wal, WalRecovery};

/// Declares deprecated aliases of types: `Former = path::Present;`.
#[doc(hidden)]
#[macro_export]
macro_rules! former_types {
    ($($former:ident $(<$life:lifetime>)? = $present:ty;)*) => {$(
        #[doc(hidden)]
        #[deprecated = concat!("use `", stringify!($present), "`")]
        pub type $former $(<$life>)? = $present;
    )*};
}

/// Declares deprecated methods that call their successors: `fn former(self: &Self) = present;`.
#[doc(hidden)]
#[macro_export]
macro_rules! former_methods {
    ($(impl $owner:ty {$(
        fn $former:ident($($argument:ident: $kind:ty),*) $(-> $result:ty)? = $present:ident;
    )*})*) => {$(
        impl $owner {$(
            #[doc(hidden)]
            #[deprecated = concat!("use `", stringify!($present), "`")]
            pub fn $former($($argument: $kind),*) $(-> $result)? {
                Self::$present($($argument),*)
            }
        )*}
    )*};
}

pub(crate) mod engine {
    former_types! { GroupView<'a> = crate::ReplicaView<'a>; }
}

pub(crate) mod ids {
    // The alias of a type would lack its constructor.
    #[doc(hidden)]
    pub use crate::ids::{EngineId as LaneId, PartitionId as GroupId};
}

pub(crate) mod outputs {
    former_types! { Lanes = crate::Buffers; }
}

pub(crate) mod wal {
    former_types! { RecoveredGroup = crate::wal::RecoveredPartition; }
}

type HardStates = BTreeMap<PartitionId, (Term, Option<NodeId>)>;

former_methods! {
    impl Buffers {
        fn lane(self: &mut Self, id: u32) -> &mut Vec<u8> = buffer;
    }
    impl Engine {
        fn groups(self: &Self) -> impl Iterator<Item = PartitionId> = partitions;
        fn known_groups(self: &Self) -> impl Iterator<Item = PartitionId> = known_partitions;
    }
    impl Placement {
        fn groups(self: &Self) -> impl Iterator<Item = PartitionId> + use<> = each_partition;
    }
    impl Recovery {
        fn ballots_only(self: Self, earlier: Scans) -> Self = hard_states_only;
        fn ballots(self: Self) -> (HardStates, Scans) = hard_states;
    }
    impl Store {
        fn imaging(self: &Self) -> bool = snapshot_in_progress;
        fn image_chunk(self: &mut Self, out: &mut Vec<u8>, budget: usize) -> bool = snapshot_chunk;
        fn abort_image(self: &mut Self) = abort_snapshot;
    }
    impl Wal {
        fn ballot(self: &mut Self, id: PartitionId, term: Term, vote: Option<NodeId>) = hard_state;
        fn doubt(self: &mut Self, id: PartitionId) = mark_damaged;
        fn rise(self: &mut Self, above: Life, salt: u32, damaged: bool) = raise_life;
        fn image_chunk(self: &mut Self, id: PartitionId, chunk: &[u8], disk: &mut DiskBatch)
            = snapshot_chunk;
        fn end_image(self: &mut Self, id: PartitionId, installed: bool, disk: &mut DiskBatch)
            = end_snapshot;
        fn abort_image(self: &mut Self, id: PartitionId, disk: &mut DiskBatch) = abort_snapshot;
    }
    impl WalRecovery {
        fn ballots_only(self: Self, earlier: Scans) -> Self = hard_states_only;
        fn ballots(self: Self) -> (HardStates, Scans) = hard_states;
    }
}

/// These methods have moved to the partitioning of a placement.
#[doc(hidden)]
impl Placement {
    #[deprecated = "use `partitioning().partition_of`"]
    pub fn group_of(&self, name: &[u8]) -> PartitionId {
        self.partitioning().partition_of(name)
    }

    #[deprecated = "use `partitioning().partition_of_slot`"]
    pub fn group_of_slot(&self, slot: u16) -> PartitionId {
        self.partitioning().partition_of_slot(slot)
    }

    #[deprecated = "use `partitioning().slots_of`"]
    pub fn slots_of(&self, partition: PartitionId) -> (u16, u16) {
        self.partitioning().slots_of(partition)
    }
}

/// No holder reserves its bytes: each counts them, and calls [`Books::set`].
impl Books {
    #[doc(hidden)]
    #[deprecated = "use `room` and `set`"]
    #[must_use]
    pub fn reserve(&self, holder: Holder, bytes: usize) -> bool {
        let has_room = self.room(holder) > 0;
        self.set(holder, self.held(holder) + if has_room { bytes } else { 0 });
        has_room
    }

    #[doc(hidden)]
    #[deprecated = "use `set`"]
    pub fn add(&self, holder: Holder, bytes: usize) {
        self.set(holder, self.held(holder) + bytes);
    }

    #[doc(hidden)]
    #[deprecated = "use `set`"]
    pub fn release(&self, holder: Holder, bytes: usize) {
        let rest = self.held(holder).checked_sub(bytes);
        self.set(holder, rest.expect("a holder releases only what it has reserved"));
    }
}
