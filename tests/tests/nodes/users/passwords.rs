//! A password counts from the rule that adds it until a rule that removes it.

use std::process::Command;

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::http::Kept;
use redis::{Connection, Value};

use super::{OK, SWORDFISH, connect, refused, send};

/// A node whose settings have the password `swordfish`, and a client that has logged in.
fn start() -> (Cluster, Connection) {
    let cluster = Cluster::start(1, &["--password", "swordfish"]);
    let mut admin = connect(&cluster, 0);
    until("the node knows the users", || send(&mut admin, "AUTH swordfish").ok());
    (cluster, admin)
}

fn valid(cluster: &Cluster) -> Vec<&'static str> {
    let mut client = connect(cluster, 0);
    let mut login = |password| {
        Some(send(&mut client, &format!("AUTH {password}"))).filter(|it| *it != refused("LOADING"))
    };
    ["swordfish", "new"].into_iter().filter(|it| until("it replies", || login(*it)) == OK).collect()
}

#[test]
fn the_password_of_the_settings_counts_with_and_without_a_carriage_return() {
    for setting in ["swordfish", "swordfish\r"] {
        let cluster = Cluster::start(1, &["--password", setting]);
        let mut client = connect(&cluster, 0);
        let mut login = |password: &str| redis::cmd("AUTH").arg(password).exec(&mut client).is_ok();
        until("the node knows the users", || login("swordfish").then_some(()));
        until("it takes the other form", || login("swordfish\r").then_some(()));
        assert!(!login("swordfish\n") && !login("swordfish\r\r") && !login("\r"));
        // Another password makes the cluster store this one, in one form.
        assert!(login("swordfish"));
        assert_eq!(send(&mut client, "ACL SETUSER default >new"), OK);
        for password in ["swordfish", "swordfish\r"] {
            assert!(redis::cmd("AUTH").arg(password).exec(&mut client).is_ok(), "{password:?}");
        }
    }
}

#[test]
fn the_password_of_the_settings_counts_until_it_is_removed() {
    let (cluster, mut admin) = start();
    let by_hash = format!("!{SWORDFISH} >new");
    for (rules, wanted) in [
        (">new", &["swordfish", "new"][..]),
        ("<swordfish", &["new"]),
        (">new", &["new"]),
        ("settingspass", &["swordfish"]),
        (by_hash.as_str(), &["new"]),
        ("settingspass #$imported", &["swordfish"]),
        ("settingspass resetpass >new", &["new"]),
    ] {
        assert_eq!(send(&mut admin, &format!("ACL SETUSER default {rules}")), OK, "{rules}");
        assert_eq!(valid(&cluster), wanted, "{rules}");
    }
    assert_eq!(send(&mut admin, "ACL SETUSER default <swordfish"), refused("ERR"));
}

#[test]
fn a_setting_without_effect_is_reported_at_each_start() {
    let (mut cluster, mut admin) = start();
    let warnings = |cluster: &Cluster| cluster.log(0).matches("password has no effect").count();
    assert_eq!(send(&mut admin, "ACL SETUSER default resetpass >swordfish"), OK);
    until("the node warns", || (warnings(&cluster) == 1).then_some(()));
    cluster.kill(0);
    cluster.set_arguments(
        0,
        &["--password=swordfish", "--cluster-secret=a\n", "--accepted-secret=a\n"],
    );
    cluster.restart(0);
    assert_eq!(valid(&cluster), ["swordfish"]);
    until("it warns again", || (warnings(&cluster) == 2).then_some(()));
    for text in ["cluster-secret ends with a line break", "ignores accepted-secret"] {
        assert!(cluster.log(0).contains(text), "{text}");
    }
}

#[test]
fn a_new_setting_replaces_the_stored_passwords_of_a_lone_node() {
    let restart = |cluster: &mut Cluster, flags: &[&str]| {
        cluster.kill(0);
        cluster.set_arguments(0, flags);
        cluster.restart(0);
        valid(cluster)
    };
    for rule in [">swordfish", "nopass"] {
        let (mut cluster, mut admin) = start();
        assert_eq!(send(&mut admin, &format!("ACL SETUSER default resetpass {rule}")), OK);
        if rule != "nopass" {
            assert_eq!(restart(&mut cluster, &[]), ["swordfish"], "no setting opens nothing");
        }
        assert_eq!(restart(&mut cluster, &["--password=new"]), ["new"], "{rule}");
    }

    let (mut cluster, mut admin) = start();
    assert_eq!(send(&mut admin, "ACL SETUSER default >new"), OK);
    assert_eq!(restart(&mut cluster, &["--password=new"]), ["swordfish", "new"], "it is stored");
    let mut admin = connect(&cluster, 0);
    assert_eq!(send(&mut admin, "AUTH new"), OK);
    assert_eq!(send(&mut admin, "CONFIG SET requirepass swordfish"), OK);
    assert_eq!(restart(&mut cluster, &["--password=new"]), ["swordfish"], "it is unchanged");
    std::fs::remove_file(cluster.data_dir(0).join("logins.toml")).unwrap();
    assert_eq!(restart(&mut cluster, &["--password=other"]), ["swordfish"], "it is only recorded");
    assert_eq!(restart(&mut cluster, &["--password=new"]), ["new"]);
}

#[test]
fn a_start_names_the_command_that_revokes_further_passwords() {
    let (mut cluster, mut admin) = start();
    assert_eq!(send(&mut admin, "ACL SETUSER default >new"), OK);
    let warning = "`ACL SETUSER default settingspass` revokes them";
    let warnings = |cluster: &Cluster| cluster.log(0).matches(warning).count();
    until("the node warns", || (warnings(&cluster) == 1).then_some(()));
    cluster.kill(0);
    cluster.restart(0);
    until("it warns again", || (warnings(&cluster) == 2).then_some(()));
    assert_eq!(valid(&cluster), ["swordfish", "new"]);
}

#[test]
fn a_password_with_two_hashes_is_removed_at_once() {
    let (cluster, mut admin) = start();
    for user in ["ann", "bob"] {
        assert_eq!(send(&mut admin, &format!("ACL SETUSER {user} >new")), OK);
    }
    let list: Vec<String> = redis::cmd("ACL").arg("LIST").query(&mut admin).unwrap();
    for hash in list.join(" ").split(' ').filter(|word| word.starts_with('#')) {
        assert_eq!(send(&mut admin, &format!("ACL SETUSER default {hash}")), OK);
    }
    assert_eq!(valid(&cluster), ["swordfish", "new"]);
    assert_eq!(send(&mut admin, "ACL SETUSER default <new"), OK);
    assert_eq!(valid(&cluster), ["swordfish"]);
}

#[test]
fn an_http_session_ends_only_with_its_own_password() {
    let (cluster, mut admin) = start();
    let mut kept = Kept::connect(cluster.http_address(0)).unwrap();
    let login = [("authorization", "Bearer swordfish")];
    let mut get = || kept.ask("GET", "/get/k", &login, b"").unwrap().status;
    let sessions = |admin: &mut Connection| {
        let Ok(Value::BulkString(list)) = send(admin, "CLIENT LIST") else { panic!("it is text") };
        let list = String::from_utf8(list).unwrap();
        let own = list.lines().filter(|line| line.contains("cmd=get"));
        own.map(|line| line.split(' ').next().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(get(), 404);
    let before = sessions(&mut admin);
    assert_eq!(before.len(), 1);
    for rule in [">new", "<new", "settingspass"] {
        assert_eq!(send(&mut admin, &format!("ACL SETUSER default {rule}")), OK);
        assert_eq!((get(), sessions(&mut admin)), (404, before.clone()), "{rule}");
    }
    assert_eq!(send(&mut admin, "ACL SETUSER default >new <swordfish"), OK);
    assert_ne!(get(), 404);
    assert_eq!(get(), 401);
}

#[test]
fn the_health_check_needs_no_user() {
    let (cluster, mut admin) = start();
    let mut health = Command::new(binary());
    health.args(["health", "--caught-up", "--password=swordfish"]);
    health.arg(format!("--port={}", cluster.address(0).port()));
    assert_eq!(send(&mut admin, "ACL SETUSER default off"), OK);
    let error = String::from_utf8(health.output().unwrap().stderr).unwrap();
    assert!(error.contains("--http-port needs no login"), "{error}");
    health.arg(format!("--http-port={}", cluster.http_address(0).port()));
    until("it passes", || health.output().ok().filter(|it| it.status.success()));
}
