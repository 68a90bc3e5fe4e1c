//! Machines that are down, full or in maintenance.

use super::secrets::rotate;
use super::{Health, Machine, World, check};
use crate::app::deploy::apply::decide::Harm;
use crate::app::deploy::apply::facts::Obstacle;

fn silence(world: &mut World, host: &'static str) {
    let obstacle = Some(Obstacle::Silent(format!("{host} does not answer")));
    world.machines.insert(host, Machine { obstacle, ..Machine::default() });
}

fn lose_majority(world: &mut World) {
    world.process("db1").health = Health::NotReady;
    world.facts.cluster = Err("no node is ready".into());
    world.machines.retain(|host, _| *host == "db1");
}

#[test]
fn all_that_is_safe_is_done_without_a_minority() {
    fn end_of(world: &mut World, key: &str, old: &str) {
        rotate(world, key, old, "new");
        world.edit("previous-", "# ");
        silence(world, "db3");
    }
    fn set(world: &mut World, line: &str) {
        world.set(line);
        silence(world, "db3");
    }
    check(&[
        ("no edit", |it| silence(it, "db3"), "1 left"),
        (
            "the password of applications",
            |it| end_of(it, "application-password", "app-1"),
            "folder, record, revoke app-1, record, 1 left",
        ),
        (
            "that of operators stays stored",
            |it| end_of(it, "password", "admin-1"),
            "folder, record, revoke admin-1, record, 1 left",
        ),
        ("a token", |it| end_of(it, "metrics-token", "token-1"), "folder, record, 4 left"),
        (
            "a setting of running nodes",
            |it| set(it, "slowlog-max-len = 9"),
            "folder, record, tune db1 9, install db1, tune db2 9, install db2, 1 left",
        ),
        ("one that needs a restart", |it| set(it, "io-threads = 2"), "folder, record, 3 left"),
        (
            "the same, whatever it costs",
            |it| {
                set(it, "io-threads = 2");
                it.request.allowed.push(Harm::Outage);
            },
            "folder, record, install db1, restart db1, install db2, restart db2, 1 left",
        ),
        (
            "the same with five replicas",
            |it| {
                set(it, "io-threads = 2");
                it.cluster().factor = 5;
            },
            "folder, record, install db1, restart db1, install db2, restart db2, 1 left",
        ),
        (
            "the ring",
            |it| {
                it.file.push_str("[ring]\nmove-mb = 9");
                silence(it, "db3");
            },
            "folder, record, 2 left",
        ),
        (
            "a full volume of settings",
            |it| {
                it.edit("app-1", "app-2");
                it.machine("db1").obstacle = Some(Obstacle::Volume("full".into()));
            },
            "grant app-2, folder, record, 1 left",
        ),
        (
            "a full volume of data",
            |it| {
                it.set("slowlog-max-len = 9");
                it.process("db1").health = Health::Ready;
                it.process("db1").usage.has_full_disk = true;
            },
            "folder, record, tune db1 9, install db1, tune db2 9, install db2, tune db3 9, install \
             db3, 1 left",
        ),
        (
            "a typo in a new host",
            |it| {
                it.add("db44");
                silence(it, "db44");
            },
            "!db44 does not answer",
        ),
    ]);
}

#[test]
fn a_lost_majority_changes_nothing_without_its_flag() {
    check(&[
        ("empty disks", lose_majority, "!apply --accept-loss"),
        (
            "silent machines",
            |it| {
                lose_majority(it);
                silence(it, "db2");
                silence(it, "db3");
            },
            "!apply --accept-loss",
        ),
        (
            "the flag",
            |it| {
                lose_majority(it);
                it.request.accepts_loss = true;
            },
            "folder, accept db1, install db2, accept db2, install db3, accept db3, each(await), look \
             again",
        ),
        (
            "the flag, but a machine is missing",
            |it| {
                lose_majority(it);
                silence(it, "db3");
                it.request.accepts_loss = true;
            },
            "!needs a machine for each node",
        ),
    ]);
}

#[test]
fn maintenance_leaves_a_majority() {
    fn rest(world: &mut World) {
        *world = World::after(&format!("{}maintenance = true\n", world.file));
        world.machine("db3").process = None;
    }
    check(&[
        ("out", |it| it.request.take_out.push("db2".into()), "folder, record, stop db2"),
        ("meanwhile", rest, ""),
        (
            "a second one",
            |it| {
                rest(it);
                it.request.take_out.push("db2".into());
            },
            "!no majority would be left",
        ),
        (
            "in",
            |it| {
                rest(it);
                it.request.take_in.push("db3".into());
            },
            "folder, record, start db3, await db3, backup db3",
        ),
    ]);
}

#[test]
fn a_plan_names_what_a_waiting_restart_and_a_new_policy_would_cost() {
    let mut world = World::healthy();
    world.set("tls-clients = \"require\"\nmaxmemory-policy = \"allkeys-lru\"");
    silence(&mut world, "db3");
    let (amended, decision) = world.decide().unwrap();
    assert!(decision.waits.concat().contains("locks out clients"), "{:?}", decision.waits);
    assert!(amended.remarks.concat().contains("will now evict"), "{:?}", amended.remarks);
}
