//! A node that is short of real memory gets out of that state by itself.

use std::path::PathBuf;
use std::sync::LazyLock;

use driftless::reply::Reply;
use driftless::system::memory_of;
use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::info::Info;

use crate::bounds::{CAP, Client, SEND_BUFFER, encoded, limited, serves};

/// One node with the shipped allocator, which keeps pages apart by the size of their values.
fn node(arguments: &[&str]) -> (Cluster, Client) {
    static SCRIPT: LazyLock<PathBuf> = LazyLock::new(|| limited(binary(), "-m", "measured"));
    let cluster = Cluster::start_program(&SCRIPT, 1, &[arguments, &["--fsync", "never"]].concat());
    serves(&cluster, 0);
    let client = Client::to(cluster.address(0));
    (cluster, client)
}

/// Sets some keys in pipelines. Returns the first refusal.
fn write(client: &mut Client, keys: &[usize], size: usize) -> Option<Reply> {
    let value = "x".repeat(size);
    keys.chunks(20).find_map(|keys| {
        for key in keys {
            client.send(&encoded(&["SET", &key.to_string(), &value]));
        }
        let replies: Vec<_> = keys.iter().map(|_| client.reply().0).collect();
        replies.into_iter().find(|reply| matches!(reply, Reply::Error(_)))
    })
}

/// Checks the peak of the memory, and that of a restart, which must keep all keys.
fn fits_and_restarts(cluster: &mut Cluster) {
    let keys = |cluster: &Cluster| {
        assert!(cluster.max_memory(0) <= CAP as u64, "{} bytes", cluster.max_memory(0));
        Client::to(cluster.address(0)).call(&["DBSIZE"])
    };
    let before = keys(cluster);
    cluster.stop(0);
    cluster.restart(0);
    serves(cluster, 0);
    assert_eq!(keys(cluster), before);
}

/// Values grow, and leave one in twenty behind at each size. They never take more than 75 MB.
fn takes_growing_values(arguments: &[&str]) {
    let (mut cluster, mut client) = node(arguments);
    let mut keys: Vec<usize> = (0..7_000).collect();
    for size in [9_000, 11_000, 13_000, 15_000, 18_000, 23_000] {
        let deleted = keys.split_off(60_000_000 / size);
        let names = deleted.iter().map(usize::to_string);
        client.run(&["DEL".into()].into_iter().chain(names).collect::<Vec<String>>());
        assert_eq!(write(&mut client, &keys, size), None, "at {size} bytes");
        keys = keys.chunks(20).flat_map(|chunk| &chunk[1..]).copied().collect();
    }
    fits_and_restarts(&mut cluster);
}

#[test]
fn a_store_takes_growing_values() {
    takes_growing_values(&[]);
}

#[test]
fn an_eventual_keyspace_on_two_engines_takes_growing_values() {
    takes_growing_values(&["--eventual", "0", "--engines", "2"]);
}

#[test]
fn a_cache_that_outgrows_its_process_evicts() {
    let arguments =
        ["--maxmemory", "1gb", "--maxmemory-policy", "allkeys-lru", "--patience-ms", "20000"];
    let (cluster, mut client) = node(&arguments);
    assert_eq!(write(&mut client, &(0..10_000).collect::<Vec<_>>(), 30_000), None);
    assert!(cluster.max_memory(0) <= CAP as u64, "{} bytes", cluster.max_memory(0));
    let kept = Info::ask(&cluster.url(0)).unwrap().number("used_memory");
    assert!(kept > CAP as u64 / 3, "only {kept} bytes are left");
}

#[test]
fn a_node_restarts_with_all_that_it_has_taken() {
    let (mut cluster, mut client) = node(&["--maxmemory", "1gb", "--patience-ms", "1000"]);
    let refusal = write(&mut client, &(0..9_000).collect::<Vec<_>>(), 32 << 10);
    assert!(matches!(&refusal, Some(Reply::Error(it)) if it.starts_with("OOM")), "{refusal:?}");
    fits_and_restarts(&mut cluster);
}

#[test]
fn the_send_buffers_of_stalled_subscribers_stay_small_and_count() {
    const SUBSCRIBERS: u64 = 100;
    let (cluster, mut publisher) = node(&[]);
    let mut subscribers: Vec<_> =
        (0..SUBSCRIBERS).map(|_| Client::to(cluster.address(0))).collect();
    for subscriber in &mut subscribers {
        subscriber.run(&["SUBSCRIBE", "news"]);
    }
    let message = "x".repeat(100_000);
    (0..10).for_each(|_| publisher.run(&["PUBLISH", "news", &message]));
    let held = until("the sockets are measured", || {
        let held = Info::ask(&cluster.url(0)).unwrap().number("driftless_held_output");
        (held > SUBSCRIBERS * (20 << 10)).then_some(held)
    });
    assert!(held < SUBSCRIBERS * SEND_BUFFER as u64, "{held} bytes");
    for subscriber in &mut subscribers {
        assert!((0..10).all(|_| subscriber.reply().1 > message.len()));
    }
}

#[test]
fn a_reply_that_nobody_gets_is_freed() {
    let (cluster, mut client) = node(&["--engines", "1"]);
    let resident = || memory_of(cluster.process(0)).expect("it runs").resident;
    let value = "x".repeat(1 << 20);
    client.run(&["SET", "page", &value]);
    let before = resident();
    client.send(&encoded(&["CLIENT", "REPLY", "OFF"]));
    client.send(&encoded(&[&["MGET"][..], &["page"; 15]].concat()));
    let script = "local page = redis.call('GET', KEYS[1]) return page:rep(15)";
    client.send(&encoded(&["EVAL", script, "1", "page"]));
    client.run(&["CLIENT", "REPLY", "ON"]);
    until("the memory is back", || (resident() < before + (12 << 20)).then_some(()));
}
