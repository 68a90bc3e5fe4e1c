//! Answers that depend on chance, on other connections, or on the node that is asked.

use std::collections::BTreeSet;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::{Info, connect};
use redis::{Commands, Connection, RedisResult, cmd, pipe};

const NAMES: [&str; 10] = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"];

#[test]
fn random_reads_vary_at_every_node_and_in_every_keyspace() -> RedisResult<()> {
    let cluster = Cluster::start(3, &["--eventual", "1"]);
    for (at, setup) in [(0, "READWRITE"), (1, "READWRITE"), (2, "READONLY"), (0, "READONLY")] {
        for keyspace in [0, 1] {
            let mut client = connect(&cluster.url(at))?;
            let mut fill = pipe();
            fill.cmd("SELECT").arg(keyspace).cmd(setup);
            for name in NAMES {
                fill.sadd("set", name).hset("hash", name, 1).zadd("sorted", name, 1);
            }
            fill.exec(&mut client)?;
            for read in [["SRANDMEMBER", "set"], ["HRANDFIELD", "hash"], ["ZRANDMEMBER", "sorted"]]
            {
                assert_eq!(chosen_by(read, &mut client)?.len(), NAMES.len(), "{read:?} at {at}");
            }
        }
    }
    Ok(())
}

/// The different replies to 400 calls. They miss one of ten names once in 10^17 runs.
fn chosen_by([name, key]: [&str; 2], client: &mut Connection) -> RedisResult<BTreeSet<String>> {
    let mut reads = pipe();
    for _ in 0..400 {
        reads.cmd(name).arg(key);
    }
    let replies: Vec<Option<String>> = reads.query(client)?;
    Ok(replies.into_iter().flatten().collect())
}

#[test]
fn a_waiting_client_comes_before_later_commands() -> RedisResult<()> {
    let cluster = Cluster::start(1, &[]);
    let url = cluster.url(0);
    let mut worker = connect(&url)?;
    let mut producer = connect(&url)?;
    for later in ["LLEN", "DEL", "EXISTS"] {
        worker.send_packed_command(&cmd("BLPOP").arg("jobs").arg(0).get_packed_command())?;
        let waits = || Info::ask(&url).ok().filter(|info| info.number("blocked_clients") == 1);
        until("the worker waits", waits);
        // The question of the worker is at the leader before this reply.
        producer.set::<_, _, ()>("jobs:seen", 1)?;
        let replies: (u64, u64) =
            pipe().rpush("jobs", "job").cmd(later).arg("jobs").query(&mut producer)?;
        assert_eq!(replies, (1, 0), "{later}");
        let taken: [String; 2] = redis::from_redis_value(worker.recv_response()?)?;
        assert_eq!(taken, ["jobs", "job"]);
    }
    Ok(())
}

/// The figure behind `name` in INFO, at any port.
fn figure(client: &mut Connection, name: &str) -> u64 {
    let text: String = cmd("INFO").query(client).expect("INFO works");
    let rest = text.split_once(name).map_or("0", |(_, rest)| rest);
    rest.split([',', '\r']).next().and_then(|it| it.parse().ok()).expect("it is a number")
}

#[test]
fn info_shows_one_redis_at_one_port_and_parts_at_the_other() -> RedisResult<()> {
    // Each node holds all partitions, or else only some.
    for (factor, replicas) in [("3", 2), ("1", 0)] {
        let flags = ["--replication-factor", factor, "--partitions", "6", "--eventual", "1"];
        let cluster = Cluster::start(3, &flags);
        let mut writer = connect(&cluster.url(0))?;
        for keyspace in 0..3 {
            cmd("SELECT").arg(keyspace).exec(&mut writer)?;
            for number in 0..14 {
                writer.set::<_, _, ()>(number, "value")?;
            }
        }
        let mut parts = Vec::new();
        for at in 0..3 {
            let mut client = connect(&cluster.url(at))?;
            until("INFO shows all keys", || {
                let keys =
                    ["db0:keys=", "db1:keys=", "db2:keys="].map(|it| figure(&mut client, it));
                (keys == [14; 3] && figure(&mut client, "connected_slaves:") == replicas)
                    .then_some(())
            });
            let lookups = |client: &mut _| ["_hits:", "_misses:"].map(|it| figure(client, it));
            let [hits, misses] = lookups(&mut client);
            client.mget::<_, ()>((9..16).collect::<Vec<_>>())?;
            assert_eq!(lookups(&mut client), [hits + 5, misses + 2], "node {at}");
            parts.push(connect(&format!("redis://{}", cluster.cluster_address(at)))?);
        }
        until("each key counts once", || {
            let mut sum = |name| parts.iter_mut().map(|it| figure(it, name)).sum::<u64>();
            (["db0:keys=", "db1:keys=", "db2:keys="].map(&mut sum) == [14; 3]).then_some(())
        });
    }
    Ok(())
}
