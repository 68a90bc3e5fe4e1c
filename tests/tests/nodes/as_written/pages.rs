//! The examples of the README and the manual that need only the program. `measure examples` runs
//! those that need client libraries.

use driftless_tests::cluster::until;
use driftless_tests::info::connect;
use driftless_tests::rehearsal::{Rehearsal, blocks};

use crate::as_written::recipes::Nodes;

#[test]
fn the_cluster_of_the_readme_serves_a_key_at_any_node() {
    let commands = blocks("README.md", "sh").concat();
    let lines = commands.lines().filter_map(|line| line.strip_prefix("cargo run --release -- "));
    // The demo has a test of its own.
    let lines = lines.filter(|line| !line.starts_with("demo"));
    let mut rehearsal = Rehearsal::begin("readme");
    let output: String = lines.map(|line| rehearsal.run(&format!("driftless {line}"))).collect();
    assert!(output.contains("OK\n\"hello\"\n") && output.contains("node 3 is stopped"), "{output}");
}

#[test]
fn the_rehearsal_of_recovery_prints_what_its_page_shows() {
    Rehearsal::begin("recovery").follow("docs/recovery.md", &[]);
}

#[test]
fn the_status_is_as_its_page_shows() {
    Rehearsal::begin("status").follow("docs/troubleshooting.md", &[]);
}

#[test]
fn a_transaction_spans_partitions_as_its_page_shows() {
    Rehearsal::begin("transactions").follow("docs/transactions.md", &[]);
}

#[test]
fn a_lost_majority_gives_the_error_that_its_page_shows() {
    Rehearsal::begin("errors").follow("docs/errors.md", &[]);
}

#[test]
fn commands_get_the_replies_that_their_pages_show() {
    let mut rehearsal = Rehearsal::begin("replies");
    rehearsal.run("driftless cluster start --detach");
    for page in
        ["aggregations", "commands", "connections", "from-redis", "json", "scripts", "search"]
    {
        rehearsal.follow(&format!("docs/{page}.md"), &[]);
        rehearsal.run("driftless cli flushall");
    }
}

/// The later steps of that page need Redis.
#[test]
fn the_target_of_a_migration_has_the_settings_of_redis_but_evicts_nothing() {
    let commands = blocks("docs/migrating.md", "sh").concat();
    let files: Vec<_> = commands.lines().filter(|line| line.contains("redis.conf")).collect();
    let [written, _redis, translated] = files[..] else { panic!("redis.conf is in {files:?}") };
    let mut rehearsal = Rehearsal::begin("migration");
    rehearsal.run(written);
    rehearsal.run(translated);
    let file = rehearsal.folder().join("driftless.toml").display().to_string();
    let starts = commands.lines().filter_map(|line| line.strip_prefix("driftless serve "));
    let starts = starts.map(|flags| format!("serve {}", flags.replace("driftless.toml", &file)));
    let mut nodes = Nodes::start_lines(starts.collect(), &[]);
    nodes.until(8_001, "GET /status", |all| all["nodes"][2].is_object());
    for port in 6_401..=6_403 {
        let url = format!("redis://{}/", nodes.at(port));
        let setting = |name: &str| {
            let get = redis::cmd("CONFIG").arg("GET").arg(name).clone();
            until(name, || get.query::<(String, String)>(&mut connect(&url).ok()?).ok()).1
        };
        assert_eq!(setting("maxmemory"), "104857600");
        assert_eq!(setting("maxmemory-policy"), "noeviction");
    }
}
