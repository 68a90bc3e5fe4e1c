//! A data directory keeps the settings of its cluster. A node with other settings is refused before
//! it can mistake itself for a majority.

use std::fs;
use std::process::Command;

use driftless::disk::CLUSTER_FILE;
use driftless_tests::cluster::{binary, free_port, until};
use driftless_tests::launched::Launched;
use redis::{Client, Commands as _, RedisResult};

const KEYS: u32 = 40;

/// The error of a node that must not start.
fn refusal(cluster: &Launched, flags: &[&str]) -> String {
    let mut command = Command::new(binary());
    let directory = cluster.directory().join("node1");
    command.arg("serve").arg("--data-dir").arg(directory).args(flags);
    for port in ["--port", "--gossip-port"] {
        command.args([port, &free_port().to_string()]);
    }
    let output = command.output().expect("the program starts");
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success(), "{flags:?}: the node should refuse to start");
    said
}

#[test]
fn a_node_of_three_does_not_start_alone() {
    let mut cluster = Launched::start(3);
    let mut client = Client::open(cluster.url(0)).expect("that is an address");
    for key in 0..KEYS {
        let set: RedisResult<()> = client.set(key, key);
        set.expect("all nodes run");
    }
    cluster.stop();

    let said = refusal(&cluster, &[]);
    assert!(said.starts_with("driftless: setting total-nodes: "), "{said}");
    let remedy = format!("driftless cluster start --data-dir {}", cluster.directory().display());
    assert!(said.contains(&remedy), "{said}");
    let wrong = [
        ("total-nodes", "1", "made with 3, not 1: use 3"),
        ("total-nodes", "5", "made with 3, not 5: use 3"),
        ("zones", "a,b,c", "made with none, not a,b,c: use none"),
    ];
    for (name, value, remedy) in wrong {
        let said = refusal(&cluster, &[&format!("--{name}={value}")]);
        assert!(said.starts_with(&format!("driftless: setting {name}: ")), "{said}");
        assert!(said.contains(remedy), "{said}");
    }

    cluster.start_missing();
    for at in 0..3 {
        let mut client = Client::open(cluster.url(at)).expect("that is an address");
        for key in 0..KEYS {
            let value: u32 = until("a key is served", || client.get(key).ok());
            assert_eq!(value, key);
        }
    }
}

#[test]
fn a_new_node_does_not_hide_the_cluster_beside_it() {
    let name = format!("driftless-beside-a-cluster-{}", std::process::id());
    let place = std::env::temp_dir().join(name);
    let cluster = place.join("data/cluster");
    fs::create_dir_all(&cluster).expect("temporary files");
    fs::write(cluster.join(CLUSTER_FILE), "").expect("temporary files");
    let output = Command::new(binary()).args(["serve", "--check"]).current_dir(&place).output();
    let output = output.expect("the program starts");
    let made_nothing = !place.join("data/node1").exists();
    fs::remove_dir_all(&place).expect("temporary files");

    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && made_nothing, "the node should refuse to start");
    assert!(said.starts_with("driftless: setting data-dir: "), "{said}");
    assert!(said.contains("`driftless cluster start`"), "{said}");
}
