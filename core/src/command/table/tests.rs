//! The table is consistent, and has the same facts as Redis about well-known commands.

use alloc::string::String;
use alloc::vec::Vec;

use super::*;
use crate::command::scope::Scope;
use crate::command::spec::{Places, access, flag};
use crate::resp::{ArgsBuffer, Proto};
use crate::ring::Level;

/// The name, the arity and the keys of the row that is found, or the error.
fn resolved(line: &str) -> String {
    let parts: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let mut out = Vec::new();
    let args = buffer.compose(&mut bytes, &parts);
    match resolve(&args) {
        Ok(spec) => {
            let keys: Vec<usize> = spec.keys_in(&args).map(|(at, _)| at).collect();
            alloc::format!("{} {} {keys:?}", spec.name, spec.arity)
        }
        Err(error) => {
            error.put(&args, &mut Reply::new(&mut out, Proto::Resp2));
            String::from_utf8(out).expect("text")
        }
    }
}

fn check(line: &str, wanted: &str) {
    assert_eq!(resolved(line), wanted, "{line}");
}

#[test]
fn commands_are_found_in_any_case() {
    check("get k", "get 2 [1]");
    check("GeT k", "get 2 [1]");
    check("MSET a 1 b 2", "mset -3 [1, 3]");
    check("DEL a b c", "del -2 [1, 2, 3]");
    check("COPY a b DB 1", "copy -3 [1, 2]");
    check("RENAME a b", "rename 3 [1, 2]");
    check("Object Encoding k", "object|encoding 3 [2]");
    check("memory usage k samples 5", "memory|usage -3 [2]");
    check("PING", "ping -1 []");
    check("COMMAND", "command -1 []");
    check("client SETNAME x", "client|setname 3 []");
    for spec in all() {
        assert!(core::ptr::eq(lookup(spec.name.as_bytes()).expect("found"), spec));
        let upper = spec.name.to_ascii_uppercase();
        assert!(core::ptr::eq(lookup(upper.as_bytes()).expect("found"), spec));
        let longer = alloc::format!("{}x", spec.name);
        assert!(lookup(longer.as_bytes()).is_none_or(|found| found.name == longer));
    }
    for name in [&b""[..], b"\0get", b"ge", b"a very long name that is none", b"get\0"] {
        assert!(lookup(name).is_none());
    }
}

#[test]
fn errors_are_those_of_redis() {
    check("foo a b", "-ERR unknown command 'foo', with args beginning with: 'a' 'b' \r\n");
    check("foo", "-ERR unknown command 'foo', with args beginning with: \r\n");
    check("get", "-ERR wrong number of arguments for 'get' command\r\n");
    check("get a b", "-ERR wrong number of arguments for 'get' command\r\n");
    check("client", "-ERR wrong number of arguments for 'client' command\r\n");
    check("client SETNAME", "-ERR wrong number of arguments for 'client|setname' command\r\n");
    check("client x", "-ERR unknown subcommand 'x'. Try CLIENT HELP.\r\n");
    let long = "x".repeat(300);
    let wanted = alloc::format!(
        "-ERR unknown command '{}', with args beginning with: '{}' \r\n",
        &long[..128],
        &long[..128]
    );
    check(&alloc::format!("{long} {long}"), &wanted);
}

#[test]
fn every_row_makes_sense() {
    for spec in every() {
        let name = spec.name;
        assert!(spec.arity != 0, "{name}");
        assert!(!spec.docs.summary.is_empty() && !spec.docs.since.is_empty(), "{name}");
        let min = i8::try_from(spec.arity.unsigned_abs()).expect("small");
        for keys in spec.keys.iter().filter(|keys| keys.access & access::NOT_KEY == 0) {
            if let Places::Range { first, last, step } = keys.places {
                let first = i8::try_from(first).expect("small");
                // The sources of PFMERGE may be none.
                let min = min + i8::from(name == "pfmerge" && last < 0) * 2;
                assert!(first >= 1 && step >= 1 && first + last.max(0) < min, "{name}");
                assert!(first - last.min(0) <= min, "{name}");
            }
        }
        let split = matches!(spec.scope, Scope::SplitRead(_) | Scope::SplitWrite(_));
        assert!(!split || spec.keys.len() == 1, "{name}: all words but the first go with a key");
        let writes =
            matches!(spec.scope, Scope::Write | Scope::SplitWrite(_) | Scope::EveryWrite(_));
        // In Redis, the category of writes has neither EVAL nor SCRIPT.
        let is_scripting = spec.runs_script() || name.starts_with("script|");
        assert_eq!(writes && !is_scripting, spec.has(flag::WRITE), "{name}");
        let changes =
            writes || matches!(spec.scope, Scope::WriteUsers | Scope::WriteRing | Scope::Exec);
        assert_eq!(changes, matches!(spec.run, Run::Write(_)), "{name}");
        let keyed = matches!(
            spec.scope,
            Scope::Read | Scope::Write | Scope::SplitRead(_) | Scope::SplitWrite(_)
        );
        let about_channels = spec.has(flag::PUBSUB);
        assert!(about_channels || keyed != spec.keys.is_empty(), "{name}");
        assert!(!spec.has(flag::WRITE | flag::READONLY), "{name}");
        assert!(!spec.has_envelope() || spec.arity < 0, "{name} takes no further argument");
        for (at, argument) in spec.docs.arguments.iter().enumerate() {
            let found = argument.key.is_none_or(|key| usize::from(key) < spec.keys.len());
            assert!(found, "{name}: argument {at}");
        }
    }
}

#[test]
fn reads_that_earlier_releases_lack_have_a_level() {
    let is_new = |spec: &&Spec| {
        ["bitmap", "geo", "hyperloglog", "stream"].contains(&spec.docs.group)
            || spec.docs.since.starts_with("8.")
            || spec.name == "dump"
    };
    for spec in every().filter(is_new).filter(|spec| crate::command::may_join(spec)) {
        assert!(spec.level > Level::FIRST, "{} may reach a node that does not know it", spec.name);
    }
}

#[test]
fn commands_that_reach_beyond_their_first_argument_are_not_plain() {
    let is_plain = |name: &str| lookup(name.as_bytes()).expect("it is a command").is_plain;
    for name in ["get", "set", "hset", "zrange", "xadd"] {
        assert!(is_plain(name), "{name}");
    }
    for name in ["sort", "sort_ro", "move", "mget", "blpop", "xread", "eval", "spublish", "watch"] {
        assert!(!is_plain(name), "{name}");
    }
}

#[test]
fn subcommands_follow_their_container() {
    let client = lookup(b"client").expect("it is a command");
    assert_eq!(client.subcommands().len(), 21);
    let sub = |spec: &&Spec| spec.name.contains('|');
    assert_eq!(
        all().map(|spec| spec.subcommands().len()).sum::<usize>(),
        every().filter(sub).count()
    );
    for spec in all().filter(|spec| !matches!(spec.run, Run::Container) && spec.name != "command") {
        assert!(spec.subcommands().is_empty(), "{}", spec.name);
    }
}

#[test]
fn names_of_24_letters_fit_the_index() {
    assert!(pack(b"georadiusbymember_rostore").is_none());
    for (name, exact) in [("get", true), ("eval_ro", false), ("georadiusbymember", false)] {
        let packed = pack(name.as_bytes()).expect("it is short enough");
        assert!(pack(name.to_ascii_uppercase().as_bytes()).is_some_and(|upper| upper.is(packed)));
        assert_eq!(Packed::is_exact(name.as_bytes()), exact, "{name}");
    }
}
