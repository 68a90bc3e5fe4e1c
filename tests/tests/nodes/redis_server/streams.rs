//! The version of a dump with consumer groups, on which the way back to Redis depends.

use driftless_tests::cluster::until;

use super::{Dir, assert_has, sample};

#[test]
fn a_dump_with_idle_consumers_has_the_version_of_redis_7_0() {
    let dir = Dir::new();
    let server = dir.start("--save \"\"");
    server.ask(
        "xadd s 1-1 f v; xadd s 2-1 g w; xgroup create s g 0; xgroup create s h $; \
         xreadgroup group g busy streams s >; xreadgroup group g idle streams s >; \
         xgroup createconsumer s h new",
    );
    let state = "xrange s - +; xpending s g; xinfo groups s";
    let before = server.ask(state);
    assert_has(&before, "busy 2 name g consumers 2");
    assert_eq!(server.ask("save"), "OK");
    assert!(dir.read("dump.rdb").starts_with(b"REDIS0010"));
    assert_eq!(dir.start("--save \"\"").ask(state), before);

    assert_eq!(server.ask("hset h f v; hexpire h 1000 fields 1 f; save"), "1 1 OK");
    let warning = "needs Redis 7.4 or later, for hash fields with a TTL";
    until("it warns", || server.output().contains(warning).then_some(()));
    assert_eq!(server.output().matches("needs Redis").count(), 1);
}

#[test]
fn a_dump_that_is_newer_than_that_of_redis_is_logged() {
    let dir = Dir::new();
    dir.write("dump.rdb", sample("redis-6.2.rdb"));
    let server = dir.start("");
    assert_eq!(server.ask("xgroup create jobs g $ mkstream; save"), "OK OK");
    until("it warns", || server.output().contains("needs Redis 7.0 or later").then_some(()));
}
