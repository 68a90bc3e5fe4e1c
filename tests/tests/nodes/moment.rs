//! Backups of one moment while clients write, and the backups that nodes write themselves.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::http::get;
use driftless_tests::info::{Info, connect};
use redis::{Commands as _, Connection, Value};

const ACCOUNTS: u64 = 64;
const TELLERS: u64 = 4;

fn open(cluster: &Cluster, at: usize) -> Connection {
    until("the node serves", || {
        let mut connection = connect(&cluster.url(at)).ok()?;
        redis::cmd("DBSIZE").exec(&mut connection).ok().map(|()| connection)
    })
}

/// Sends a command. Returns its reply or its error, as text.
fn send(connection: &mut Connection, words: &[&str]) -> String {
    match redis::cmd(words[0]).arg(&words[1..]).query::<Value>(connection) {
        Ok(reply) => format!("{reply:?}"),
        Err(error) => error.to_string(),
    }
}

fn check(connection: &mut Connection, story: &[(&str, &str)]) {
    for (line, part) in story {
        let reply = send(connection, &line.split(' ').collect::<Vec<_>>());
        assert!(reply.contains(part), "{line}: {reply}");
    }
}

/// Runs the program against a node. Returns all that it has printed.
fn run(cluster: &Cluster, at: usize, words: &[&str]) -> String {
    let port = cluster.address(at).port().to_string();
    let output = Command::new(binary()).args(words).args(["-p", &port]).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success(), "{words:?}: {text}");
    text
}

/// The account that a step of a teller changes, and by how much. An even step takes an amount from
/// one account, and the next step gives it to another one.
fn step_of(teller: u64, step: u64) -> (String, i64) {
    let amount = (step / 2 + 1).cast_signed();
    (
        format!("account:{teller}:{}", step * 37 % ACCOUNTS),
        if step.is_multiple_of(2) { -amount } else { amount },
    )
}

/// The number of steps of a teller after which its accounts were as a cluster has them.
fn steps_shown(connection: &mut Connection, teller: u64, max: u64) -> Option<u64> {
    let names: Vec<String> = (0..ACCOUNTS).map(|step| step_of(teller, step).0).collect();
    let shown: Vec<Option<i64>> = redis::cmd("MGET").arg(&names).query(connection).unwrap();
    let mut balances = vec![None; names.len()];
    (0..=max).find(|step| {
        let is_equal = balances == shown;
        *balances[(step % ACCOUNTS) as usize].get_or_insert(0) += step_of(teller, *step).1;
        is_equal
    })
}

#[test]
fn a_backup_during_transfers_restores_a_state_that_existed() {
    // No node holds all partitions.
    let source =
        Cluster::start(3, &["--partitions", "16", "--replication-factor", "2", "--engines", "2"]);
    let file = source.data_dir(0).with_extension("backup");
    let filler: Vec<_> = (0..3_000).map(|number| (format!("filler:{number}"), number)).collect();
    open(&source, 0).mset::<_, _, ()>(&filler).unwrap();
    let steps = &[const { AtomicU64::new(0) }; TELLERS as usize];
    let is_over = &AtomicBool::new(false);
    let done = || steps.each_ref().map(|steps| steps.load(Ordering::SeqCst));
    let (before, saved) = std::thread::scope(|scope| {
        for teller in 0..TELLERS {
            // The two steps of a transfer go to different nodes.
            let mut nodes =
                [open(&source, teller as usize % 3), open(&source, (teller as usize + 1) % 3)];
            scope.spawn(move || {
                for step in (0..).take_while(|_| !is_over.load(Ordering::SeqCst)) {
                    let (account, amount) = step_of(teller, step);
                    nodes[step as usize % 2].incr::<_, _, i64>(account, amount).unwrap();
                    steps[teller as usize].store(step + 1, Ordering::SeqCst);
                }
            });
        }
        let save = scope.spawn(|| {
            let before = until("all accounts are in use", || {
                Some(done()).filter(|it| it.iter().all(|steps| *steps > ACCOUNTS))
            });
            (before, run(&source, 1, &["cli", "--save", file.to_str().unwrap()]))
        });
        let outcome = save.join();
        is_over.store(true, Ordering::SeqCst);
        outcome.unwrap()
    });
    assert!(saved.contains("3256 keys are saved") && !saved.contains("of its own"), "{saved}");

    let target = Cluster::start(1, &[]);
    let mut restored = open(&target, 0);
    run(&target, 0, &["cli", "--load", file.to_str().unwrap()]);
    for (teller, (before, after)) in (0..).zip(before.into_iter().zip(done())) {
        let shown = steps_shown(&mut restored, teller, after);
        assert!(shown.is_some_and(|steps| steps >= before), "teller {teller}: {shown:?}, {before}");
    }
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = fs::read_dir(folder).unwrap().map(|it| it.unwrap().path()).collect();
    files.sort();
    files
}

/// Gives a cluster something of each kind that a backup has.
fn fill(connection: &mut Connection) {
    let library = "#!lua name=lib\nredis.register_function('seven', function() return 7 end)";
    assert!(send(connection, &["FUNCTION", "LOAD", library]).contains("lib"));
    assert!(send(connection, &["SCRIPT", "LOAD", "return 1"]).contains("e0e1f9fa"));
    connection.sadd::<_, _, ()>("large", (0..20_000).collect::<Vec<_>>()).unwrap();
    check(
        connection,
        &[
            ("SET lock 1 PXAT 99999999999000", "ok"),
            ("XADD jobs 1-1 do it", "1-1"),
            ("CONFIG SET notify-keyspace-events Kg", "ok"),
            ("RING SET ack.3 all", "int"),
            ("ACL SETUSER reader on nopass ~* +@read +@connection", "ok"),
            ("SELECT 2", "ok"),
            ("SET far 1", "ok"),
        ],
    );
}

#[test]
fn a_node_writes_backups_when_asked_and_by_schedule() {
    let mut node = Cluster::start(1, &["--eventual", "2"]);
    let folder = node.data_dir(0).with_extension("backups");
    let mut connection = open(&node, 0);
    fill(&mut connection);
    check(&mut connection, &[("SAVE", "nothing to save"), ("BGSAVE", "nothing to save")]);
    let restart = |node: &mut Cluster, every: &str| {
        node.kill(0);
        let own = ["--backup-dir", folder.to_str().unwrap(), "--backup-every-s", every];
        node.set_arguments(0, &[&own[..], &["--eventual", "2", "--backup-keep", "2"]].concat());
        node.restart(0);
        open(node, 0)
    };
    let mut connection = restart(&mut node, "0");
    check_rights(&node, &mut connection);
    // The node needs no permission of a user.
    let story = [("LASTSAVE", "int(0)"), ("ACL SETUSER default -backup", "ok"), ("SAVE", "ok")];
    check(&mut connection, &story);
    let first = files(&folder).remove(0);
    assert_eq!(fs::metadata(&first).unwrap().permissions().mode() & 0o777, 0o600);
    check(
        &mut connection,
        &[("BACKUP BEGIN", "NoPerm"), ("SAVE", "ok"), ("BGSAVE", "Background saving started")],
    );
    until("the third backup is written", || {
        Info::ask(&node.url(0)).ok().filter(|info| info.number("rdb_saves") == 3)
    });
    let kept = files(&folder);
    assert!(kept.len() == 2 && !kept.contains(&first), "{kept:?}");
    assert!(run(&node, 0, &["status"]).contains("node 1 wrote its last backup"));
    let metrics = String::from_utf8(get(node.http_address(0), "/metrics").body).unwrap();
    assert!(metrics.contains("\ndriftless_backup_age_seconds "), "{metrics}");
    let scanned =
        run(&node, 0, &["cli", "--save", folder.with_extension("scan").to_str().unwrap()]);
    assert!(scanned.contains("a moment of its own, because this user may not"), "{scanned}");
    check_restored(&kept[1]);

    // A file in place of the folder fails the backup, and nothing else.
    let aside = folder.with_extension("aside");
    fs::rename(&folder, &aside).unwrap();
    fs::write(&folder, "").unwrap();
    check(
        &mut connection,
        &[("SAVE", "the backup has failed"), ("INFO persistence", "status:err")],
    );
    let problems = get(node.http_address(0), "/status").json()["problems"].to_string();
    assert!(problems.contains("the last backup of node 1 has failed"), "{problems}");
    check(&mut restart(&mut node, "0"), &[("SAVE", "the backup has failed")]);
    fs::remove_file(&folder).unwrap();
    fs::rename(&aside, &folder).unwrap();

    let mut connection = restart(&mut node, "0");
    until("it finds its backups", || {
        (send(&mut connection, &["LASTSAVE"]) != "int(0)").then_some(())
    });
    // Rotation spares the files of an operator, and those of another cluster.
    let name = kept[0].file_name().unwrap().to_str().unwrap();
    let (prefix, time) = name.rsplit_once('-').unwrap();
    let others = [
        format!("{prefix}-0-before-the-upgrade.resp.gz"),
        format!("driftless-00000000-node1-{time}"),
    ];
    for name in &others {
        fs::write(folder.join(name), "").unwrap();
    }
    restart(&mut node, "1");
    until("the schedule replaces both backups", || (!kept[1].exists()).then_some(()));
    assert!(others.iter().all(|name| folder.join(name).exists()));
}

#[test]
fn a_backup_that_a_crash_has_cut_off_counts_as_failed_until_the_next_one() {
    let mut node = Cluster::start(1, &[]);
    let folder = node.data_dir(0).with_extension("backups");
    let restart = |node: &mut Cluster| {
        node.kill(0);
        node.set_arguments(0, &["--backup-dir", folder.to_str().unwrap()]);
        node.restart(0);
        open(node, 0)
    };
    check(&mut restart(&mut node), &[("SAVE", "ok")]);
    // This is what a kill leaves of a backup before its last step.
    let backup = files(&folder).remove(0);
    fs::rename(&backup, backup.with_added_extension("7.part")).unwrap();
    for _ in 0..2 {
        let mut connection = restart(&mut node);
        let problems = || get(node.http_address(0), "/status").json()["problems"].to_string();
        until("status shows it", || problems().contains("the node ended while").then_some(()));
        until("INFO shows it", || {
            send(&mut connection, &["INFO", "persistence"]).contains("status:err").then_some(())
        });
    }
    check(&mut open(&node, 0), &[("SAVE", "ok"), ("INFO persistence", "bgsave_status:ok")]);
    assert_eq!(files(&folder).len(), 1);
}

fn check_restored(file: &Path) {
    let target = Cluster::start(1, &[]);
    let mut connection = open(&target, 0);
    run(&target, 0, &["cli", "--load", file.to_str().unwrap()]);
    check(
        &mut connection,
        &[
            ("SCARD large", "int(20000)"),
            ("PEXPIRETIME lock", "int(99999999999000)"),
            ("XLEN jobs", "int(1)"),
            ("FCALL seven 0", "int(7)"),
            ("EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0", "int(1)"),
            ("CONFIG GET notify-keyspace-events", "gK"),
            ("RING STATUS", "ack.3 all"),
            ("RING STATUS", "kind.2 eventual"),
            ("ACL USERS", "reader"),
            ("SELECT 2", "ok"),
            ("GET far", "1"),
        ],
    );
}

/// A backup needs all keys, and the users.
fn check_rights(node: &Cluster, connection: &mut Connection) {
    for rules in ["+@all ~tenant:*", "+@all ~* -acl"] {
        let user = format!("ACL SETUSER some reset on nopass {rules}");
        check(connection, &[(&user, "ok")]);
        check(&mut open(node, 0), &[("AUTH some any", "ok"), ("BACKUP BEGIN", "NoPerm")]);
    }
}
