//! Clients in cluster mode and clients with READONLY, against three real nodes.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, SEVERAL, until};
use driftless_tests::http::get;
use driftless_tests::info::connect;
use driftless_tests::ring;
use redis::Commands as _;
use redis::cluster::ClusterClient;
use redis::{Connection, RedisResult, cmd};

fn open(address: SocketAddr) -> Connection {
    connect(&format!("redis://{address}/")).expect("the node takes connections")
}

fn clients(cluster: &Cluster) -> ClusterClient {
    let all = (0..cluster.len()).map(|at| format!("redis://{}/", cluster.cluster_address(at)));
    ClusterClient::new(all.collect::<Vec<_>>()).expect("these are addresses")
}

/// The leaders of all slots, as a node reports them: first and last slot, and the leader's port.
fn slots(at: SocketAddr) -> Vec<(u16, u16, u16)> {
    type Leader = (String, u16, String, Vec<String>);
    let ranges: Vec<Vec<redis::Value>> =
        cmd("CLUSTER").arg("SLOTS").query(&mut open(at)).expect("the node knows its leaders");
    let range = |parts: &Vec<redis::Value>| {
        let (first, last, (_, port, ..)): (u16, u16, Leader) =
            redis::from_redis_value(redis::Value::Array(parts[..3].to_vec())).expect("a range");
        (first, last, port)
    };
    ranges.iter().map(range).collect()
}

/// The value of a counter in a node's metrics.
pub(crate) fn counted(cluster: &Cluster, at: usize, name: &str) -> u64 {
    let page = get(cluster.http_address(at), "/metrics").body;
    let page = String::from_utf8(page).expect("a page of text");
    let line = page.lines().find_map(|line| line.strip_prefix(name)).expect("it is counted");
    line.trim().parse().expect("a counter is a number")
}

#[test]
fn an_unmodified_cluster_client_finds_the_leaders_and_survives_their_crashes() {
    let mut cluster = Cluster::start(3, SEVERAL);
    let ports: BTreeSet<u16> = (0..3).map(|at| cluster.cluster_address(at).port()).collect();
    // After a while each node leads a third of the partitions, and all nodes know it.
    until("all nodes report the same leaders", || {
        let told: Vec<_> = (0..3).map(|at| slots(cluster.cluster_address(at))).collect();
        let leaders: BTreeSet<u16> = told[0].iter().map(|(.., port)| *port).collect();
        (told.iter().all(|other| *other == told[0]) && leaders == ports).then_some(())
    });
    let client = clients(&cluster);
    let mut connection = client.get_connection().expect("the client connects");
    for key in 0..200 {
        connection.set::<_, _, ()>(format!("key{key}"), key).expect("its leader takes it");
    }
    // Some leaderships may still move. Each costs one redirection.
    let moved = (0..3).map(|at| counted(&cluster, at, "driftless_commands_moved_total "));
    assert!(moved.sum::<u64>() <= 16, "the client knows the leaders");
    for key in 0..200 {
        let there: u32 = open(cluster.address(key % 3)).get(format!("key{key}")).expect("a read");
        assert_eq!(there as usize, key, "both ports show the same value");
    }
    until("the sizes of all nodes add up", || {
        let size = |at| cmd("DBSIZE").query(&mut open(cluster.cluster_address(at)));
        let sizes: Vec<u64> = (0..3).map(|at| size(at).expect("a number")).collect();
        (sizes.iter().sum::<u64>() == 200).then_some(())
    });
    for at in 0..3 {
        cluster.kill(at);
        for key in 0..30 {
            // This client looks for the leaders again after a redirection or when it is opened, but
            // not after a crash.
            until("the counter is moved", || {
                let added = connection.incr::<_, _, u64>(format!("count{key}"), 1);
                if added.is_err()
                    && let Ok(another) = client.get_connection()
                {
                    connection = another;
                }
                added.ok()
            });
        }
        cluster.restart(at);
    }
    for key in 0..30 {
        let count: u64 = open(cluster.address(0)).get(format!("count{key}")).expect("a read");
        // After a lost connection the client increments again, because it does not know the
        // outcome.
        assert!((3..10).contains(&count), "count{key} is {count}");
    }
}

#[test]
fn the_masters_together_have_all_eventual_keys() {
    let cluster = Cluster::start(5, &["--partitions", "16", "--eventual", "0"]);
    let mut plain = open(cluster.address(0));
    for key in 0..200 {
        until("the node takes the key", || plain.set::<_, _, ()>(key, 1).ok());
    }
    // Now only two nodes have slots, but all five hold eventual keys.
    ring::change(&cluster, &["set", "partitions", "2"]);
    until("the replies of the masters add up", || {
        let ports: BTreeSet<u16> =
            slots(cluster.cluster_address(0)).iter().map(|it| it.2).collect();
        let all = (0..5).map(|at| cluster.cluster_address(at));
        let mut sums = [0; 3];
        for mut master in all.filter(|it| ports.contains(&it.port())).map(open) {
            let info: String = cmd("INFO").arg("keyspace").query(&mut master).ok()?;
            let keys = info.split_once("db0:keys=").and_then(|(_, rest)| rest.split_once(','));
            sums[0] += keys.map_or(0, |(count, _)| count.parse::<usize>().expect("a number"));
            sums[1] += cmd("DBSIZE").query::<usize>(&mut master).ok()?;
            sums[2] += cmd("KEYS").arg("*").query::<Vec<String>>(&mut master).ok()?.len();
        }
        (sums == [200; 3]).then_some(())
    });
}

#[test]
fn a_redirection_names_the_leader() {
    let cluster = Cluster::start(3, SEVERAL);
    let mut away = BTreeSet::new();
    for key in ["a", "b", "c", "d", "e", "f", "g", "h"] {
        // A leadership may move between two of these requests.
        until("one node accepts it, and the others name the leader", || {
            let replies = (0..3).map(|at| {
                let mut here = open(cluster.cluster_address(at));
                cmd("SET").arg(key).arg("1").query::<String>(&mut here)
            });
            let refused: Vec<_> = replies.filter_map(Result::err).collect();
            for error in &refused {
                let (address, _) = error.redirect_node().expect("the error names the leader");
                away.insert(address.to_owned());
            }
            (refused.len() < 3).then_some(())
        });
    }
    let known = (0..3).map(|at| cluster.cluster_address(at).to_string()).collect();
    assert!(away.is_subset(&known) && !away.is_empty(), "{away:?}");
    // The other port serves all keys and has no cluster mode.
    let mut here = open(cluster.address(0));
    let said: RedisResult<Vec<String>> = cmd("CLUSTER").arg("SLOTS").query(&mut here);
    assert!(said.expect_err("there is none").to_string().contains("cluster support disabled"));
}

#[test]
fn a_replica_serves_readonly_clients_while_its_data_is_fresh() {
    let mut cluster = Cluster::start(3, &["--partitions", "1", "--max-staleness-ms", "1500"]);
    open(cluster.address(0)).set::<_, _, ()>("k", "old").expect("any node takes it");
    // At both kinds of ports, a replica answers without its leader.
    let listeners = [cluster.address(0), cluster.cluster_address(1), cluster.address(2)];
    let mut readers = listeners.map(open);
    for reader in &mut readers {
        cmd("READONLY").exec(reader).expect("READONLY works");
    }
    until("two replicas have answered without their leader", || {
        for reader in &mut readers {
            // In cluster mode, the first reads are redirected to the leader.
            let value: RedisResult<String> = reader.get("k");
            assert!(value.as_ref().map_or(true, |value| value == "old"), "{value:?}");
        }
        let counts = (0..3).map(|at| counted(&cluster, at, "driftless_stale_reads_total "));
        (counts.filter(|count| *count >= 20).count() >= 2).then_some(())
    });
    let info: String =
        cmd("INFO").arg("replication").query(&mut readers[0]).expect("a text, not an error");
    assert!(info.contains("driftless_max_staleness_ms:1500"), "INFO names the limit: {info}");
    // Without the other two nodes, the data becomes too old. Then the reads fail.
    cluster.kill(1);
    cluster.kill(2);
    let alone_since = Instant::now();
    let refused = until("the replica refuses reads", || readers[0].get::<_, String>("k").err());
    assert_eq!(refused.code(), Some("CLUSTERDOWN"));
    assert!(alone_since.elapsed() > Duration::from_secs(5), "it has waited for a leader");
}

#[test]
fn by_default_readonly_clients_of_the_cluster_port_read_their_own_writes() {
    let cluster = Cluster::start_steady(3, &[]);
    let mut writer = open(cluster.address(0));
    let mut readers = [0, 1, 2].map(|at| open(cluster.cluster_address(at)));
    for reader in &mut readers {
        cmd("READONLY").exec(reader).expect("READONLY works");
    }
    for number in 0..100 {
        writer.set::<_, _, ()>("k", number).expect("any node takes it");
        assert_eq!(readers[number % 3].get("k"), Ok(number));
    }
    for at in 0..3 {
        assert_eq!(counted(&cluster, at, "driftless_stale_reads_total "), 0);
    }
}

#[test]
fn with_stale_reads_node_redis_sees_replicas_on_connections_without_notices() {
    let cluster = Cluster::start_steady(3, &["--cluster-stale-reads"]);
    let url = format!("redis://{}/?protocol=resp3", cluster.cluster_address(0));
    let mut client = connect(&url).expect("the node takes connections");
    cmd("CLIENT").arg(&["SETINFO", "LIB-NAME", "node-redis"]).exec(&mut client).expect("a name");
    for (notices, nodes) in [("OFF", 3), ("ON", 1)] {
        cmd("CLIENT").arg(&["MAINT_NOTIFICATIONS", notices]).exec(&mut client).expect("RESP3");
        until("the slots have these nodes", || {
            let ranges: Vec<Vec<redis::Value>> =
                cmd("CLUSTER").arg("SLOTS").query(&mut client).ok()?;
            (ranges[0].len() == 2 + nodes).then_some(())
        });
    }
}
