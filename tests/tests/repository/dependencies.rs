//! The dependencies of each program and library.

use std::process::Command;

use driftless_tests::cargo::tree;
use driftless_tests::cluster::binary;

#[test]
fn the_core_depends_on_little() {
    // Each new line needs a decision, because the core's dependencies influence the state of
    // replicas.
    insta::assert_snapshot!(tree(&["-p", "driftless-core", "-e", "normal"]));
}

#[test]
fn lua_knows_nothing_of_the_store() {
    let tree = tree(&["-p", "driftless-lua", "-e", "normal", "--prefix", "none"]);
    let names: Vec<&str> = tree.lines().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(names, ["driftless-lua", "libm", "memchr", "xxhash-rust"]);
}

#[test]
fn the_node_has_nothing_of_the_simulator() {
    let features = tree(&["-p", "driftless", "-e", "features,normal", "--prefix", "none"]);
    let of_core: Vec<&str> =
        features.lines().filter(|l| l.starts_with("driftless-core ")).collect();
    assert!(!of_core.is_empty(), "the node runs the core");
    assert!(!features.contains("\"simulation\""), "the node contains probes:\n{features}");
    assert!(!features.contains("driftless-sim"), "the node contains the simulator:\n{features}");
}

/// A build of the whole workspace shares its core with the simulator. Tests in release do not.
#[test]
fn a_test_build_says_so() {
    let output = Command::new(binary()).arg("--version").output().expect("the program starts");
    let version = String::from_utf8_lossy(&output.stdout);
    assert_eq!(version.contains("test build"), cfg!(debug_assertions), "{version}");
}

#[cfg(debug_assertions)]
#[test]
fn a_test_build_is_not_measured() {
    let refusal = format!("failed: {} is a test build", binary().display());
    let measure = |name: &str| {
        // The node is built already, so cargo has nothing to do.
        let mut command = Command::new(env!("CARGO_BIN_EXE_measure"));
        command.arg(name).env("CARGO", "true").output().expect("the program starts")
    };
    for name in ["beside-redis", "crashes", "doors", "eviction", "idle", "restart", "types"] {
        let output = measure(name);
        assert!(output.stderr.starts_with(refusal.as_bytes()), "{name}: {output:?}");
        assert!(!output.status.success() && output.stdout.is_empty(), "{name}: {output:?}");
    }
}

#[test]
fn the_simulator_probes_the_core_and_has_no_runtime() {
    let features = tree(&["-p", "driftless-sim", "-e", "features,normal", "--prefix", "none"]);
    assert!(features.contains("driftless-core feature \"simulation\""), "{features}");
    for runtime in ["tokio ", "madsim", "mio ", "async-std"] {
        let found = features.lines().find(|line| line.starts_with(runtime));
        assert_eq!(found, None, "the simulator must not depend on a runtime");
    }
}

#[test]
fn the_client_contains_neither_a_node_nor_a_server() {
    let tree = tree(&["-p", "driftless-client", "-e", "normal", "--prefix", "none"]);
    assert!(tree.contains("driftless-keys "), "it computes the slots of keys:\n{tree}");
    for other in ["driftless v", "driftless-core ", "driftless-sim ", "axum ", "tower v"] {
        let found = tree.lines().find(|line| line.starts_with(other));
        assert_eq!(found, None, "a client needs none");
    }
}

/// `deny.toml` allows this unmaintained package because only recordings use it.
#[test]
fn only_recordings_use_bincode() {
    for package in ["driftless", "driftless-sim"] {
        let arguments = ["-e", "normal,build", "--prefix", "none", "--depth", "1"];
        let users = tree(&[&["-p", package, "--invert", "bincode@2"], &arguments[..]].concat());
        let names: Vec<&str> = users.lines().filter_map(|line| line.split(' ').next()).collect();
        assert_eq!(names, ["bincode", "driftless-recording"], "{package}");
        let built = tree(&["-p", package, "-e", "normal,build", "--prefix", "none"]);
        assert!(!built.contains("bincode v1"), "{package}:\n{built}");
    }
    // The lock file covers all targets. `cargo tree` would download their packages.
    let packages = include_str!("../../../Cargo.lock").split("\nname = \"");
    let users = packages.filter(|package| package.contains("\n \"bincode"));
    let users: Vec<_> = users.filter_map(|package| package.split('"').next()).collect();
    assert_eq!(users, ["driftless-recording", "madsim"]);
    let core = tree(&["-p", "driftless-core", "-e", "all", "--prefix", "none"]);
    assert!(!core.lines().any(|line| line.starts_with("bincode ")), "{core}");
}
