//! Changes of secrets, by the file and by hand.

use super::{FILE, Kind, Plan, Step, Values, World, check};
use crate::app::deploy::apply::facts::Revoked;

const HOSTS: [&str; 3] = ["db1", "db2", "db3"];

/// A finished run has changed this line, and both values work.
pub(super) fn rotate(world: &mut World, key: &str, old: &str, new: &str) {
    let line = format!("{new}\"\nprevious-{key} = \"{old}");
    *world = World::after(&FILE.replace(old, &line));
    if let Some(user) = Kind::of_key(key).and_then(Kind::user) {
        world.logs_in(user, &[old, new], Some(2));
    }
}

/// Changes the password on machines, as the manual did before `apply`.
fn change_by_hand(world: &mut World, hosts: &[&str]) {
    for host in hosts {
        world.edit_on(host, "admin-1", "by-hand");
        let logins = &mut world.process(host).logins;
        logins.retain(|it| it.0 != "default");
        logins.insert(("default".into(), "by-hand".into()));
    }
}

#[test]
fn the_old_value_works_until_its_line_is_deleted() {
    check(&[
        ("applications", |it| it.edit("app-1", "app-2"), "grant app-2, folder, record"),
        (
            "operators",
            |it| it.edit("admin-1", "admin-2"),
            "store admin-2+admin-1, folder, record, each(install, restart)",
        ),
        ("nodes", |it| it.edit("link-1", "link-2"), "folder, record, each(install, restart)"),
        ("metrics", |it| it.edit("token-1", "token-2"), "folder, record, each(install, restart)"),
        ("meanwhile", |it| rotate(it, "password", "admin-1", "admin-2"), ""),
        (
            "the end for applications",
            |it| {
                rotate(it, "application-password", "app-1", "app-2");
                it.edit("previous-", "# ");
            },
            "folder, record, revoke app-1, record",
        ),
        (
            "the end for operators",
            |it| {
                rotate(it, "password", "admin-1", "admin-2");
                it.edit("previous-", "# ");
            },
            "folder, record, revoke admin-1, follow, record",
        ),
        (
            "the end for nodes",
            |it| {
                rotate(it, "cluster-secret", "link-1", "link-2");
                it.edit("previous-", "# ");
            },
            "folder, record, each(install, restart), record",
        ),
        (
            "a third value",
            |it| {
                rotate(it, "application-password", "app-1", "app-2");
                it.edit("app-2", "app-3");
            },
            "!delete the line previous-application-password",
        ),
    ]);
    for (key, old) in [
        ("password", "admin-1"),
        ("application-password", "app-1"),
        ("cluster-secret", "link-1"),
        ("metrics-token", "token-1"),
    ] {
        let mut world = World::healthy();
        world.edit(old, "new");
        assert!(world.amended_file().contains(&format!("\nprevious-{key} = \"{old}\"\n")), "{key}");
    }
}

#[test]
fn an_interrupted_change_locks_nobody_out() {
    check(&[
        (
            "granted, but no file says so",
            |it| {
                it.edit("app-1", "app-2");
                it.logs_in("app", &["app-1", "app-2"], Some(2));
            },
            "folder, record",
        ),
        (
            "revoked, but connections are open",
            |it| {
                let old = Revoked {
                    key: "application-password".into(),
                    value: "app-0".into(),
                    is_closed: false,
                };
                it.records().for_each(|record| record.revoking.push(old.clone()));
            },
            "folder, record, revoke app-0, record",
        ),
    ]);
    let mut world = World::after(&FILE.replace("link-1", "link-2"));
    world.process("db3").variables.insert("DRIFTLESS_CLUSTER_SECRET".into(), "link-1".into());
    assert!(world.amended_file().contains("previous-cluster-secret = \"link-1\""));
}

#[test]
fn a_password_that_was_changed_by_hand_is_never_changed_back() {
    check(&[
        ("on a machine", |it| change_by_hand(it, &["db2"]), "!db2 has a password that init.toml"),
        ("by ACL SETUSER", |it| it.logs_in("app", &[], Some(1)), "!the user app does not log in"),
        (
            "by CONFIG SET",
            |it| {
                it.logs_in("default", &[], Some(1));
                it.facts.cluster = Err("db1: WRONGPASS".into());
            },
            "!the user default does not log in",
        ),
        (
            "and then in the file",
            |it| {
                it.edit("admin-1", "by-hand");
                it.logs_in("default", &["by-hand"], Some(1));
            },
            "folder, record, revoke admin-1, each(install, restart), follow, record",
        ),
        (
            "the previous one was revoked",
            |it| {
                rotate(it, "application-password", "app-1", "app-2");
                it.logs_in("app", &["app-2"], Some(1));
            },
            "",
        ),
        ("a further one stays", |it| it.logs_in("default", &["admin-1"], Some(2)), ""),
        (
            "the user was deleted",
            |it| {
                it.logs_in("app", &[], None);
            },
            "",
        ),
    ]);
}

#[test]
fn the_first_run_keeps_the_newest_password() {
    for hosts in [&HOSTS[..], &HOSTS[..2]] {
        for file in ["admin-1", "by-hand"] {
            let mut world = World::healthy();
            world.forget_apply();
            change_by_hand(&mut world, hosts);
            world.edit("admin-1", file);
            let file = world.amended_file();
            assert!(
                file.contains("\npassword = \"by-hand\"") && !file.contains("admin-1"),
                "{file}"
            );
        }
    }
    check(&[
        (
            "a reinstalled machine has the revoked one",
            |it| {
                it.forget_apply();
                change_by_hand(it, &HOSTS[..2]);
            },
            "folder, record, install db3, restart db3, record",
        ),
        (
            "that of applications, in a folder without its mark",
            |it| {
                it.forget_apply();
                it.facts.is_marked = false;
                it.logs_in("app", &[], Some(1));
            },
            "!the user app does not log in",
        ),
        (
            "the file has a third one",
            |it| {
                it.forget_apply();
                change_by_hand(it, &HOSTS);
                it.edit("admin-1", "third");
            },
            "!or as previous-password to change it",
        ),
    ]);
}

#[test]
fn the_users_follow_the_file() {
    fn with_shop() -> String {
        FILE.replace(
            "[secrets]\n",
            "[users]\nshop = \"~shop:*\"\n[secrets]\nshop-password = \"shop-1\"\n",
        )
    }
    fn edit(world: &mut World, from: &str, to: &str) {
        *world = World::after(&with_shop());
        world.edit(from, to);
    }
    check(&[
        ("a new one", |it| it.file = with_shop(), "define shop, folder, record"),
        ("other rights", |it| edit(it, "shop:*", "cart:*"), "define shop, folder, record"),
        ("another password", |it| edit(it, "shop-1", "shop-2"), "grant shop-2, folder, record"),
        ("no password", |it| edit(it, "shop-password", "# "), "!lacks shop-password"),
        ("only a password", |it| edit(it, "shop = ", "# "), "!shop-password is no secret"),
        ("a password among the rights", |it| edit(it, "~shop:*", ">open"), "!only rights"),
        ("a reserved name", |it| edit(it, "shop = ", "application = "), "!is reserved"),
        (
            "both lines are deleted",
            |it| edit(it, &with_shop(), FILE),
            "folder, record, delete shop, record",
        ),
    ]);
}

#[test]
fn a_secret_with_a_source_never_enters_the_file() {
    let text = FILE.replace("\"app-1\"", "{ env = \"APP\" }");
    let read = |text: &str| Plan::parse(text, Values::from([("env APP".into(), "app-2".into())]));
    let mut plan = read(&text).unwrap();
    plan.set_previous(Kind::APPLICATION, "app-1").unwrap();
    assert!(!plan.text().contains("app-"), "{}", plan.text());
    let mut copy = read(plan.text()).unwrap();
    copy.recall(&plan.secrets).unwrap();
    assert_eq!(copy.secrets.valid(Kind::APPLICATION).collect::<Vec<_>>(), ["app-2", "app-1"]);
}

#[test]
fn a_stale_source_brings_no_revoked_secret_back() {
    fn revoke(world: &mut World) {
        rotate(world, "application-password", "app-1", "app-2");
        world.edit("previous-", "# ");
        let steps = world.decide().unwrap().1.steps;
        let Some(Step::Record(last)) = steps.last() else { panic!("{steps:?}") };
        *world = World::after(&FILE.replace("app-1", "app-2"));
        world.records().for_each(|it| it.revoked.clone_from(&last.revoked));
    }
    fn take_from_variable(world: &mut World, value: &str) {
        revoke(world);
        world.edit("\"app-2\"", "{ env = \"APP\" }");
        world.values.insert("env APP".into(), value.into());
    }
    check(&[
        ("stale", |it| take_from_variable(it, "app-1"), "!env APP has a value of application-"),
        ("new", |it| take_from_variable(it, "app-3"), "grant app-3, folder, record"),
        (
            "written anew",
            |it| {
                revoke(it);
                it.edit("app-2", "app-1");
            },
            "grant app-1, folder, record",
        ),
    ]);
}
