//! `driftless status` at a node that can check no login.

use driftless_tests::cluster::{AT_ONCE, Cluster, until};
use driftless_tests::http::get;

use super::run;
use crate::connections::client::Client;

const PASSWORD: [&str; 2] = ["--password", "secret"];
const USER: [&str; 4] = ["--user", "ada", "--password", "hers"];

/// Waits until the status fails with a text, and returns all of it.
fn await_status(cluster: &Cluster, at: usize, login: &[&str], text: &str) -> String {
    let words = [&["status"], login].concat();
    until(text, || run(cluster, at, &words).err().filter(|said| said.contains(text)))
}

/// Three stopped nodes with the user `ada`.
fn stopped_with_user(password: &[&str]) -> Cluster {
    let mut cluster = Cluster::start(3, &[&["--patience-ms=500"], password].concat());
    (0..3).for_each(|at| cluster.await_caught_up(at));
    let mut client = Client::connect(cluster.address(0));
    until("the user exists", || {
        client.ask("AUTH secret");
        (client.ask("ACL SETUSER ada on >hers ~* +@all") == "OK").then_some(())
    });
    until("all nodes have it", || (client.ask("WAIT 2 1000") == "2").then_some(()));
    (0..3).for_each(|at| assert_eq!(cluster.stop(at), Some(0)));
    cluster
}

#[test]
fn status_names_the_missing_founders_before_any_login_is_checked() {
    for login in [&[][..], &PASSWORD] {
        let mut cluster = Cluster::reserved(3);
        cluster.set_founders(&[&["--patience-ms=120s", AT_ONCE], login].concat());
        cluster.restart(0);
        await_status(&cluster, 0, login, "this node waits for nodes 2, 3");
    }
    let mut cluster = Cluster::reserved(3);
    cluster.set_founders(&["--patience-ms=200", AT_ONCE]);
    cluster.restart(0);
    let said = await_status(&cluster, 0, &[], "start nodes 2, 3");
    assert!(!said.contains("damaged"), "{said}");
}

#[test]
fn status_names_the_missing_nodes_and_the_lost_disks_without_the_users() {
    for password in [&[][..], &PASSWORD] {
        let mut cluster = stopped_with_user(password);
        cluster.restart(0);
        for login in [password, &USER] {
            await_status(&cluster, 0, login, "start nodes 2, 3 again, which loses nothing");
        }
        for at in [1, 2] {
            cluster.wipe(at);
            cluster.restart(at);
        }
        // Only the password of the settings can be checked without the users.
        let other = if password.is_empty() { &USER } else { password };
        for (at, login) in [(0, password), (0, other), (1, other)] {
            let said = await_status(&cluster, at, login, "--accept-loss");
            assert!(!said.contains(&cluster.address(2).port().to_string()), "{said}");
        }
    }
}

#[test]
fn a_client_without_the_password_learns_only_what_the_probes_show() {
    let mut cluster = stopped_with_user(&PASSWORD);
    cluster.restart(0);
    let said = await_status(&cluster, 0, &[], "this node waits for nodes 2, 3");
    let probe = get(cluster.http_address(0), "/health/ready").json();
    let mut others =
        said.lines().filter(|line| probe["reason"] != *line && probe["problem"] != *line);
    assert!(others.all(|line| line.contains("NOAUTH")), "{said}");
    let refusal = until("the users are given up", || {
        Some(get(cluster.http_address(0), "/status")).filter(|it| it.status == 401)
    });
    assert!(refusal.json().get("problems").is_none());
}
