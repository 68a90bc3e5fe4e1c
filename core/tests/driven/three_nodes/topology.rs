//! What nodes know of each other, and the masters and replicas that their clients see.

use driftless_core::command::connection::NodeAddress;
use driftless_core::config::Limits;
use driftless_core::headroom::{Capacity, Policy, Usage};
use driftless_core::{ClientId, Liveness, NodeId, PartitionId, Role};

use crate::three_nodes::channels::leader;
use crate::three_nodes::cluster_mode::in_cluster_mode;
use crate::three_nodes::three::{MS, Three};

/// Nodes with one partition, and all that the gossip would tell them.
fn introduced(nodes: u32, factor: usize, mesh_nodes: usize) -> Three {
    let mut three =
        Three::with_founders(nodes as usize, 1, Limits { mesh_nodes, ..<_>::default() }, factor);
    let all = (1..=nodes).map(NodeId);
    let address = |node: NodeId| NodeAddress {
        node,
        host: format!("n{}", node.0),
        port: 0,
        clients: 6379,
        node_port: 0,
    };
    for at in 0..nodes as usize {
        three.turn(at, |turn| {
            turn.addresses(&all.clone().map(address).collect::<Vec<_>>());
            all.clone().for_each(|node| turn.liveness(node, Liveness::Alive));
        });
    }
    three.run(20_000 * MS);
    three
}

fn running(three: &Three) -> Vec<usize> {
    (0..three.nodes.len()).filter(|at| !three.nodes[*at].down).collect()
}

fn master(three: &Three) -> usize {
    let role = |at: usize| Some(three.nodes[at].engine.view(PartitionId(1))?.role);
    running(three).into_iter().find(|at| role(*at) == Some(Role::Leader)).expect("a node leads")
}

/// The nodes that hold no replica, not even of partition 0.
fn strangers(three: &Three) -> Vec<usize> {
    let holds_none = |at: &usize| three.nodes[*at].engine.partitions().next().is_none();
    running(three).into_iter().filter(holds_none).collect()
}

fn field(three: &mut Three, at: usize, name: &str) -> String {
    three.command(at, &["INFO", "replication"]);
    let info = three.replies(at);
    let value = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value.unwrap_or_else(|| panic!("no {name} in {info}")).to_owned()
}

#[test]
fn in_cluster_mode_a_node_that_leads_nothing_is_a_replica() {
    let mut three = in_cluster_mode(1);
    let master = leader(&three);
    let at = (master + 1) % 3;
    let host = format!("10.0.0.{}", master + 1);
    let slots = three.ask(at, &["CLUSTER", "SLOTS"]);
    assert!(
        slots.starts_with(&format!("*1\r\n*5\r\n:0\r\n:16383\r\n*4\r\n$8\r\n{host}")),
        "{slots}"
    );
    assert_eq!(three.ask(master, &["CLUSTER", "SLOTS"]), slots);
    let name = three.ask(master, &["CLUSTER", "MYID"]);
    assert_eq!(three.ask(at, &["CLUSTER", "MYSHARDID"]), name);
    let name = &name[5..45];
    assert!(three.ask(at, &["CLUSTER", "NODES"]).contains(&format!("myself,slave {name}")));
    assert!(three.ask(at, &["CLUSTER", "REPLICAS", name]).starts_with("*2"));
    assert_eq!(three.ask(at, &["CLUSTER", "SHARDS"]).matches("\nreplica\r").count(), 2);
    assert!(three.ask(at, &["ROLE"]).contains(&format!("slave\r\n$8\r\n{host}\r\n:7379")));
    assert!(three.ask(at, &["HELLO"]).contains("replica"));
    assert_eq!([at, master].map(|at| field(&mut three, at, "role")), ["slave", "master"]);

    three.stop(master);
    three.run(3_000 * MS);
    assert!(!three.ask(at, &["CLUSTER", "SLOTS"]).contains(&host), "clients would dial it");
    three.stop(3 - master - at);
    three.run(3_000 * MS);
    assert!(three.ask(at, &["CLUSTER", "SLOTS"]).contains(&host), "it may be only cut off");
    three.command(at, &["DBSIZE"]);
    three.run(20_000 * MS);
    assert!(three.replies(at).starts_with("-CLUSTERDOWN"), "its slots are not empty");
}

#[test]
fn after_readonly_a_replica_serves_the_keys_of_its_master() {
    let mut three = in_cluster_mode(1);
    let master = leader(&three);
    let at = (master + 1) % 3;
    three.ask(master, &["SET", "k", "v"]);
    assert_eq!(three.ask(at, &["DBSIZE"]), ":0\r\n");
    three.ask(at, &["READONLY"]);
    assert_eq!(three.ask(at, &["GET", "k"]), "$1\r\nv\r\n");
    assert_eq!(three.ask(at, &["DBSIZE"]), ":1\r\n");
    assert!(three.ask(at, &["SCAN", "0"]).ends_with("\nk\r\n"));
    for command in ["WATCH k", "UNWATCH", "SSUBSCRIBE k", "SUNSUBSCRIBE k"] {
        assert!(!three.ask(at, &command.split(' ').collect::<Vec<_>>()).starts_with('-'));
    }
    assert!(three.ask(at, &["SET", "k", "w"]).starts_with("-MOVED"));
    three.stop(master);
    three.run_while(3_000 * MS, |three| three.nodes[at].engine.leader_of(PartitionId(1)).is_some());
    assert_eq!(three.ask(at, &["DBSIZE"]), ":1\r\n", "an election hides no key");
}

#[test]
fn node_redis_sees_no_replicas_that_would_only_forward_its_reads() {
    let mut three = in_cluster_mode(1);
    three.ask(0, &["HELLO", "3"]);
    for (library, nodes) in [("node-redis", 1), ("redis-py", 3)] {
        three.ask(0, &["CLIENT", "SETINFO", "LIB-NAME", library]);
        assert_eq!(three.ask(0, &["CLUSTER", "SLOTS"]).matches("10.0.0.").count(), nodes);
    }
}

#[test]
fn all_sentinels_name_the_successor_in_small_and_large_clusters() {
    for mesh_nodes in [16, 3] {
        let mut three = introduced(9, 3, mesh_nodes);
        let old = master(&three);
        three.stop(old);
        for at in running(&three) {
            three.turn(at, |turn| turn.liveness(NodeId(old as u32 + 1), Liveness::Dead));
        }
        for pause in [4_000, 20_000] {
            three.run(pause * MS);
            let new = master(&three) as u32 + 1;
            for at in running(&three) {
                three.command(at, &["SENTINEL", "GET-PRIMARY-ADDR-BY-NAME", "mymaster"]);
                assert_eq!(three.replies(at), format!("*2\r\n$2\r\nn{new}\r\n$4\r\n6379\r\n"));
                assert_eq!(three.nodes[at].engine.leader_of(PartitionId(1)), Some(NodeId(new)));
            }
        }
        let contacts = three.nodes[strangers(&three)[0]].engine.contacts().count();
        assert_eq!(contacts, if mesh_nodes > 9 { 8 } else { 0 });
    }
}

#[test]
fn a_node_stays_a_master_in_a_failover_but_not_without_a_majority() {
    let mut three = introduced(3, 3, 16);
    let old = master(&three);
    let at = (old + 1) % 3;
    three.stop(old);
    for _ in 0..200 {
        three.run(20 * MS);
        assert_eq!(field(&mut three, at, "role"), "master");
    }
    assert!(three.ask(at, &["SENTINEL", "CKQUORUM", "mymaster"]).starts_with("+OK 2 usable"));
    three.stop(3 - old - at);
    three.run(3_000 * MS);
    assert_eq!(
        ["role", "master_link_status"].map(|it| field(&mut three, at, it)),
        ["slave", "down"]
    );
    assert!(three.ask(at, &["SENTINEL", "CKQUORUM", "mymaster"]).starts_with("-NOQUORUM 1 "));
    three.go_on(old);
    three.run(1_000 * MS);
    assert_eq!(field(&mut three, at, "role"), "master");
}

#[test]
fn wait_reaches_as_many_replicas_as_info_counts() {
    let mut three = introduced(5, 3, 16);
    for count in ["2", "1"] {
        for at in running(&three) {
            assert_eq!(field(&mut three, at, "connected_slaves"), count);
            assert_eq!(three.ask(at, &["SET", "k", "v"]), "+OK\r\n");
            assert_eq!(three.ask(at, &["WAIT", count, "0"]), format!(":{count}\r\n"));
        }
        three.stop(master(&three));
        three.run(3_000 * MS);
    }
}

#[test]
fn the_leader_of_a_channel_keeps_in_contact_only_with_subscribers() {
    let mut three = introduced(9, 1, 3);
    let master = master(&three);
    let at = strangers(&three)[0];
    let neighbours = three.nodes[master].engine.contacts().count();
    let publish = |three: &mut Three, receivers: usize| {
        for _ in 0..10 {
            assert_eq!(three.ask(master, &["PUBLISH", "news", "m"]), format!(":{receivers}\r\n"));
        }
        assert_eq!(three.replies(at).matches("message").count(), 10 * receivers);
        assert_eq!(three.nodes[master].engine.contacts().count(), neighbours + receivers);
    };
    publish(&mut three, 0);
    three.ask(at, &["SUBSCRIBE", "news"]);
    three.run(30_000 * MS);
    publish(&mut three, 1);
    three.ask(at, &["UNSUBSCRIBE"]);
    publish(&mut three, 0);
    assert_eq!(three.nodes[at].closed, []);
}

#[test]
fn a_leader_evicts_by_no_old_report_if_the_next_one_is_lost() {
    let mut three = introduced(3, 3, 16);
    let master = master(&three);
    let limit = |three: &mut Three, at: usize, memory| {
        let policy = Policy::AllKeysLru;
        let elsewhere = Usage::default();
        three.turn(at, |turn| turn.capacity(Capacity { memory, policy, disk: 1 << 40, elsewhere }));
    };
    (0..3).for_each(|at| limit(&mut three, at, 1 << 30));
    (0..1_000).for_each(|key| three.command(master, &["SET", &key.to_string(), "value"]));
    three.run(2_000 * MS);
    let full = (master + 1) % 3;
    let used = three.nodes[full].engine.usage().memory;
    limit(&mut three, full, used);
    let evicted = |three: &Three| three.nodes[master].engine.counts().evicted;
    three.run_while(1_000 * MS, |three| evicted(three) == 0);
    three.nodes[master].misses = Some("Headroom");
    limit(&mut three, full, 1 << 30);
    three.run(320 * MS);
    let before = evicted(&three);
    assert!((1..500).contains(&before), "{before}");
    three.run(2_000 * MS);
    assert_eq!(evicted(&three), before);
}

#[test]
fn nodes_with_and_without_replicas_show_the_epoch_of_the_ring() {
    let mut three = introduced(5, 1, Limits::default().mesh_nodes);
    let before = three.nodes[0].engine.ring().epoch().0;
    three.ask(0, &["RING", "SET", "partitions", "2"]);
    three.run(30_000 * MS);
    let epoch = three.nodes[0].engine.ring().epoch().0;
    assert!(epoch > before);
    for at in running(&three) {
        three.turn(at, |turn| turn.client_in_cluster_mode(ClientId(0)));
        let nodes = three.ask(at, &["CLUSTER", "NODES"]);
        assert!(nodes.contains(&format!(" 0 0 {epoch} connected")), "{nodes}");
        let info = three.ask(at, &["CLUSTER", "INFO"]);
        assert!(info.contains(&format!("cluster_current_epoch:{epoch}\r\n")), "{info}");
    }
}
