//! Command lines and files of directives, and what fixtures and service managers wait for.

use std::fs::File;
use std::os::unix::net::UnixDatagram;
use std::process::Command;

use driftless_tests::cluster::{TIMEOUT, binary, until};

use super::{Dir, READY, assert_has};

#[test]
fn flags_override_the_input_and_that_overrides_the_file() {
    let dir = Dir::new();
    let file = "\u{feff}# A cache\r\nMAXMEMORY '100MB'\r\ntimeout 1\r\nmaxclients 1\r\n\
                save 900 1\r\ninclude more.conf\r\n";
    dir.write("redis.conf", file);
    dir.write("more.conf", "save 60 5\nhz 20\nnotify-keyspace-events Ex\ndir \"my data\"");
    dir.write("my data/other", "");
    dir.write("input", "timeout 200\nmaxclients 2\n");
    let mut command = Command::new(binary());
    command.arg("redis-server").stdin(File::open(dir.0.join("input")).expect("it exists"));
    command.env("DRIFTLESS_PASSWORD", "without effect");
    let server = dir.spawn_by(command, "redis.conf --maxclients 30 -").ready();
    assert_eq!(
        server.ask("config get maxmemory timeout maxclients save notify-keyspace-events"),
        "maxclients 30 maxmemory 104857600 notify-keyspace-events xE save 900 1 60 5 timeout 200"
    );
    assert_eq!(server.ask("config get dir"), format!("dir {}/my data", dir.0.display()));
    assert_eq!(server.output().matches("ignores hz").count(), 1, "{}", server.output());
}

#[test]
fn a_line_that_cannot_be_honoured_ends_the_start_and_leaves_no_file() {
    let dir = Dir::new();
    dir.write("typo.conf", "port 1\n\nrequirepas swordfish\n");
    dir.write("pasted.conf", "requirepass\u{a0}swordfish");
    dir.write("loop.conf", "include loop.conf");
    dir.write("valkey.conf", "loadmodule libsearch.so --use-coordinator --tag-min-prefix-length=3");
    for (line, cause) in [
        ("typo.conf", "typo.conf, line 3: requirepas: bad directive"),
        ("pasted.conf", "requirepass\\u{a0}...: bad directive"),
        ("--requirepass=swordfish", "requirepass=...: bad directive"),
        ("loop.conf", "include each other"),
        ("absent.conf", "cannot open"),
        ("--replicaof 127.0.0.1 1", "driftless follow"),
        ("--cluster-enabled yes", "cluster-port"),
        ("--rename-command flushall \"\"", "ACL rule"),
        ("--loadmodule /lib/mine.so", "remove the line"),
        (
            "--loadmodule redisearch.so NOGC default_dialect 2",
            "default_dialect: Driftless does not",
        ),
        (
            "--loadmodule redisearch.so MAXEXPANSIONS 10",
            "MAXEXPANSIONS: it takes a number from 200",
        ),
        ("--loadmodule redisearch.so TIMEOUT 1 NEWS 2", "does not know the argument \"NEWS\""),
        ("valkey.conf", "--tag-min-prefix-length: Driftless does not support"),
        ("--search-default-dialect 2", "name its DIALECT"),
        ("--search-default-scorer TFIDF", "BM25"),
        ("--search-min-stem-len 6", "VERBATIM"),
        ("--search-timout 1", "bad directive"),
        ("--preload-file rdb:/backup.rdb", "Restore a backup"),
        ("--min-replicas-to-write 1", "three nodes"),
        ("--appendonly maybe", "one of: yes, no"),
        ("--maxmemory 1xb", "memory value"),
        ("--save 60", "pairs of seconds and changes"),
        ("--dbfilename a/b", "no path"),
        ("--requirepass --appendonly yes", "its value is missing, so it has taken the next flag"),
        ("--timeout 1 #seconds", "no comment behind it"),
        ("--dir absent", "dir absent"),
        ("--port 0", "not listen anywhere"),
        ("--user ann on >swordfish +nothing", "user \"ann\""),
        ("--aclfile absent.acl", "aclfile absent.acl"),
        ("--notify-keyspace-events ?", "notify-keyspace-events"),
    ] {
        let said = dir.refusal(line);
        assert_has(&said, cause);
        assert!(!said.contains("swordfish") && !dir.has("driftless"), "{line}: {said}");
    }
}

#[test]
fn the_directives_of_redis_8_and_its_modules_start_a_server() {
    let dir = Dir::new();
    let file = "maxmemory-policy allkeys-lrm\nnotify-keyspace-events KEgoc\nwatchdog-period 0\n\
                lua-replicate-commands yes\nhash-min-template-entries 4\nbf-error-rate 0.1\n\
                search-timeout 2000\nsearch-default-dialect 1\nsearch.reader-threads 4\n\
                loadmodule /lib/libjson.so\nloadmodule /lib/libsearch.so --writer-threads 2\n\
                loadmodule redisearch.so NOGC MAXEXPANSIONS 900 ON_TIMEOUT fail MINPREFIX 1\n\
                loadmodule redisearch.so MAX_AGGREGATE_GROUPS 9 SEARCH_IO_THREADS 2 PARTITIONS 1\n";
    dir.write("redis.conf", file);
    let server = dir.start("redis.conf");
    assert_eq!(
        server.ask("config get maxmemory-policy notify-keyspace-events bf-*"),
        "maxmemory-policy allkeys-lru notify-keyspace-events gKE"
    );
    for warning in ["evicts by allkeys-lru", "no keyspace events of the classes oc"] {
        assert_has(&server.output(), warning);
    }
}

#[test]
fn a_folder_in_place_of_the_file_has_no_directives() {
    let dir = Dir::new();
    dir.write("redis.conf/other", "requirepass swordfish");
    let server = dir.start("redis.conf");
    assert_eq!(server.ask("ping"), "PONG");
    assert_has(&server.output(), "redis.conf is a folder");
}

#[test]
fn a_daemon_has_its_pidfile_and_logfile_when_its_parent_ends() {
    let dir = Dir::new();
    let mut parent = dir.spawn("--daemonize yes --pidfile pid --logfile log --save \"\"");
    assert_eq!(parent.outcome(), Some(0), "{}", parent.output());
    let pid = String::from_utf8(dir.read("pid")).expect("it is a number");
    let info = parent.ask("ping; info server");
    let second = dir.refusal(&format!("--daemonize yes --pidfile pid --port {}", parent.port));
    let pid_afterwards = dir.read("pid");
    parent.ask("shutdown");
    until("the daemon ends", || (!dir.has("pid")).then_some(()));
    assert_has(&info, &format!("process_id:{}\r", pid.trim()));
    assert_has(&second, "already in use");
    assert_eq!(pid_afterwards, pid.as_bytes());
    assert_has(&String::from_utf8_lossy(&dir.read("log")), READY);
    assert_eq!(parent.output(), "");
}

#[test]
fn systemd_learns_of_the_start_and_of_the_stop() {
    let dir = Dir::new();
    let systemd = UnixDatagram::bind(dir.0.join("notify")).expect("the path is free");
    systemd.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
    let notification = || {
        let mut bytes = [0; 200];
        let count = systemd.recv(&mut bytes).expect("the server notifies");
        String::from_utf8_lossy(&bytes[..count]).into_owned()
    };
    let mut command = Command::new(binary());
    command.arg("redis-server").env("NOTIFY_SOCKET", dir.0.join("notify"));
    let server = dir.spawn_by(command, "--supervised systemd --daemonize yes");
    // A load and the last save may both take longer than systemd would wait.
    let is_extended_until = |state| {
        assert_has(&notification(), "EXTEND_TIMEOUT_USEC=");
        until(state, || notification().contains(state).then_some(()));
    };
    is_extended_until("READY=1");
    assert_eq!(server.ask("set a 1"), "OK");
    server.stop();
    is_extended_until("STOPPING=1");
}

#[test]
fn the_version_is_that_of_redis_and_serve_points_here() {
    let said = |line: &str| {
        let output = Command::new(binary()).args(line.split(' ')).output().expect("it starts");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    let version = driftless_core::command::connection::VERSION;
    assert_has(&said("redis-server --version"), &format!("Redis server v={version} "));
    for line in ["serve --timeout 300", "serve --appendonly yes", "serve redis.conf"] {
        assert_has(&said(line), "`driftless redis-server` takes the command line of Redis");
    }
}

#[test]
fn an_empty_dbfilename_names_no_dump() {
    let dir = Dir::new();
    assert_eq!(dir.start("--dbfilename \"\" --save \"\"").ask("set a 1; save"), "OK ERR");
    assert_eq!(dir.start("--dbfilename \"\"").ask("incr a"), "1");
    assert_eq!(dir.start("--dbfilename \"\"").ask("incr a"), "2");
}

#[test]
fn config_names_the_way_out_of_what_it_cannot_do() {
    let dir = Dir::new();
    let server = dir.start("--save \"\"");
    let mut client = redis::Client::open(("127.0.0.1", server.port)).expect("it is an address");
    for (words, way_out) in [
        (&["REWRITE"][..], "edit the config file"),
        (&["SET", "client-output-buffer-limit", "pubsub 0 0 0"], "set client-output-bytes"),
    ] {
        let error = redis::cmd("CONFIG").arg(words).exec(&mut client).expect_err("it is refused");
        assert_has(&error.to_string(), way_out);
    }
}

#[test]
fn waitaof_needs_an_append_only_file_as_in_redis() {
    let dir = Dir::new();
    let server = dir.start("--appendfsync no");
    assert_eq!(server.ask("set a 1; waitaof 1 0 0; waitaof 0 0 0"), "OK ERR 0 0");
    assert_eq!(server.ask("config set appendonly yes; set a 2; waitaof 1 0 0"), "OK OK 1 0");
}
