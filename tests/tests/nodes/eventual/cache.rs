//! The sharded cache at its memory limit.

use std::ops::Range;

use driftless_sim::testing::by_volume;
use driftless_tests::cluster::Cluster;
use driftless_tests::info::Info;
use redis::{Commands as _, Connection};

use crate::eventual::{await_equal_digests, await_healthy, open, reply, urls};

const MAXMEMORY: u64 = 4 << 20;
const VALUE: [u8; 4_096] = [b'x'; _];
const PIPELINE: usize = 32;

#[test]
fn the_sharded_cache_takes_many_times_its_memory_also_with_a_node_down() {
    let limit = MAXMEMORY.to_string();
    let flags = ["--recipe", "sharded", "--maxmemory", &limit, "--maxmemory-policy", "allkeys-lru"];
    let mut cluster = Cluster::start(3, &flags);
    await_healthy(&cluster);
    // Hot keys of both kinds, which clients read at one node only.
    let mut readers = [1, 1].map(|at| open(&cluster.url(at)));
    reply::<()>(&mut readers[1], "SELECT 1");
    for reader in &mut readers {
        for key in hot_keys() {
            reply::<()>(reader, &format!("SET {key} 1"));
        }
    }

    let keys = by_volume(3, 10) * MAXMEMORY / VALUE.len() as u64;
    fill(&cluster, 0..keys, &mut readers);
    await_equal_digests(&urls(&cluster), 2);
    cluster.kill(2);
    fill(&cluster, keys..2 * keys, &mut readers[..1]);
    cluster.restart(2);
    await_healthy(&cluster);
    await_equal_digests(&urls(&cluster), 2);
}

fn hot_keys() -> Vec<String> {
    (0..50).map(|number| format!("hot:{number}")).collect()
}

/// Writes keys through the first node. The hot keys must stay, and the cache must end up full.
fn fill(cluster: &Cluster, keys: Range<u64>, readers: &mut [Connection]) {
    let mut writer = open(&cluster.url(0));
    let hot = hot_keys();
    for first in keys.step_by(PIPELINE) {
        let mut batch = redis::pipe();
        for key in (first..).take(PIPELINE) {
            batch.set(key, VALUE.as_slice());
        }
        batch.exec(&mut writer).expect("eviction makes room");
        for (keyspace, reader) in readers.iter_mut().enumerate() {
            let found: Vec<Option<u8>> = reader.mget(&hot).expect("reads go on");
            let left = found.iter().flatten().count();
            assert!(left >= 45, "keyspace {keyspace} has {left} hot keys after {first} writes");
        }
    }
    for url in urls(cluster) {
        let used = Info::ask(&url).expect("the node runs").number("driftless_memory_counted");
        assert!((MAXMEMORY / 2..MAXMEMORY).contains(&used), "{url} uses {used} bytes");
    }
}
