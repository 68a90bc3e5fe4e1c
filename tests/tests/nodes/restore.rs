//! `driftless restore`, the files that it fetches, and what `status` says about the past.

use std::fs;
use std::io::Write as _;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use driftless::calendar::{parse, show};
use driftless::system::clock;
use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::http::{get, request};
use driftless_tests::info::connect;
use redis::{Commands as _, Connection, cmd, pipe};

pub(crate) fn client(cluster: &Cluster, at: usize) -> Connection {
    until("the node serves", || {
        let mut client = connect(&cluster.url(at)).ok()?;
        cmd("DBSIZE").exec(&mut client).ok().map(|()| client)
    })
}

/// Runs a subcommand at the first node. Returns its exit code, and all that it has printed.
pub(crate) fn run(cluster: &Cluster, words: &[&str], typed: &str) -> (i32, String) {
    let spool = cluster.log_path(0).with_extension("spool");
    fs::create_dir_all(&spool).unwrap();
    let mut command = Command::new(binary());
    command.args(words).args(["-p", &cluster.address(0).port().to_string()]).env("TMPDIR", &spool);
    let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = piped.spawn().unwrap();
    child.stdin.take().unwrap().write_all(typed.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    assert_eq!(fs::read_dir(spool).unwrap().count(), 0, "no copy of the data stays");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code().unwrap(), said)
}

#[track_caller]
pub(crate) fn expect((code, said): (i32, String), expected: i32, parts: &[&str]) {
    assert!(code == expected && parts.iter().all(|it| said.contains(it)), "{code}: {said}");
}

/// The time of the last flush, which `status` must show within the reach of the history.
fn time_of_flush(cluster: &Cluster) -> String {
    let (_, said) = run(cluster, &["status"], "");
    let time_after = |text| said.rsplit_once(text).expect(&said).1[..24].to_owned();
    let flush = time_after("FLUSHALL at ");
    let reach = time_after(", to ");
    assert!(parse(&reach).unwrap() < parse(&flush).unwrap(), "{said}");
    flush
}

#[test]
fn one_command_undoes_a_flush_while_clients_write() {
    let mut cluster =
        Cluster::start(5, &["--partitions=16", "--retention-s=1h", "--patience-ms=30s"]);
    let old: Vec<String> = (0..2_000).map(|number| format!("old:{number}")).collect();
    let mut fill = pipe();
    for key in &old {
        fill.set(key, key);
    }
    fill.exec(&mut client(&cluster, 0)).unwrap();
    let stop = AtomicBool::new(false);
    let flushed = AtomicBool::new(false);
    let count = AtomicU64::new(0);
    // Each writer overwrites old keys once the flush is over, so it races with the restore.
    let write = |at: usize| {
        let mut client = client(&cluster, at);
        let mut keys = old.iter().skip(at).step_by(10);
        let mut added = Vec::new();
        let mut overwritten = Vec::new();
        while !stop.load(Ordering::SeqCst) {
            let key = format!("new:{}", count.fetch_add(1, Ordering::SeqCst));
            client.set::<_, _, ()>(&key, &key).unwrap();
            added.push(key);
            if let Some(key) = flushed.load(Ordering::SeqCst).then(|| keys.next()).flatten() {
                client.set::<_, _, ()>(key, "later").unwrap();
                overwritten.push(key);
            }
        }
        (added, overwritten)
    };
    let (time, outcome, written) = thread::scope(|scope| {
        let writers = [1, 2, 3].map(|at| scope.spawn(move || write(at)));
        let undo = scope.spawn(|| {
            until("clients write", || (count.load(Ordering::SeqCst) > 50).then_some(()));
            cmd("FLUSHALL").exec(&mut client(&cluster, 4)).unwrap();
            flushed.store(true, Ordering::SeqCst);
            let time = time_of_flush(&cluster);
            (run(&cluster, &["restore", "--until", &time], "y\n"), time)
        });
        let undone = undo.join();
        stop.store(true, Ordering::SeqCst);
        let (outcome, time) = undone.unwrap();
        (time, outcome, writers.map(|writer| writer.join().unwrap()))
    });
    expect(outcome, 0, &["to create", "deleted on purpose", "keys are restored"]);
    let mut reader = client(&cluster, 0);
    for (key, value) in old.iter().zip(reader.mget::<_, Vec<Option<String>>>(&old).unwrap()) {
        let is_later = written.iter().any(|(_, overwritten)| overwritten.contains(&key));
        assert_eq!(value.as_deref(), Some(if is_later { "later" } else { key }));
    }
    for key in written.iter().flat_map(|it| &it.0) {
        assert_eq!(reader.get(key), Ok(key.clone()));
    }

    cluster.kill(4);
    let again = run(&cluster, &["restore", "--until", &time, "--pattern=old:*"], "");
    expect(again, 0, &["node 5 are left out", "2000 skipped, exists", "nothing to restore"]);
}

#[test]
fn a_restore_changes_only_what_it_has_shown_and_was_allowed() {
    let cluster = Cluster::start_steady(1, &["--partitions=2", "--eventual=1", "--retention-s=1h"]);
    let mut client = client(&cluster, 0);
    let items: Vec<String> = (0..3_000).map(|number| format!("{number:0300}")).collect();
    let mut fill = pipe();
    fill.rpush("large", &items).expire("large", 3_600).hset("hash", "field", 1).set("changed", 1);
    fill.setbit("sparse", 3 << 20, true).setbit("sparse", 7, true);
    fill.cmd("SELECT").arg(2).set("other", 1).cmd("SELECT").arg(0);
    fill.cmd("ACL").arg(&["SETUSER", "gone"]).exec(&mut client).unwrap();
    let deadline: i64 = client.pexpire_time("large").unwrap();
    let brief = clock::wall().shifted(1_000);
    cmd("SET").arg("brief").arg(1).arg("PXAT").arg(brief.0).exec(&mut client).unwrap();
    pipe()
        .cmd("FLUSHALL")
        .set("changed", 2)
        .cmd("ACL")
        .arg(&["DELUSER", "gone"])
        .exec(&mut client)
        .unwrap();
    let time = time_of_flush(&cluster);
    let restore = |flags: &[&str], typed| {
        run(&cluster, &[&["restore", "--until", &time], flags].concat(), typed)
    };
    until("a key expires", || (clock::wall() > brief.shifted(10)).then_some(()));

    let listed = ["to create: 2/\"other\"", "skipped, exists: 0/\"changed\"", "dry run"];
    expect(restore(&["--dry-run", "--list"], ""), 0, &listed);
    expect(restore(&[], "n\n"), 1, &["4 to create", "nothing was changed"]);
    expect(restore(&[], ""), 1, &["pass --yes"]);
    expect(restore(&["-n", "1"], ""), 1, &["keyspace 1 is eventual"]);
    let file = cluster.log_path(0).with_extension("resp");
    expect(
        restore(&["--pattern=h*", "-o", file.to_str().unwrap()], ""),
        0,
        &["1 keys are written"],
    );
    for (time, why) in
        [(show(brief.shifted(60_000)), "in the future"), ("1".into(), "out of reach")]
    {
        expect(run(&cluster, &["restore", "--yes", "--until", &time], ""), 1, &[why]);
    }
    assert_eq!(client.keys("*"), Ok(vec!["changed".to_owned()]));

    expect(restore(&["--yes", "-n", "0"], ""), 0, &["3 of 3 keys are restored"]);
    assert_eq!(client.lrange("large", 0, -1), Ok(items));
    assert_eq!(client.pexpire_time("large"), Ok(deadline));
    assert_eq!((client.hget("hash", "field"), client.get("changed")), (Ok(1), Ok(2)));
    let bytes: usize = cmd("MEMORY").arg("USAGE").arg("sparse").query(&mut client).unwrap();
    assert!(bytes < 100_000 && client.bitcount("sparse") == Ok(2), "{bytes}");
    assert_eq!(cmd("DBSIZE").query(&mut client), Ok(4));
    expect(restore(&["--yes", "--replace", "--again"], ""), 0, &["4 to overwrite", "5 of 5 keys"]);
    assert_eq!((client.get("changed"), client.llen("large")), (Ok(1), Ok(3_000)));
    assert_eq!(cmd("ACL").arg("USERS").query(&mut client), Ok(vec!["default".to_owned()]));
    let metrics = get(cluster.http_address(0), "/metrics").body;
    assert!(String::from_utf8_lossy(metrics.as_ref()).contains("\ndriftless_history_seconds "));
}

#[test]
fn a_restore_into_a_full_cache_fails() {
    let cluster = Cluster::start_steady(1, &["--retention-s=1h"]);
    let mut client = client(&cluster, 0);
    let mut fill = pipe();
    for number in 0..600 {
        fill.set(number, format!("{number:010000}"));
    }
    fill.exec(&mut client).unwrap();
    cmd("FLUSHALL").exec(&mut client).unwrap();
    let limits = ["SET", "maxmemory", "2mb", "maxmemory-policy", "allkeys-lru"];
    cmd("CONFIG").arg(&limits).exec(&mut client).unwrap();
    let words = ["restore", "--yes", "--until", &time_of_flush(&cluster)];
    expect(run(&cluster, &words, ""), 1, &["keys were evicted during the restore"]);
}

#[test]
fn only_an_administrator_gets_files_and_only_those_of_engines() {
    let cluster = Cluster::start(1, &[]);
    let mut client = client(&cluster, 0);
    for rules in [
        "admin +@all ~*",
        "writer +@all -@admin ~*",
        "saver +@all -acl|setuser ~*",
        "tenant +@all ~app:*",
    ] {
        let rules: Vec<_> = rules.split(' ').collect();
        let set = ["SETUSER", rules[0], "on", ">secret"];
        cmd("ACL").arg(&set).arg(&rules[1..]).exec(&mut client).unwrap();
    }
    cmd("CONFIG").arg(&["SET", "requirepass", "secret"]).exec(&mut client).unwrap();
    let status = |user: &str, path: &str| {
        let login = format!("Bearer {user}:secret");
        request(cluster.http_address(0), "GET", path, &[("authorization", &login)], b"").status
    };
    for path in ["/files", "/files/0/segment-1.log"] {
        let statuses = ["admin", "writer", "saver", "tenant"].map(|user| status(user, path));
        assert_eq!(statuses, [200, 403, 403, 403], "{path}");
        assert_eq!(get(cluster.http_address(0), path).status, 401, "{path}");
    }
    for name in ["0/..%2Fnode.toml", "../node.toml", "0/retained", "9/segment-1.log", "0/lock"] {
        assert_eq!(status("admin", &format!("/files/{name}")), 404, "{name}");
    }
    let now = show(clock::wall());
    let words = ["restore", "--until", &now, "--user=writer", "--password=secret"];
    expect(run(&cluster, &words, ""), 1, &["needs an administrator"]);
}
