//! The former names of the core, the node and the simulator lead to their successors.
#![expect(deprecated, reason = "these are the former names")]

use std::any::TypeId;

use driftless_core::placement::{Placement, Site};
use driftless_core::{GroupId, LaneId, NodeId};

#[test]
fn former_types_are_the_present_ones() {
    fn same<Former: 'static, Present: 'static>() {
        assert_eq!(TypeId::of::<Former>(), TypeId::of::<Present>());
    }
    same::<driftless_core::Lanes, driftless_core::Buffers>();
    same::<driftless_core::engine::GroupView<'_>, driftless_core::ReplicaView<'_>>();
    same::<driftless_core::wal::RecoveredGroup, driftless_core::wal::RecoveredPartition>();
    same::<driftless::board::Board, driftless::status::NodeStatus>();
    same::<driftless::gate::Gate, driftless::local_client::LocalClients>();
    same::<driftless::net::Door, driftless::net::BoundPort>();
    same::<driftless_sim::check::ledger::Ledger, driftless_sim::check::cluster_view::ClusterView>();
    assert_eq!(LaneId(1), driftless_core::EngineId(1));
    assert_eq!(driftless_sim::personality::draw(7).nodes, driftless_sim::draw::draw(7).nodes);
}

#[test]
fn former_methods_find_the_partition_of_a_key() {
    let placement = Placement::first(&[Site { node: NodeId(1), weight: 100, zone: 0 }], 4, 1);
    let group: GroupId = placement.group_of(b"key");
    let (first, last) = placement.slots_of(group);
    assert!((first..=last).contains(&12_539), "the slot of `key` in Redis");
    assert_eq!(placement.group_of_slot(12_539), group);
    assert_eq!(placement.groups().filter(|other| *other == group).count(), 1);
}

#[test]
fn types_stay_fit_for_other_threads() {
    fn is_send<T: Send>() {}
    fn is_shared<T: Send + Sync>() {}
    is_shared::<driftless_core::crdt::Crdt>();
    is_shared::<driftless_core::offline::Keys>();
    is_shared::<driftless_core::store::Store>();
    is_shared::<driftless_core::ring::Ring>();
    is_shared::<driftless_core::config::EngineConfig>();
    is_shared::<driftless_core::cluster::Cluster>();
    is_shared::<driftless_core::engine::EventualView<'_>>();
    is_shared::<driftless_client::Client>();
    is_send::<driftless_core::Work>();
    is_send::<driftless_core::Outputs>();
}
