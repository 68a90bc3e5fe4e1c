//! Preferred leaders, the load of idle partitions, and leadership transfer.

use driftless_core::engine::describe_frames;
use driftless_core::{ClientId, NodeId, PartitionId, Role};

use crate::three_nodes::channels::leader;
use crate::three_nodes::cluster_mode::in_cluster_mode;
use crate::three_nodes::three::{MS, Three};

const SECOND: u64 = 1_000 * MS;

/// The leader of each partition, by the state of the leaders themselves; 0 if there is none.
fn leaders(three: &Three) -> Vec<u32> {
    let leads = |at: usize, partition: PartitionId| {
        let node = &three.nodes[at];
        !node.down && node.engine.view(partition).is_some_and(|view| view.role == Role::Leader)
    };
    let leader = |partition| (0..3).find(|&at| leads(at, partition)).map_or(0, |at| at as u32 + 1);
    three.placement.each_partition().map(leader).collect()
}

/// The preferred leader of each partition.
fn preferred(three: &Three) -> Vec<u32> {
    three
        .placement
        .each_partition()
        .map(|partition| three.placement.replicas(partition)[0].0)
        .collect()
}

fn terms(three: &Three) -> Vec<u64> {
    let term = |partition| three.nodes[0].engine.view(partition).map_or(0, |view| view.term.0);
    three.placement.each_partition().map(term).collect()
}

fn restart(three: &mut Three, at: usize) {
    three.stop(at);
    three.run(2 * SECOND);
    assert!(!leaders(three).contains(&(at as u32 + 1)), "others lead while a node is down");
    assert!(!leaders(three).contains(&0), "each partition has another leader");
    three.start(at);
}

#[test]
fn leaders_return_to_their_preferred_replicas_and_stay() {
    let mut three = Three::new(60);
    three.run(15 * SECOND);
    assert_eq!(leaders(&three), preferred(&three), "after the start");
    for at in 0..3 {
        restart(&mut three, at);
        three.run(4 * SECOND);
        assert_ne!(
            leaders(&three),
            preferred(&three),
            "the node must be healthy for a while first"
        );
        three.run(16 * SECOND);
        assert_eq!(leaders(&three), preferred(&three), "after node {} came back", at + 1);
    }
    let before = terms(&three);
    three.run(120 * SECOND);
    assert_eq!(leaders(&three), preferred(&three), "long after");
    assert_eq!(terms(&three), before, "leaders no longer move");
}

#[test]
fn idle_partitions_cause_no_messages_and_no_turns() {
    for down in [&[][..], &[0], &[2], &[0, 1]] {
        let mut three = Three::new(60);
        // Preferred replicas lead, and replicas have compared their digests.
        three.run(60 * SECOND);
        for at in down {
            three.stop(*at);
        }
        three.run(60 * SECOND);
        let up = |three: &Three, at: usize| !three.nodes[at].down;
        for node in &mut three.nodes {
            node.sent.clear();
            node.turns = 0;
        }
        three.run(60 * SECOND);
        for at in (0..3).filter(|&at| up(&three, at)) {
            let node = &three.nodes[at];
            // A node sends a heartbeat every 150 ms, and receives one from each other node as
            // often.
            assert!(node.turns <= 400 * 3 + 3, "{} turns with {down:?} down", node.turns);
            for (to, bytes) in &node.sent {
                for frame in describe_frames(bytes) {
                    assert!(
                        frame.starts_with("Heartbeat"),
                        "to {to:?} with {down:?} down: {frame}"
                    );
                }
            }
        }
    }
}

#[test]
fn an_unstable_node_gets_leadership_less_often() {
    let mut three = Three::new(6);
    three.run(15 * SECOND);
    let partition = preferred(&three)
        .iter()
        .position(|node| *node == 1)
        .expect("node 1 is the preferred leader of a partition");
    let mut returns = [0; 2];
    for round in 0..20 {
        restart(&mut three, 0);
        three.run(12 * SECOND);
        returns[round / 10] += u32::from(leaders(&three)[partition] == 1);
    }
    // Two other nodes lead the partition alternately, and each doubles its waiting time now and
    // then.
    let [early, late] = returns;
    assert!(
        early >= 2 * late && late <= 3,
        "the node got the partition {early} times, then {late} times"
    );
    three.run(600 * SECOND);
    assert_eq!(leaders(&three), preferred(&three), "after the node was stable for long");
}

#[test]
fn a_leadership_transfer_causes_no_errors_and_a_short_delay() {
    let mut three = Three::new(30);
    three.sync_takes = 2 * MS;
    three.run(15 * SECOND);
    // Otherwise a command would also wait for those of other partitions.
    assert_eq!(three.ask(0, &["CONFIG", "SET", "ordered-pipelines", "no"]), "+OK\r\n");
    restart(&mut three, 1);
    // Enough that each partition has commands in flight when its leader changes.
    let each = 6;
    let mut replied = [0; 3];
    let mut asked = 0;
    let mut slowest = 0;
    while leaders(&three) != preferred(&three) {
        asked += 1;
        assert!(asked < 20_000, "leaders return while clients write");
        for at in 0..3 {
            for number in 0..each {
                three.command(at, &["INCR", &format!("key{}", (asked * each + number) % 997)]);
            }
        }
        three.run(MS);
        for (at, replied) in replied.iter_mut().enumerate() {
            let replies = three.replies(at);
            assert!(!replies.contains('-'), "node {} after {asked} ms: {replies:?}", at + 1);
            *replied += replies.lines().count();
            slowest = slowest.max(asked - *replied / each);
        }
    }
    assert!(asked > 4_000, "the node must be healthy for a while first");
    // Two votes and the first entry of the term are synced in sequence, and each may wait for
    // another sync.
    assert!(slowest <= 16, "a command waited for {slowest} ms");
}

/// Whether a node reports that a leader serves each partition. Both reports must agree.
fn is_healthy(three: &mut Three, at: usize) -> bool {
    three.command(at, &["CLUSTER", "INFO"]);
    let is_ok = three.replies(at).contains("cluster_state:ok");
    let mut views =
        three.placement.each_partition().filter_map(|id| three.nodes[at].engine.view(id));
    let serves = views.all(|it| (it.commits() && it.has_caught_up()) || it.is_in_handover());
    assert_eq!(is_ok, serves, "CLUSTER INFO and the replicas of node {}", at + 1);
    is_ok
}

/// Three nodes, up to the moment when a leader has given way to the second, which had restarted.
fn in_a_handover() -> Three {
    let mut three = in_cluster_mode(3);
    three.sync_takes = 2 * MS;
    restart(&mut three, 1);
    three.turn(1, |turn| turn.client_in_cluster_mode(ClientId(0)));
    three.run(2 * SECOND);
    three.run_while(20 * SECOND, |three| !leaders(three).contains(&0));
    assert!(leaders(&three).contains(&0), "a partition is between two leaders");
    three
}

#[test]
fn a_handover_is_no_outage() {
    let mut three = in_a_handover();
    for ms in 0..1_000 {
        assert!((0..3).all(|at| is_healthy(&mut three, at)), "after {ms} ms");
        three.run(MS);
    }
    assert_eq!(leaders(&three), preferred(&three));
}

#[test]
fn a_handover_without_a_successor_is_an_outage() {
    let mut three = in_a_handover();
    three.stop(0);
    three.stop(2);
    for _ in 0..20 {
        three.run(SECOND);
        let views =
            three.placement.each_partition().filter_map(|id| three.nodes[1].engine.view(id));
        assert_eq!(views.map(|it| it.is_in_handover()).collect::<Vec<_>>(), [false; 3]);
    }
    assert!(!is_healthy(&mut three, 1));
}

/// The leader ignores the rest of a refused attempt, so the next command needs a new one.
#[test]
fn a_refusal_ends_its_attempt_even_if_its_command_is_done() {
    let mut three = Three::new(1);
    three.run(3 * SECOND);
    let leader = leader(&three);
    let follower = (leader + 1) % 3;
    let [from, to] = [follower, leader].map(|at| NodeId(at as u32 + 1));
    // One write leaves in two attempts, and both are delayed.
    three.nodes[follower].sent.clear();
    three.nodes[leader].down = true;
    three.command(follower, &["SET", "a", "1"]);
    three.reset(follower, to);
    three.nodes[leader].down = false;
    let sent = std::mem::take(&mut three.nodes[follower].sent);
    let [(_, first), (_, second)] = sent.try_into().expect("two attempts");
    three.deliver(from, leader, first);
    three.run(50 * MS);
    assert_eq!(three.replies(follower), "+OK\r\n");
    // The leader refuses the second attempt, because too many bytes wait for the follower.
    three.turn(leader, |turn| {
        turn.peer_unsent(from, 1 << 30);
        turn.receive(from, &second);
    });
    three.turn(leader, |turn| turn.peer_unsent(from, 0));
    three.run(100 * MS);
    three.command(follower, &["SET", "a", "2"]);
    three.run(50 * MS);
    assert_eq!(three.replies(follower), "+OK\r\n");
}

#[test]
fn with_clients_at_all_nodes_no_leader_moves_in_an_hour() {
    let mut three = Three::new(1);
    three.run(20 * SECOND);
    let before = terms(&three);
    // Each node in turn sends two thirds of the commands, for five minutes.
    for second in 0..3_600 {
        for at in 0..3 {
            let commands = if second / 300 % 3 == at { 8 } else { 2 };
            (0..commands).for_each(|_| three.command(at, &["GET", "k"]));
        }
        three.run(SECOND);
        assert_eq!([0, 1, 2].map(|at| three.replies(at)).concat(), "$-1\r\n".repeat(12));
    }
    assert_eq!(terms(&three), before);

    let follower = leaders(&three)[0] as usize % 3;
    for _ in 0..60 {
        (0..12).for_each(|_| three.command(follower, &["GET", "k"]));
        three.run(SECOND);
    }
    assert_eq!(leaders(&three), [follower as u32 + 1], "with all clients, that node leads");
}
