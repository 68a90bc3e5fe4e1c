//! A client that reads its replies is not closed, even if each is larger than the share.

use std::sync::PoisonError;

use driftless_core::ClientId;

use crate::cluster::{Cluster, ITEM};
use crate::{FAST, HEAP, SLOW};

const KEYS: usize = 8;
const VALUE: usize = ITEM - 1_000;

/// Lets a crowd at one engine read large values of all partitions. `meanwhile` begins with them.
fn read_at(
    place: usize,
    speed: usize,
    command: &'static str,
    meanwhile: impl FnOnce(&mut Cluster),
) {
    let _turn = HEAP.lock().unwrap_or_else(PoisonError::into_inner);
    let mut cluster = Cluster::small();
    cluster.connect((0, FAST), |at| (at < KEYS).then(|| format!("SETRANGE {at} {} x", VALUE - 1)));
    cluster.run(2_000);
    let connect = |number: usize| {
        let once = move |at| (at == 0).then(|| format!("{command} {}", number % KEYS));
        cluster.connect((place, speed), once)
    };
    let crowd: Vec<ClientId> = (0..2 * KEYS).map(connect).collect();
    meanwhile(&mut cluster);
    cluster.run(15_000);
    let reply = format!("${VALUE}\r\n\r\n").len() + VALUE;
    for client in crowd.iter().map(|it| &cluster.clients[it]) {
        assert_eq!((client.received, client.is_closed), (reply, false), "{command} at {place}");
    }
}

#[test]
fn replies_from_all_nodes_and_engines_arrive_one_by_one() {
    for command in ["GET", "EVAL_RO return(redis.call('GET',KEYS[1])) 1"] {
        (0..4).for_each(|place| read_at(place, SLOW, command, |_| ()));
    }
}

#[test]
fn a_client_is_not_blamed_for_a_stall_of_its_engine() {
    // It reads too little in the one turn after a stall to show that it makes room.
    read_at(0, SLOW / 5, "GET", |cluster| {
        for _ in 0..4 {
            cluster.run(100);
            cluster.stall(1_100);
        }
    });
}
