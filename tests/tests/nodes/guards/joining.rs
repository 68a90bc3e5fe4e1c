//! Without a cluster secret, a new node needs what an administrator needs now.

use std::fs;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;

use super::secrets::{refusal_of_stranger, write};

const OLD: &[&str] = &["--password", "old"];
const NEW: &[&str] = &["--password", "new"];

/// Runs a command at the first node.
fn run(cluster: &Cluster, password: Option<&str>, command: &str) {
    let login = password.map_or_default(|password| format!(":{password}@"));
    write(cluster, 0, password);
    let mut admin = connect(&format!("redis://{login}{}/", cluster.address(0))).unwrap();
    let words: Vec<_> = command.split(' ').collect();
    redis::cmd(words[0]).arg(&words[1..]).exec(&mut admin).unwrap();
}

fn assert_refused(cluster: &Cluster, flags: &[&str]) {
    let said = refusal_of_stranger(cluster, flags);
    assert!(said.contains("use that of the node"), "{flags:?}: {said}");
}

/// Starts a stopped founder with other flags.
fn start_with(cluster: &mut Cluster, at: usize, flags: &[&str]) {
    cluster.set_founders(flags);
    cluster.restart(at);
}

#[test]
fn a_lone_node_admits_only_the_current_password() {
    for (flags, password) in [(&[][..], None), (OLD, Some("old"))] {
        let mut cluster = Cluster::start(1, flags);
        run(&cluster, password, "CONFIG SET requirepass new");
        assert_refused(&cluster, &[]);
        assert_refused(&cluster, OLD);
        assert_refused(&cluster, &["--password", "guess", "--accepted-secret", "old"]);
        let joined = cluster.join(NEW);
        write(&cluster, joined, Some("new"));
        // Both stay members, although their settings differ.
        for at in [0, joined] {
            cluster.kill(at);
            cluster.restart(at);
            write(&cluster, at, Some("new"));
        }
    }
}

#[test]
fn a_cluster_that_has_dropped_its_password_admits_any_node() {
    let mut cluster = Cluster::start(1, OLD);
    run(&cluster, Some("old"), "ACL SETUSER default nopass");
    let joined = cluster.join(&[]);
    write(&cluster, joined, None);
}

#[test]
fn the_password_of_a_restricted_user_admits_no_node() {
    let mut cluster = Cluster::start(1, &[]);
    run(&cluster, None, "ACL SETUSER root on >new +@all ~*");
    run(&cluster, None, "ACL SETUSER app on >old +@read ~*");
    run(&cluster, None, "ACL SETUSER default -@admin");
    assert_refused(&cluster, &[]);
    assert_refused(&cluster, OLD);
    let joined = cluster.join(NEW);
    write(&cluster, joined, Some("new"));
}

#[test]
fn a_member_that_has_missed_a_change_returns_and_admits_no_revoked_password() {
    let mut cluster = Cluster::start(3, OLD);
    write(&cluster, 2, Some("old"));
    cluster.kill(2);
    run(&cluster, Some("old"), "CONFIG SET requirepass new");

    // The stranger asks from the first moment of that member.
    let mut stranger = Cluster::reserved(1);
    let peer = cluster.nodes_address(2).to_string();
    stranger.set_arguments(0, &[&["--peers", &peer], OLD].concat());
    stranger.spawn(0);
    cluster.restart(2);
    write(&cluster, 2, Some("new"));
    until("the stranger ends", || stranger.has_ended(0).then_some(()));
    assert!(stranger.log(0).contains("use that of the node"), "{}", stranger.log(0));

    cluster.kill(2);
    cluster.set_founders(&["--password", "other"]);
    let said = cluster.refusal(2);
    assert!(said.contains("setting password: it has changed"), "{said}");
    for flags in [OLD, NEW] {
        start_with(&mut cluster, 2, flags);
        write(&cluster, 2, Some("new"));
        cluster.kill(2);
    }
}

#[test]
fn a_wiped_member_needs_the_current_password() {
    let mut cluster = Cluster::start(3, OLD);
    run(&cluster, Some("old"), "CONFIG SET requirepass new");
    write(&cluster, 0, Some("new"));
    cluster.kill(0);
    cluster.wipe(0);
    // Without peers, it learns of the cluster only by the calls of its members.
    let own = cluster.nodes_address(0).to_string();
    let peer = cluster.nodes_address(1).to_string();
    for peers in [peer, own] {
        let founder = ["--node-num=1", "--total-nodes=3", "--founding=auto", "--peers", &peers];
        cluster.set_arguments(0, &[&founder, OLD].concat());
        let said = cluster.refusal(0);
        assert!(said.contains("use that of the node"), "{said}");
    }
    cluster.wipe(0);
    start_with(&mut cluster, 0, NEW);
    write(&cluster, 0, Some("new"));
}

#[test]
fn a_survivor_without_a_leader_judges_by_its_directory() {
    let mut cluster = Cluster::start(2, &[]);
    run(&cluster, None, "CONFIG SET requirepass new");
    let record = cluster.data_dir(0).join("logins.toml");
    until("it is stored", || fs::read_to_string(&record).ok().filter(|it| it.contains("one-of")));
    cluster.kill(0);
    cluster.kill(1);
    cluster.wipe(1);
    start_with(&mut cluster, 0, &["--accept-loss"]);
    assert_refused(&cluster, &[]);
    start_with(&mut cluster, 1, &["--accept-loss", "--password", "new"]);
    write(&cluster, 1, Some("new"));
}

#[test]
fn a_cluster_with_a_revoked_setting_gets_a_secret_node_by_node() {
    // A node may crash before it has recorded the change.
    for forgetful in 0..2 {
        let mut cluster = Cluster::start(2, OLD);
        write(&cluster, forgetful, Some("old"));
        let record = cluster.data_dir(forgetful).join("logins.toml");
        let mut outdated = fs::read(&record).map(Some).unwrap();
        run(&cluster, Some("old"), "CONFIG SET requirepass new");
        let flags = ["--password=new", "--cluster-secret=secret", "--accepted-secret=old"];
        for flags in [&flags[..], &flags[..2]] {
            for at in [forgetful, 1 - forgetful] {
                cluster.kill(at);
                if let Some(outdated) = outdated.take() {
                    fs::write(&record, outdated).unwrap();
                }
                start_with(&mut cluster, at, flags);
                write(&cluster, at, Some("new"));
            }
        }
        assert_refused(&cluster, NEW);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn no_subcommand_shows_a_secret_to_other_users() {
    use std::process::{Command, Stdio};

    use driftless_tests::cluster::binary;
    use driftless_tests::running::Running;

    let shown = |id: u32| fs::read_to_string(format!("/proc/{id}/cmdline")).unwrap();
    let flags = ["--password", "fish1", "--cluster-secret=fish2", "--metrics-token", "fish3"];
    let cluster = Cluster::start(1, &[&flags[..], &["--fsync", "never"]].concat());
    write(&cluster, 0, Some("fish1"));
    let words = shown(cluster.process(0));
    assert!(words.contains("--fsync\0never") && !words.contains("fish"), "{words:?}");

    // Each command waits for ever for this listener.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    for line in [
        format!("cli -p {port} -a fish ping"),
        format!("cli -p {port} acl setuser ann >fish"),
        format!("cli -u redis://:fish@127.0.0.1:{port} ping"),
        format!("redis-cli -p {port} --pass fish ping"),
        format!("redis-cli -p {port} config set requirepass fish"),
        format!("compare -p {port} 127.0.0.1:{port} --source-password fish"),
    ] {
        let mut command = Command::new(binary());
        let process = Running::start(command.args(line.split(' ')).stderr(Stdio::null()));
        let words = until(&line, || Some(shown(process.id())).filter(|it| it.contains("***")));
        assert!(!words.contains("fish"), "{words:?}");
    }
}
