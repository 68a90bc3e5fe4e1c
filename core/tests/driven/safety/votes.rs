//! A replica with a replaced disk has forgotten its promises, and must be repaired.

use driftless_core::{NodeId, Role};

use crate::safety::net::{Files, MS, Net};

const SECOND: u64 = 1_000 * MS;

/// The roles of the five nodes.
#[derive(Clone, Copy)]
struct Parts {
    leader: usize,
    candidate: usize,
    voter: usize,
    late: usize,
    other: usize,
}

/// Cuts off the leader briefly, so that another node becomes a candidate. The candidate gets one
/// vote and is isolated, while its request to a second voter is delayed. The leader continues to
/// lead.
fn one_vote_is_given(net: &mut Net) -> Parts {
    let leader = net.leader().expect("there is a leader");
    let others: Vec<usize> = (0..5).filter(|&at| at != leader).collect();
    for &other in &others {
        net.cut(leader, other);
    }
    let lost = |net: &Net| others.iter().any(|&at| net.view(at).role == Role::PreCandidate);
    assert!(net.run_until(SECOND, lost), "a follower misses the leader");
    // Otherwise the leader would learn that its messages are lost.
    for &other in &others {
        net.cut(other, leader);
    }
    let stands = |net: &Net, at: usize| net.view(at).role == Role::Candidate;
    assert!(net.run_until(SECOND, |net| others.iter().any(|&at| stands(net, at))));
    let candidate = *others.iter().find(|&&at| stands(net, at)).expect("there is a candidate");
    let rest: Vec<usize> = others.into_iter().filter(|&at| at != candidate).collect();
    let parts = Parts { leader, candidate, voter: rest[0], late: rest[1], other: rest[2] };

    net.sides(&[&[candidate, parts.voter], &[leader, parts.late, parts.other]]);
    net.hold(candidate, parts.late);
    let vote = Some(NodeId(candidate as u32 + 1));
    assert!(
        net.run_until(SECOND, |net| net.view(parts.voter).vote == vote),
        "the candidate gets one vote"
    );
    net.run(20 * MS);
    assert_eq!(net.leader(), Some(leader), "the leader still leads");
    parts
}

#[test]
fn a_forgotten_vote_does_not_elect_a_second_leader() {
    for is_restarted in [true, false] {
        let mut net = Net::new(5);
        net.run(15 * SECOND);
        let parts = one_vote_is_given(&mut net);
        let Parts { leader, candidate, voter, late, other } = parts;

        net.stop(voter);
        net.sides(&[&[leader, voter, late, other]]);
        net.start(voter, Files::new());
        let repaired = |net: &Net| !net.is_damaged(voter);
        assert!(net.run_until(5 * SECOND, repaired), "the leader repairs the replica");

        // From now on, the other nodes are partitioned, and either elect a leader or write. Then
        // the delayed vote request arrives.
        let key = net.key("a");
        net.sides(&[&[leader, voter, other], &[candidate, late]]);
        if is_restarted {
            net.stop(leader);
            net.restart(leader);
        } else {
            assert_eq!(net.ask(leader, &["SET", &key, "1"]), "+OK\r\n");
        }
        net.run(700 * MS);
        net.release();
        net.run(3 * SECOND);
        assert_ne!(net.view(candidate).role, Role::Leader, "a forgotten vote does not count");
        assert_eq!(net.ask(leader, &["SET", &key, "2"]), "+OK\r\n");
        net.heal();
        net.run(3 * SECOND);
        assert_eq!(net.ask(candidate, &["GET", &key]), "$1\r\n2\r\n");
    }
}

#[test]
fn all_disks_can_be_replaced_one_by_one() {
    for count in [2, 3, 5, 7] {
        let mut net = Net::new(count);
        net.run(5 * SECOND);
        assert_eq!(net.ask(0, &["SET", "a", "1"]), "+OK\r\n");
        for at in 0..count {
            net.stop(at);
            net.run(2 * SECOND);
            net.start(at, Files::new());
            let repaired = |net: &Net| !net.is_damaged(at);
            assert!(net.run_until(5 * SECOND, repaired), "node {at} of {count} is repaired");
            if count > 2 {
                // The repaired node can vote again at once, and its vote is needed.
                let away = (1..count.div_ceil(2)).map(|step| (at + step) % count);
                for other in away.clone() {
                    net.stop(other);
                }
                net.run(3 * SECOND);
                assert_eq!(net.ask(at, &["INCR", "n"]), format!(":{}\r\n", at + 1));
                for other in away {
                    net.restart(other);
                }
            }
            net.run(3 * SECOND);
        }
        assert_eq!(net.ask(0, &["GET", "a"]), "$1\r\n1\r\n");
    }
}
