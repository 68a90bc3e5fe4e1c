//! Files of Redis whose contents the server knows, but that somebody has put back or renamed.

use super::files::{AOF, write_aof};
use super::{Dir, assert_has, sample};

const PUT_BACK: &str = "has been put back";

#[test]
fn a_restored_dump_is_refused_with_both_ways_on() {
    for restore in [
        "cp backup dump.rdb",
        "cp -p backup dump.rdb",
        "mv backup dump.rdb",
        "rm dump.rdb; cp -p backup dump.rdb",
    ] {
        let dir = Dir::new();
        let server = dir.start("");
        assert_eq!(server.ask("set a 1; save"), "OK OK");
        dir.shell("cp -p dump.rdb backup");
        assert_eq!(server.ask("flushall"), "OK");
        drop(server);
        let server = dir.start("");
        assert_has(&server.output(), "dump.rdb. To restore a backup, stop the server and move");
        drop(server);
        dir.shell(restore);
        let said = dir.refusal("");
        assert_has(&said, PUT_BACK);
        assert_has(&said, &format!("of Driftless, move {} away", dir.path("dump.rdb")));
        dir.rename("driftless", "driftless.old");
        assert_eq!(dir.start("").ask("get a"), "1", "{restore}");
    }
}

#[test]
fn an_older_dump_is_refused_even_in_a_copy_of_the_directory() {
    let dir = Dir::new();
    dir.shell("mkdir data");
    let server = dir.start("--dir data");
    assert_eq!(server.ask("set a 1; save; del a"), "OK OK 1");
    dir.shell("cp -p data/dump.rdb backup");
    server.stop();
    dir.shell("cp -a data copy; cp -p backup copy/dump.rdb");
    assert_has(&dir.refusal("--dir copy"), "To go on with the keys of Redis");
}

#[test]
fn a_dump_that_has_only_got_a_link_or_another_mode_is_not_put_back() {
    let dir = Dir::new();
    assert_eq!(dir.start("").ask("save; set a 1"), "OK OK");
    for change in ["ln dump.rdb backup", "rm backup", "chmod 400 dump.rdb", "chown -R $(id -u) ."] {
        dir.shell(change);
        assert_eq!(dir.start("").ask("get a"), "1", "{change}");
    }
}

#[test]
fn a_torn_folder_is_refused_with_both_ways_on() {
    for lost in ["engine-0/segment-*", "engine-0 node.toml* founded history.json"] {
        let dir = Dir::new();
        assert_eq!(dir.start("").ask("set a 1; save; set a 2"), "OK OK OK");
        dir.shell(&format!("cd driftless; rm -rf {lost}"));
        let said = dir.refusal("");
        assert_has(&said, &format!("keys of {}, which may be older", dir.path("dump.rdb")));
        assert_has(&said, &format!("move {} away", dir.path("driftless")));
        assert_has(&said, "driftless serve --accept-loss");
        dir.rename("driftless", "driftless.old");
        assert_eq!(dir.start("").ask("get a"), "1");
    }
}

#[test]
fn the_files_of_redis_are_refused_if_they_return_after_the_first_start() {
    for (line, name) in [("", "dump.rdb"), (AOF, "appendonlydir")] {
        let dir = Dir::new();
        dir.write("dump.rdb", sample("redis-6.2.rdb"));
        write_aof(&dir, b"");
        assert_eq!(dir.start(line).ask("set number 1"), "OK");
        dir.shell(&format!("mv {name} original; cp -r original {name}"));
        assert_has(&dir.refusal(line), PUT_BACK);
        dir.shell(&format!("rm -r {name}"));
        assert_eq!(dir.start(line).ask("get number"), "1");
        dir.rename("original", name);
        assert_has(&dir.refusal(line), PUT_BACK);
    }
}

#[test]
fn a_directory_that_is_copied_or_moved_as_a_whole_starts() {
    for (line, name) in
        [("--dir data", "dump.rdb"), ("--dir data --appendonly yes", "appendonlydir")]
    {
        let dir = Dir::new();
        write_aof(&dir, b"");
        dir.shell("mkdir data; mv appendonlydir data");
        assert_eq!(dir.start(line).ask("save; set a 1"), "OK OK");
        for change in [
            "cp -r data new; rm -r data; mv new data",
            "cp -a data new; rm -r data; cp -a new data; rm -r new",
            "cp -r data new; cp -r new/. data; rm -r new",
            "tar cf all.tar data; tar xf all.tar",
            "mkdir new; mv data/* new; rmdir data; mv new data",
            "chown -R $(id -u) data; chmod -R g+r data",
        ] {
            dir.shell(change);
            assert_eq!(dir.start(line).ask("get a"), "1", "{change}");
        }
        dir.shell(&format!("mv data/{name} original; cp -r original data/{name}"));
        assert_has(&dir.refusal(line), PUT_BACK);
    }
}

#[test]
fn a_renamed_file_is_refused_beside_the_folder_with_newer_writes() {
    for (line, name, renamed, flags) in [
        ("", "dump.rdb", "--dbfilename new", "`--dbfilename dump.rdb`"),
        ("", "dump.rdb", "--dbfilename new --save \"\"", "`--dbfilename dump.rdb`"),
        (AOF, "appendonlydir", "--appendonly yes --appenddirname new", "dirname appendonlydir"),
    ] {
        let dir = Dir::new();
        dir.write("dump.rdb", sample("redis-6.2.rdb"));
        write_aof(&dir, b"");
        assert_eq!(dir.start(line).ask("set number 1"), "OK");
        dir.rename(name, "new");
        let said = dir.refusal(renamed);
        assert_has(&said, flags);
        assert_has(&said, &format!("move {} away", dir.path("driftless")));
        assert_eq!(dir.start(line).ask("get number"), "1");
        dir.rename("driftless", "driftless.old");
        assert_eq!(dir.start(renamed).ask("get number"), "-70000");
    }
}

#[test]
fn a_second_server_starts_on_a_copy_of_the_dump_of_a_running_one() {
    let dir = Dir::new();
    let first = dir.start("");
    assert_eq!(first.ask("set a 1; save"), "OK OK");
    dir.shell("cp dump.rdb copy.rdb");
    assert_eq!(dir.start("--dbfilename copy.rdb").ask("get a"), "1");
}
