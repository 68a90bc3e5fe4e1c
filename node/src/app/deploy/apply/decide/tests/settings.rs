//! What becomes of a bad value, for each setting.

use std::collections::BTreeSet;

use driftless::settings::ROWS;

use super::{FILE, World, check};

/// The file is refused, whatever the flags.
const REFUSED: &str = r#"
    accepted-metrics-token="a" accepted-secret="a" cluster="a" cluster-secret="a" config="/a"
    first-port=7000 founding="auto" gossip-port=1 http-port=0 metrics-token="a" node-num=9
    partitions=2 password="a" peers="a:1" port=1 replication-factor=1 tls-ca="/a" tls-cert="/a"
    tls-doors=false tls-key="/a" tls-nodes=false total-nodes=1 zones="a" data-dir="/a" engines=2
    max-disk=20 max-result-bytes=4 maxmemory=4 maxmemory-clients=64 maxmemory-policy="lru"
    log="xml" followers="no" cluster-pubsub="none" primary="maybe" rejoin="maybe" allow-open="maybe"
    allow-no-backups="maybe" compress-links="maybe" ordered-pipelines="maybe" recipe="cache"
    cluster-stale-reads="maybe" force-maint-notifications="maybe" cluster-wide-clients="maybe"
    withhold-moving="maybe" record-bytes="much" slowlog-log-slower-than="slow" slowlog-max-len=-1
    latency-monitor-threshold=-1 tcp-keepalive=-1 client-output-bytes="much" weight=-1"#;

/// The plan needs this word in `--allow`.
const FLAGGED: [(&str, &str); 3] = [
    ("fewer-replicas", r#"role="gateway""#),
    (
        "weaker-durability",
        r#"fsync="never" backup-dir="" backup-every-s=0 backup-keep=1 backup-keep-daily=1
        retention-s=0 flush-retention-s=1 drift-ppm=0"#,
    ),
    (
        "outage",
        r#"tls-clients="require" advertise-name="a" advertise-ports="1:6379" http-hosts="a"
        sentinel-master-name="a" cluster-port=0 grpc-port=0 lines-port=0
        election-timeout-ms=450000 election-spread-ms=250000"#,
    ),
];

/// The first node gets the value alone, and must pass its trial. Before that, the program on each
/// machine refuses a value that does not fit the others.
const TRIED: &str = r#"
    advertise="192.0.2.99" bind="127.0.0.1" mixed-port=true raft-port=22 sentinel-port=22
    tls-node-names="a" max-clients=1 client-timeout=1 io-threads=128 whole-keyspaces="1"
    grace-s=1 eventual="0" node-id="a" gateway-id="a" gateway="a:1" zone="a" machine-zone="a"
    s3-endpoint="http://a" record="/a" log-level="trace" ordered-keyspaces="0" heartbeat-ms=9000
    lease-ms=9000 rebalance-ms=1 replication-timeout-ms=1 patience-ms=1 max-staleness-ms=86400000
    disk-stall-ms=1 anti-entropy-ms=1 connect-timeout-ms=1 reconnect-ms=86400000 probe-ms=2
    probe-timeout-ms=9000 shortest-lease-ms=9000"#;

fn outcome(line: &str) -> Result<String, String> {
    let mut world = World::healthy();
    world.set(line);
    world.outcome()
}

#[test]
fn a_bad_value_of_each_setting_is_refused_or_needs_a_flag_or_is_tried_on_one_node() {
    let mut wrong = Vec::new();
    let mut covered = BTreeSet::new();
    let mut judge = |lines: &'static str, is_right: &dyn Fn(&Result<String, String>) -> bool| {
        for line in lines.split_whitespace() {
            covered.extend(line.split('=').next());
            wrong.extend(
                Some(outcome(line)).filter(|it| !is_right(it)).map(|it| format!("{line}: {it:?}")),
            );
        }
    };
    judge(REFUSED, &|it| it.as_ref().is_err_and(|why| !why.contains("--allow ")));
    for (word, lines) in FLAGGED {
        judge(lines, &|it| it.as_ref().is_err_and(|why| why.ends_with(&format!("--allow {word}"))));
    }
    judge(TRIED, &|it| {
        let begins = ["folder, record, install db1, restart db1,", "folder, record, tune db1"];
        it.as_ref().is_ok_and(|steps| begins.iter().any(|it| steps.starts_with(it)))
    });
    wrong.extend(
        ROWS.iter()
            .filter(|it| !covered.contains(it.name))
            .map(|it| format!("{} has no row", it.name)),
    );
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_plan_that_takes_room_or_replicas_says_so() {
    /// A cache that holds as much as its limit lets it.
    fn full_cache(world: &mut World) {
        *world = World::after(
            &FILE.replace("[settings]\n", "[settings]\nmaxmemory-policy = \"allkeys-lru\"\n"),
        );
        world.processes().for_each(|it| it.usage.memory = 820 << 20);
    }
    fn ring(world: &mut World, line: &str) {
        world.file = format!("{}[ring]\n{line}", world.file);
    }
    check(&[
        ("less memory", |it| it.set("maxmemory = \"50mb\""), "!--allow outage"),
        ("less disk", |it| it.set("max-disk = \"200mb\""), "!--allow outage"),
        (
            "a policy that begins below the limit",
            |it| it.set("maxmemory = \"110mb\"\nmaxmemory-policy = \"allkeys-lru\""),
            "!--allow eviction",
        ),
        ("a full cache", full_cache, ""),
        (
            "a smaller one",
            |it| {
                full_cache(it);
                it.set("maxmemory = \"900mb\"");
            },
            "!--allow eviction",
        ),
        (
            "a further node for it",
            |it| {
                full_cache(it);
                it.add("db4");
            },
            "folder, record, each(install), install db4, start db4, await db4, settle",
        ),
        (
            "a small one",
            |it| {
                full_cache(it);
                it.add("db4");
                it.file.push_str("[nodes.settings]\nmaxmemory = \"500mb\"");
            },
            "!--allow eviction",
        ),
        ("fewer replicas", |it| ring(it, "factor = 2"), "!--allow fewer-replicas"),
        ("no third one", |it| ring(it, "third-replica = \"off\""), "!--allow fewer-replicas"),
        ("earlier acks", |it| ring(it, "ack.0 = \"local\""), "!--allow weaker-durability"),
        ("no consensus", |it| ring(it, "kind.1 = \"eventual\""), "!--allow weaker-durability"),
    ]);
}
