//! Foundings, joins, removals and restores.

use super::{ORIGIN, Stage, TRUSTED, World, check};
use crate::app::deploy::apply::decide::{Adoption, Harm};
use crate::app::deploy::apply::facts::{Data, Machine};

fn remove(world: &mut World, host: &str) {
    world.request.remove.push(host.to_owned());
}

fn restore(world: &mut World, backup: &str) {
    world.request.restore = Some(backup.to_owned());
}

/// An `apply --restore old.gz` has come this far.
fn interrupt(world: &mut World, stage: Stage) {
    for record in world.records() {
        record.stage = stage;
        record.restored = Some("old.gz".to_owned());
    }
}

#[test]
fn a_cluster_is_begun_once_unless_the_operator_asks() {
    check(&[
        (
            "the first day",
            |it| {
                it.lose_all();
                it.facts.is_marked = false;
            },
            "folder, record Founding, each(install, start), found, each(await), set up, each(backup), \
             mark, record",
        ),
        (
            "interrupted after the founding",
            |it| {
                it.records().for_each(|record| record.stage = Stage::Founding);
                it.logs_in("app", &[], None);
                it.facts.is_marked = false;
            },
            "folder, record Founding, set up, each(backup), mark, record",
        ),
        ("all machines are new", World::lose_all, "!no machine has its data"),
        (
            "all volumes are missing, and the folder is from the first day",
            |it| {
                it.machines.values_mut().for_each(|machine| machine.data = None);
                it.facts.is_marked = false;
            },
            "!no machine has its data",
        ),
        (
            "a restore",
            |it| {
                it.lose_all();
                restore(it, "old.gz");
            },
            "folder, record Restoring, each(install, start), found, each(await), load old.gz, record \
             Founding, set up, each(backup), record",
        ),
        (
            "a new beginning",
            |it| {
                it.lose_all();
                restore(it, "none");
            },
            "folder, record Founding, each(install, start), found, each(await), set up, each(backup), \
             record",
        ),
        ("a restore over data", |it| restore(it, "old.gz"), "!the cluster has data"),
        ("half a restore", |it| interrupt(it, Stage::Restoring), "!with --restore old.gz"),
        (
            "the rest of it",
            |it| {
                interrupt(it, Stage::Restoring);
                restore(it, "old.gz");
            },
            "folder, record Restoring, load old.gz, record Founding, set up, each(backup), record",
        ),
        (
            "applications may have written since",
            |it| {
                interrupt(it, Stage::Founding);
                restore(it, "old.gz");
            },
            "folder, record Founding, set up, each(backup), record",
        ),
        (
            "a finished restore, again",
            |it| {
                interrupt(it, Stage::Serving);
                restore(it, "old.gz");
            },
            "",
        ),
    ]);
}

#[test]
fn a_restore_gives_present_machines_the_numbers_of_lost_founders() {
    let mut world = World::healthy();
    world.edit("number = 1\nhost = \"db1\"", "number = 4\nhost = \"db4\"");
    world.file.push_str("\n[[removed]]\nnumber = 1\nhost = \"db1\"\n");
    world.lose_all();
    restore(&mut world, "old.gz");
    let file = world.amended_file();
    assert!(file.contains("number = 1\nhost = \"db4\"") && !file.contains("db1"), "{file}");
}

#[test]
fn machines_join_before_others_leave() {
    check(&[
        (
            "a new machine restarts no other",
            |it| it.add("db4"),
            "folder, record, each(install), install db4, start db4, await db4, settle",
        ),
        (
            "a reinstalled one",
            |it| _ = it.machines.remove("db2"),
            "folder, record, install db2, start db2, await db2, backup db2",
        ),
        (
            "a replacement, which takes over the backups",
            |it| {
                it.delete(1);
                it.add("db4");
                remove(it, "db1");
            },
            "folder, record, install db2, install db3, install db4, start db4, await db4, retire db1, \
             backup db4",
        ),
        (
            "a dead machine",
            |it| {
                it.delete(1);
                it.add("db4");
                remove(it, "db1");
                it.facts.silent.push("db1".into());
                it.cluster().members[0].is_heard = false;
            },
            "folder, record, install db2, install db3, install db4, start db4, await db4, retire \
             silent db1, backup db4",
        ),
        (
            "the dead machine returns",
            |it| {
                it.file.push_str("[[removed]]\nnumber = 4\nhost = \"db4\"\n");
                it.facts.unretired.push("db4".into());
                remove(it, "db4");
            },
            "folder, record, disable db4",
        ),
        (
            "fewer replicas on request",
            |it| {
                it.delete(3);
                it.file.push_str("[ring]\nfactor = 2\n");
                it.request.allowed.push(Harm::FewerReplicas);
                remove(it, "db3");
            },
            "folder, record, install db1, install db2, ring factor 2, retire db3, record",
        ),
    ]);
}

#[test]
fn no_slip_retires_or_confuses_a_machine() {
    check(&[
        ("a deleted entry", |it| it.delete(1), "!give --remove db1"),
        ("only the flag", |it| remove(it, "db1"), "!still lists db1"),
        ("a typo in the flag", |it| remove(it, "db11"), "!knows no host db11"),
        (
            "a machine whose number another has taken",
            |it| {
                remove(it, "db9");
                it.facts.unretired.push("db9".into());
            },
            "folder, record, disable db9",
        ),
        ("a typo in a host", |it| it.edit("\"db1\"", "\"db11\""), "!node 1 is on db1, not on db11"),
        (
            "a copied entry",
            |it| it.file.push_str("[[nodes]]\nnumber = 3\nhost = \"db4\""),
            "!two entries",
        ),
        (
            "swapped numbers",
            |it| {
                it.edit("\"db1\"", "\"db0\"");
                it.edit("\"db2\"", "\"db1\"");
                it.edit("\"db0\"", "\"db2\"");
            },
            "!db2 has the data of node 2, not of node 1",
        ),
        (
            "fewer replicas",
            |it| {
                it.delete(3);
                remove(it, "db3");
            },
            "!each key has 3 replicas, but 2 nodes would remain",
        ),
        (
            "all at once",
            |it| {
                for number in 1..=3 {
                    it.delete(number);
                    it.add(&format!("new{number}"));
                    remove(it, &format!("db{number}"));
                }
            },
            "!first add the new ones",
        ),
        (
            "it runs, but ssh fails",
            |it| {
                it.delete(1);
                it.add("db4");
                remove(it, "db1");
                it.facts.silent.push("db1".into());
            },
            "!ssh cannot reach it",
        ),
        ("a removed node", |it| it.cluster().members[2].is_removed = true, "!which was removed"),
        (
            "a retired machine with its old data",
            |it| {
                it.file.push_str("[[removed]]\nnumber = 4\nhost = \"db4\"\n");
                it.add("db4");
                let mut machine = it.machine("db1").clone();
                machine.data.as_mut().unwrap().node = Some(4);
                it.machines.insert("db4", machine);
            },
            "!db4 has the data of node 4, which was removed",
        ),
        (
            "a member that has joined by hand",
            |it| {
                let member = it.cluster().members[0].clone();
                it.cluster().members.push(super::Member { number: 7, ..member });
            },
            "!node 7 is a member",
        ),
        (
            "another cluster",
            |it| _ = it.machine("db2").files.insert(ORIGIN, "node 2 of shop (99) on db2".into()),
            "!db2 has a node of another cluster",
        ),
        (
            "another authority",
            |it| _ = it.machine("db2").files.insert(TRUSTED, String::new()),
            "!db2 trusts none of the authorities",
        ),
    ]);
}

#[test]
fn an_adopted_server_becomes_the_only_founder() {
    let mut world = World::healthy();
    let adoption = Adoption { host: "db2".into(), folder: "/redis/driftless".into() };
    world.request.adoption = Some(adoption);
    assert!(world.outcome().unwrap_err().contains("has no folder /redis/driftless"));
    let adoptee = Some(Data { node: Some(1), cluster: Some("driftless".into()), has_past: true });
    world.machine("db2").adoptee.clone_from(&adoptee);
    assert!(world.outcome().unwrap_err().contains("needs a new folder"));
    world.lose_all();
    world.facts.is_marked = false;
    world.machines.insert("db2", Machine { adoptee, ..Machine::default() });
    let steps = "folder, adopt db2, each(install, start), each(await), settle, look again";
    assert_eq!(world.outcome().unwrap(), super::expand(steps));
    let file = world.amended_file();
    assert!(file.contains("founders = 1") && file.contains("number = 1\nhost = \"db2\""), "{file}");
}
