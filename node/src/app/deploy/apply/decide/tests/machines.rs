//! Settings, programs and files.

use super::{Decision, FILE, Health, SETTINGS, Step, TRUSTED, World, build, check};
use crate::app::deploy::init::authority::{NODE_CERTIFICATE, NODE_KEY};
use crate::app::deploy::init::machine::UNIT;

#[test]
fn only_what_must_restart_does() {
    check(&[
        ("all is well", |_| (), ""),
        ("a comment", |it| it.set("# hello"), "folder, record"),
        (
            "a setting that CONFIG SET changes",
            |it| it.set("maxmemory = \"1gb\""),
            "folder, record, tune db1 1073741824, install db1, tune db2 1073741824, install db2, tune db3 1073741824, \
             install db3",
        ),
        (
            "CONFIG SET by hand",
            |it| _ = it.process("db2").live.insert("maxmemory-policy", "allkeys-lru".into()),
            "folder, record, tune db2 noeviction",
        ),
        (
            "another setting",
            |it| it.set("io-threads = 2"),
            "folder, record, each(install, restart)",
        ),
        (
            "a setting of one node",
            |it| it.file.push_str("[nodes.settings]\nio-threads = 2\n"),
            "folder, record, install db3, restart db3",
        ),
        (
            "a new place for backups",
            |it| it.set("backup-dir = \"s3://backups\""),
            "folder, record, each(install, restart), each(backup)",
        ),
        (
            "a failed backup",
            |it| it.process("db3").lacks_backup = true,
            "folder, record, backup db3",
        ),
        (
            "a new program",
            |it| it.program = build("0.8.0"),
            "folder, record, each(install, restart)",
        ),
        (
            "a certificate",
            |it| _ = it.machine("db1").files.insert(NODE_CERTIFICATE, "old".into()),
            "folder, record, install db1",
        ),
        (
            "a key",
            |it| _ = it.machine("db1").files.insert(NODE_KEY, "old".into()),
            "folder, record, install db1, restart db1",
        ),
        (
            "all trust an authority before one shows its certificate",
            |it| {
                it.machine("db1").files.insert(NODE_CERTIFICATE, "old".into());
                it.machine("db3").files.get_mut(TRUSTED).unwrap().push('\n');
            },
            "folder, record, trust db3, install db1",
        ),
        ("engines", |it| it.set("engines = 2"), "!cannot change that node by node"),
        ("another directory", |it| it.set("data-dir = \"/data\""), "!db1 has data-dir"),
        ("other ports", |it| it.edit("6379", "7000"), "!cannot change that node by node"),
    ]);
}

#[test]
fn a_second_run_goes_on() {
    check(&[
        ("installed", |it| it.process("db2").is_outdated = true, "folder, record, restart db2"),
        (
            "an old program runs",
            |it| it.process("db2").program.clear(),
            "folder, record, restart db2",
        ),
        ("restarted", |it| it.process("db2").health = Health::Ready, "folder, record, await db2"),
        ("a record is missing", |it| it.machine("db3").record = None, "folder, record"),
        (
            "the folder is ahead",
            |it| it.edit("\"first\"", "\"first\", \"failed\""),
            "folder, record",
        ),
        ("the folder is behind", |it| it.edit("first", "earlier"), "!is an older copy"),
        (
            "it has counted failed runs of its own",
            |it| {
                it.edit("revision = 1", "revision = 9");
                it.edit("\"first\"", "\"earlier\", \"failed\"");
            },
            "!is an older copy",
        ),
        (
            "another copy has not finished its run",
            |it| it.records().for_each(|record| record.lineage.push("other".into())),
            "folder, record",
        ),
        (
            "release 0.7 has named no run",
            |it| {
                it.records().for_each(|record| record.lineage.clear());
                it.edit("revision = 1", "revision = 0");
            },
            "!is an older copy",
        ),
        ("a restart on request", |it| it.request.restarts = true, "folder, record, each(restart)"),
    ]);
}

#[test]
fn nodes_that_are_down_are_mended_before_any_restart() {
    check(&[
        (
            "one is down",
            |it| {
                it.machine("db3").process = None;
                it.program = build("0.8.0");
            },
            "folder, record, install db3, start db3, await db3, install db1, restart db1, install \
             db2, restart db2, backup db3",
        ),
        (
            "one is behind",
            |it| {
                it.process("db3").health = Health::Ready;
                it.program = build("0.8.0");
            },
            "folder, record, install db3, restart db3, install db1, restart db1, install db2, \
             restart db2",
        ),
        (
            "one is loading",
            |it| it.process("db1").health = Health::NotReady,
            "folder, record, await db1, backup db1",
        ),
        (
            "two are down",
            |it| {
                it.machine("db1").process = None;
                it.machine("db2").process = None;
                it.process("db3").health = Health::NotReady;
                it.facts.cluster = Err("no node is ready".into());
            },
            "folder, start db1, start db2, each(await), look again",
        ),
        (
            "the certificates have ended",
            |it| {
                it.machine("db2").files.insert(NODE_CERTIFICATE, "old".into());
                it.program = build("0.8.0");
                it.facts.cluster = Err("expired".into());
            },
            "folder, install db2, look again",
        ),
        (
            "a setting keeps the operator out",
            |it| {
                it.edit_on("db1", "\n", "\nDRIFTLESS_MAX_CLIENTS=1\n");
                it.facts.cluster = Err("too many clients".into());
            },
            "folder, install db1, restart db1, look again",
        ),
        (
            "that has not helped",
            |it| {
                it.facts.cluster = Err("expired".into());
                it.request.is_second_look = true;
            },
            "!does not answer you: expired",
        ),
    ]);
}

#[test]
fn the_ring_follows_the_file() {
    check(&[
        (
            "a setting",
            |it| it.file.push_str("[ring]\nack.3 = \"all\"\n"),
            "folder, record, ring ack.3 all, settle, record",
        ),
        (
            "shards",
            |it| it.edit("partitions = 1", "partitions = 16"),
            "folder, record, each(install), ring partitions 16, settle, record",
        ),
        (
            "shards while a node is down",
            |it| {
                it.edit("partitions = 1", "partitions = 16");
                it.machines.remove("db2");
            },
            "!in a run of its own",
        ),
        (
            "shards by hand",
            |it| it.cluster().partitions = 16,
            "folder, record, each(install), record",
        ),
    ]);
}

#[test]
fn a_wrong_file_names_its_fault() {
    check(&[
        ("a typo", |it| it.set("maxmemory-polcy = 1"), "!did you mean maxmemory-policy?"),
        ("a value", |it| it.set("fsync = \"often\""), "!\"often\" is not always"),
        ("a secret", |it| it.set("password = \"a\""), "!follows from the rest of the file"),
        ("two lines", |it| it.set("zone = \"a\\nPEERS=b\""), "!no setting has such a value"),
        ("a variable", |it| it.file.push_str("[variables]\nPEERS = 1"), "!PEERS is a setting"),
        ("a command", |it| it.file.push_str("[variables]\n\"a;b\" = 1"), "!no name of a variable"),
        ("the ring", |it| it.file.push_str("[ring]\nfactor = 99"), "!factor must be a number"),
        (
            "a lasting flag",
            |it| it.file.push_str("[variables]\nDRIFTLESS_ACCEPT_LOSS = true"),
            "!each later loss",
        ),
        (
            "an option for ssh",
            |it| it.file.push_str("ssh = \"-oProxyCommand=x\""),
            "!no name for ssh",
        ),
        ("a source", |it| it.edit("\"admin-1\"", "{ safe = \"a\" }"), "!password: write a text"),
        ("no secret", |it| it.edit("admin-1", ""), "!password is empty"),
        ("no quotes", |it| it.edit("\"admin-1\"", "12345"), "!line 11: put the value in double"),
    ]);
}

#[test]
fn the_first_run_takes_over_the_edits_on_machines() {
    let mut world = World::healthy();
    world.forget_apply();
    for host in ["db1", "db2", "db3"] {
        world.edit_on(host, "\n", "\nDRIFTLESS_IO_THREADS=2\nAWS_REGION=north\n");
    }
    world.edit_on("db2", "DRIFTLESS_LOG=json", "");
    let file = world.amended_file();
    assert!(file.contains("[settings]\nio-threads = \"2\"\n"), "{file}");
    assert!(file.contains("[variables]\nAWS_REGION = \"north\"\n"), "{file}");
    assert!(file.contains("\"db2\"\n\n[nodes.settings]\nlog = \"\"\n"), "{file}");
    let steps = world.decide().unwrap().1.steps;
    assert!(!steps.iter().any(|it| matches!(it, Step::Restart(_))), "{steps:?}");
}

#[test]
fn a_later_run_shows_each_edit_that_it_overwrites_but_no_secret() {
    let mut world = World::healthy();
    world.edit_on("db2", "\n", "\nDRIFTLESS_IO_THREADS=2\nAWS_SECRET_ACCESS_KEY=hidden\n");
    world.machine("db2").files.insert(UNIT, "Nice=5\nEnvironment=KEY=hidden".into());
    let (amended, Decision { steps, .. }) = world.decide().unwrap();
    assert_eq!(amended.plan.text(), FILE);
    let Step::Install(installation) = &steps[2] else { panic!("{steps:?}") };
    assert_eq!(installation.files, [UNIT, SETTINGS]);
    let shown = [
        "the unit loses Nice=5",
        "the unit loses Environment=",
        "AWS_SECRET_ACCESS_KEY is removed",
        "io-threads: 2 -> none",
    ];
    assert_eq!(installation.changes, shown);
}

#[test]
fn another_copy_may_replace_an_unfinished_run_but_not_its_secrets() {
    let lineages = |from: &str, to: &str| {
        let mut world = World::healthy();
        world.edit(from, to);
        let steps = world.decide().unwrap().1.steps.into_iter();
        let records =
            steps.filter_map(|it| if let Step::Record(it) = it { Some(it) } else { None });
        records.map(|it| it.lineage.concat()).collect::<Vec<_>>()
    };
    assert_eq!(lineages("[settings]", "[settings]\nio-threads = 2"), ["first", ""]);
    assert_eq!(lineages("token-1", "token-2"), [""]);
}
