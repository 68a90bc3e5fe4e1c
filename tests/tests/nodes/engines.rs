//! The number of engines changes on existing data.

use std::fs;
use std::path::Path;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use driftless_tests::ring;
use redis::{cmd, pipe};

/// Counts once more in keys of all partitions, and checks the counts and the number of engines.
#[track_caller]
fn count(cluster: &Cluster, at: usize, expected: u32, engines: u8) {
    let client = &mut connect(&cluster.url(at)).expect("the node runs");
    until("the node serves", || cmd("DBSIZE").exec(client).ok());
    let mut all = pipe();
    for key in 0..40 {
        all.incr(key, 1);
    }
    assert_eq!(all.query(client), Ok(vec![expected; 40]));
    let threads = cmd("CONFIG").arg("GET").arg("io-threads").query(client);
    assert_eq!(threads, Ok(("io-threads".to_owned(), engines)));
}

fn copy(from: &Path, to: &Path) {
    if from.is_dir() {
        fs::create_dir_all(to).unwrap();
        for entry in fs::read_dir(from).unwrap().flatten() {
            copy(&entry.path(), &to.join(entry.file_name()));
        }
    } else {
        fs::copy(from, to).unwrap();
    }
}

#[test]
fn a_cluster_keeps_its_keys_with_more_engines_and_with_fewer() {
    let mut cluster = Cluster::start(1, &["--eventual", "1"]);
    count(&cluster, 0, 1, 1);
    let eventual = |it: &Cluster| connect(&format!("redis://{}/1", it.address(0))).ok();
    until("it writes", || cmd("SET").arg("e").arg(7).exec(&mut eventual(&cluster)?).ok());
    ring::change(&cluster, &["set", "partitions", "4"]);
    // A node that joins gets snapshots.
    cluster.join(&[]);
    for (round, engines) in [(2, 3), (4, 2)] {
        ring::settled(&cluster, 0);
        let all = cluster.running();
        for &at in &all {
            cluster.kill(at);
        }
        for at in all {
            let node = (at + 1).to_string();
            let engines = engines.to_string();
            cluster.set_arguments(at, &["--node-num", &node, "--engines", &engines]);
            cluster.restart(at);
        }
        count(&cluster, 1, round, engines);
        let joined = cluster.join(&[]);
        count(&cluster, joined, round + 1, engines);
        assert_eq!(cmd("GET").arg("e").query(&mut eventual(&cluster).unwrap()), Ok(7));
    }
    assert!(!cluster.data_dir(0).join("engine-2").exists());
}

#[test]
fn an_interrupted_change_loses_nothing_whichever_number_comes_next() {
    let mut cluster = Cluster::start(1, &["--partitions", "4", "--engines", "3"]);
    ring::settled(&cluster, 0);
    count(&cluster, 0, 1, 3);
    let dir = cluster.data_dir(0);
    let old = dir.with_extension("old");
    let new = dir.with_extension("new");
    cluster.kill(0);
    copy(&dir, &old);
    cluster.set_arguments(0, &["--engines", "2"]);
    cluster.restart(0);
    until("the node serves", || cmd("DBSIZE").exec(&mut connect(&cluster.url(0)).ok()?).ok());
    cluster.kill(0);
    copy(&dir, &new);

    let draft = dir.join("for-2-engines");
    let steps: [&dyn Fn(); 7] = [
        &|| copy(&new.join("engine-0"), &draft.join("engine-0")),
        &|| copy(&new.join("engine-1"), &draft.join("engine-1")),
        &|| copy(&new.join("node.toml"), &dir.join("node.toml")),
        &|| fs::remove_dir_all(dir.join("engine-0")).unwrap(),
        &|| fs::rename(draft.join("engine-0"), dir.join("engine-0")).unwrap(),
        &|| fs::remove_dir_all(dir.join("engine-1")).unwrap(),
        &|| fs::rename(draft.join("engine-1"), dir.join("engine-1")).unwrap(),
    ];
    for (last, engines) in [2, 3, 3, 2, 4, 1, 2].into_iter().enumerate() {
        cluster.wipe(0);
        copy(&old, &dir);
        for step in &steps[..=last] {
            step();
        }
        cluster.set_arguments(0, &["--engines", &engines.to_string()]);
        cluster.restart(0);
        count(&cluster, 0, 2, engines);
        assert!(!draft.exists() && !dir.join(format!("engine-{engines}")).exists());
        cluster.kill(0);
    }

    let segment = Path::new("engine-1/segment-1.log");
    let mut bytes = fs::read(old.join(segment)).unwrap();
    bytes[20] ^= 1;
    cluster.wipe(0);
    copy(&old, &dir);
    fs::write(dir.join(segment), &bytes).unwrap();
    let said = cluster.refusal(0);
    assert!(said.contains("engine-1 are damaged") && !draft.exists(), "{said}");
    assert_eq!(fs::read(dir.join(segment)).unwrap(), bytes);
}
