//! Nodes with late turns. They must read all received messages before a timeout counts.

use crate::safety::net::{MS, Net};

#[test]
fn a_busy_leader_reads_messages_before_it_steps_down() {
    for busy in [200, 500, 2_000, 60_000] {
        let mut net = Net::new(3);
        net.run(15_000 * MS);
        let leader = net.leader().expect("there is a leader");
        let term = net.view(leader).term;
        net.now += busy * MS;
        // Timers are due in the first turn, but the sockets are not read yet.
        for at in 0..3 {
            net.turn(at, |_| ());
        }
        net.run(3_000 * MS);
        assert_eq!(net.leader(), Some(leader), "after {busy} ms");
        assert_eq!(net.view(leader).term, term, "after {busy} ms");
    }
}

#[test]
fn a_node_with_late_turns_still_detects_failures() {
    let mut net = Net::new(3);
    net.run(15_000 * MS);
    let leader = net.leader().expect("there is a leader");
    for other in (0..3).filter(|&at| at != leader) {
        net.stop(other);
    }
    for _ in 0..10 {
        net.now += 400 * MS;
        net.turn(leader, |_| ());
    }
    assert_eq!(net.leader(), None, "the leader stepped down");
}
