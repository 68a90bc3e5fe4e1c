//! The folder of `redis-server` is the data directory of a node, which can grow to three.

use std::fs;
use std::net::TcpStream;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::ring;

use super::{Dir, ask, assert_has, sample};

#[test]
fn a_server_grows_to_three_nodes_with_its_keys_and_users() {
    let dir = Dir::new();
    dir.write("dump.rdb", sample("dump.rdb"));
    let server = dir.start("--user ann on >a ~* +@read");
    assert_eq!(server.ask("set a 1"), "OK");
    server.stop();

    let mut cluster = Cluster::reserved(1);
    fs::rename(dir.0.join("driftless"), cluster.data_dir(0)).expect("both are temporary");
    cluster.restart(0);
    let epoch = ring::number(&cluster, "epoch");
    cluster.join(&[]);
    cluster.join(&[]);
    until("each node has a copy", || {
        let layout = ring::settled(&cluster, epoch);
        (0..3).all(|at| !layout.held(at).is_empty()).then_some(())
    });
    cluster.kill(0);
    until("the others have the keys", || {
        let stream = TcpStream::connect(cluster.address(2)).ok()?;
        (ask(stream, "auth ann a; get a; hget h f") == "OK 1 v").then_some(())
    });

    fs::rename(cluster.data_dir(0), dir.0.join("driftless")).expect("both are temporary");
    assert_has(&dir.refusal(""), "start it with `driftless serve`");
}
