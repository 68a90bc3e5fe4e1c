//! Keys of a prefix share a partition, so job queues survive the growth of a cluster.

use driftless_core::placement::Colocation;
use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use driftless_tests::{http, ring};
use redis::{Connection, RedisResult, cmd};

/// Counts in its declared key, and then in twenty keys that it has not declared.
const SCRIPT: &str = "redis.call('INCR', KEYS[1]) local sum = 0 \
    for job = 1, 20 do sum = sum + redis.pcall('INCR', KEYS[1] .. job) end return sum";

fn open(url: &str) -> Connection {
    let mut connection = connect(url).expect("the node runs");
    until("the node serves", || cmd("DBSIZE").exec(&mut connection).ok());
    connection
}

fn count(client: &mut Connection, key: &str) -> RedisResult<u32> {
    cmd("EVAL").arg(SCRIPT).arg(1).arg(key).query(client)
}

#[test]
fn undeclared_keys_of_a_queue_survive_growth_whether_its_prefix_is_colocated_or_not() {
    let mut cluster = Cluster::start(1, &[]);
    let client = &mut open(&cluster.url(0));
    assert_eq!([count(client, "bull:mail:"), count(client, "jobs:mail:")], [Ok(20), Ok(20)]);
    ring::change(&cluster, &["set", "partitions", "16"]);
    assert_eq!(count(client, "bull:mail:"), Ok(40));

    assert_eq!(count(client, "jobs:mail:"), Ok(40));
    let prefixes = "_kombu.,bull:,dramatiq,jobs:,rq:,unacked";
    ring::change(&cluster, &["set", "colocate", prefixes]);
    assert_eq!(count(client, "jobs:mail:"), Ok(60));

    let get = |path| http::get(cluster.http_address(0), path).json();
    let commands = || {
        let stats = get("/stats");
        let home = get("/nodes/jobs:1");
        let own = stats["leads"].as_array()?.iter().find(|it| it["partition"] == home["partition"]);
        own?["commands"].as_u64()
    };
    let before = commands().expect("the node leads the partition");
    (0..50).for_each(|job| cmd("GET").arg(format!("jobs:{job}")).exec(client).unwrap());
    until("it has counted the reads", || commands().filter(|now| *now == before + 50));

    cluster.kill(0);
    cluster.restart(0);
    let client = &mut open(&cluster.url(0));
    assert_eq!([count(client, "bull:mail:"), count(client, "jobs:mail:")], [Ok(60), Ok(80)]);
    let (_, settings): (u32, Vec<String>) = cmd("BACKUP").arg("BEGIN").query(client).unwrap();
    assert!(settings.chunks(2).any(|pair| pair == ["colocate", prefixes]), "{settings:?}");
}

#[test]
fn a_new_cluster_colocates_from_its_first_command_and_sends_no_cluster_client_away() {
    let cluster = Cluster::start(3, &["--partitions", "4"]);
    assert_eq!(count(&mut connect(&cluster.url(2)).unwrap(), "rq:"), Ok(20));
    assert_eq!(count(&mut connect(&cluster.url(1)).unwrap(), "dramatiq"), Ok(20));
    for at in 0..3 {
        let client = &mut open(&format!("redis://{}", cluster.cluster_address(at)));
        for job in 1..=20 {
            assert_eq!(cmd("GET").arg(format!("rq:{job}")).query(client), Ok(1));
        }
    }
}

#[test]
fn the_status_says_which_prefix_to_colocate() {
    let cluster = Cluster::start(3, &["--partitions", "16"]);
    let notes = || http::get(cluster.http_address(0), "/status").json()["notes"].to_string();
    // No node alone sees enough of them, and the node that is asked sees none.
    for at in [1, 2] {
        let client = &mut open(&cluster.url(at));
        let mut pipeline = redis::pipe();
        for prefix in ["jobs:", "<b>:", "bull:", ""].repeat(290) {
            pipeline.cmd("SINTER").arg(["a", "b", "c"].map(|it| format!("{prefix}{it}")).to_vec());
        }
        pipeline.exec(client).unwrap();
    }
    let note =
        until("the status has advice", || Some(notes()).filter(|it| it.contains("colocate")));
    let advice: Vec<_> = note.split('`').nth(3).expect("it names a command").split(' ').collect();
    assert_eq!(advice[4], "_kombu.,bull:,dramatiq,jobs:,rq:,unacked", "{note}");
    ring::change(&cluster, &advice[2..]);
    assert!(!notes().contains("colocate"), "{}", notes());
}

#[test]
fn the_status_names_empty_nodes_and_a_join_reshards_nothing() {
    let mut cluster = Cluster::start(3, &["--replication-factor", "1", "--partitions", "1"]);
    let notes = |it: &Cluster| http::get(it.http_address(0), "/status").json()["notes"].to_string();
    ring::settled(&cluster, 0);
    let advice = "2 of 3 nodes hold no keys: `driftless ring set partitions auto`";
    assert!(notes(&cluster).contains(advice), "{}", notes(&cluster));
    ring::change(&cluster, &["set", "partitions", "auto"]);
    let joined = cluster.join(&[]);
    assert_eq!(ring::settled(&cluster, 0).held(joined).len(), 4);
    assert_eq!(["partitions", "moved"].map(|name| ring::number(&cluster, name)), [16, 4]);
    assert_eq!(notes(&cluster), "[]");
}

#[test]
fn a_key_takes_the_longest_prefix_of_its_hash_tag() {
    let list = Colocation::parse("rq:job:,x,default").unwrap();
    for (name, tag) in [
        ("rq:job:7", "rq:job:"),
        ("rq:queue", "rq:"),
        ("rq", "rq"),
        ("Rq:queue", "Rq:queue"),
        ("rq:{mail}:7", "mail"),
        ("lock:{rq:queue}", "rq:"),
        ("xyz", "x"),
        ("", ""),
    ] {
        assert_eq!(list.tag_of(name.as_bytes()), tag.as_bytes(), "{name}");
    }
    for wrong in ["", "a,", "a b", "{a}", "a*", "none,a", "\u{e4}", &"a".repeat(129)] {
        assert!(Colocation::parse(wrong).is_err(), "{wrong}");
    }
}
