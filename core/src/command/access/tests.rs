//! Rules make the same users as in Redis, and the stored words of a user make that user again.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::*;
use crate::command::spec::access::{ACCESS, OW, RO, UPDATE};
use crate::command::spec::{KeySpec, Places, Spec};
use crate::command::{CommandId, every, lookup, resolve};
use crate::resp::ArgsBuffer;
use crate::rng::{Rng, Seed};

fn made(rules: &str) -> Result<User, &'static str> {
    let words: Vec<&[u8]> =
        rules.split(' ').filter(|word| !word.is_empty()).map(str::as_bytes).collect();
    let mut user = User::nobody();
    for rule in join_selectors(&words)? {
        user.apply(&rule)?;
    }
    Ok(user)
}

fn user(rules: &str) -> User {
    made(rules).unwrap_or_else(|why| panic!("{rules}: {why}"))
}

fn text(user: &User) -> String {
    String::from_utf8(user.text()).expect("text")
}

fn may(user: &User, line: &str) -> Result<(), Denied> {
    let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let args = buffer.compose(&mut bytes, &words);
    let spec = resolve(&args).unwrap_or_else(|why| panic!("{line}: {why:?}"));
    user.check(spec, &args)
}

/// Rules, and how the user is kept.
#[test]
fn users_are_kept_as_redis_shows_them() {
    for (rules, wanted) in [
        ("", "off resetchannels -@all"),
        ("on nopass ~* &* +@all", "on nopass ~* &* +@all"),
        ("on nopass allkeys allchannels allcommands", "on nopass ~* &* +@all"),
        ("reset on +GET +Set ~a:* ~b:*", "on ~a:* ~b:* resetchannels -@all +get +set"),
        ("+@all -@dangerous +info", "off resetchannels +@all -@dangerous +info"),
        ("+get -get +get", "off resetchannels -@all +get"),
        ("+client|id +client", "off resetchannels -@all +client"),
        ("+client -client|kill", "off resetchannels -@all +client -client|kill"),
        ("%R~r:* %W~w:* %RW~b:* %r~b:*", "off %R~r:* %W~w:* ~b:* resetchannels -@all"),
        ("%R~* ~a %W~*", "off ~* resetchannels -@all"),
        ("~foo( ~bar &b( +get", "off ~foo( ~bar &b( -@all +get"),
        ("(+get ~a( ~b)", "off resetchannels -@all (~a( ~b resetchannels -@all +get)"),
        ("+@hash -@scripting", "off resetchannels -@all +@hash -@scripting"),
        ("~a ~b resetkeys ~c", "off ~c resetchannels -@all"),
        ("&news:* &news:* +ping", "off &news:* -@all +ping"),
        ("#$x$abc #$x$def !$x$abc", "off #$x$def resetchannels -@all"),
        ("nopass #$x$abc", "off #$x$abc resetchannels -@all"),
        ("#$x$abc nopass", "off nopass resetchannels -@all"),
        ("#$x$abc resetpass", "off resetchannels -@all"),
        (
            "(+get ~a:*) (+set ~b:*)",
            "off resetchannels -@all (~a:* resetchannels -@all +get) (~b:* resetchannels -@all +set)",
        ),
        ("(+get ~a) clearselectors", "off resetchannels -@all"),
        ("settingspass sanitize-payload", "off settingspass resetchannels -@all"),
    ] {
        let user = user(rules);
        assert_eq!(text(&user), wanted, "{rules}");
        assert_eq!(User::parse(wanted.as_bytes()), Ok(user), "{rules}: the same again");
    }
    assert_eq!(text(&User::everybody()), "on settingspass ~* &* +@all");
    assert!(User::everybody().may_do_all());
    assert!(!user("on nopass ~* &* +@all -get").may_do_all());
    assert!(!user("on nopass %R~* &* +@all").may_do_all());
}

#[test]
fn rules_that_make_no_sense_are_refused_and_change_nothing() {
    for (rule, why) in [
        ("+nosuch", "Unknown command or category name in ACL"),
        ("+@nosuch", "Unknown command or category name in ACL"),
        ("+client|nosuch", "Unknown command or category name in ACL"),
        ("+config|get|port", "Allowing first-arg of a subcommand is not supported"),
        ("+", "Unknown command or category name in ACL"),
        ("%~x", "Syntax error"),
        ("%X~x", "Syntax error"),
        ("%RW", "Syntax error"),
        ("what", "Syntax error"),
        ("#abc", "Syntax error"),
        (">secret", "Syntax error"),
        ("!$x$abc", "The password you are trying to remove from the user does not exist"),
        ("(+get", "Unmatched parenthesis in acl selector"),
        ("(+nosuch)", "Unknown command or category name in ACL"),
    ] {
        assert_eq!(made(rule).map(|user| text(&user)), Err(why), "{rule}");
    }
    for rule in ["~b", "%R~b"] {
        let mut user = user("on ~*");
        let before = user.clone();
        assert!(user.apply(rule.as_bytes()).is_err_and(|why| why.contains("resetkeys")), "{rule}");
        assert_eq!(user, before);
    }
    assert!(user("&*").apply(b"&b").is_err_and(|why| why.contains("resetchannels")));
    for name in ["", "a b", "a\0b", &"x".repeat(129)] {
        assert!(!is_name(name.as_bytes()), "{name:?}");
    }
    assert!(is_name(b"alice") && is_name(&[0xff, 0x80]));
}

#[test]
fn keyrange_has_the_rights_of_scan_unless_a_later_rule_names_it() {
    for (rules, scans, ranges) in [
        ("+scan", true, true),
        ("+@read ~app:*", true, true),
        ("+@all -@dangerous", true, true),
        ("+get (+scan)", true, true),
        ("+@all -scan", false, false),
        ("+@all -@keyspace +keys", false, false),
        ("+keyrange -scan", false, false),
        ("+scan -keyrange", true, false),
        ("-scan +keyrange", false, true),
    ] {
        let stored = user(&text(&user(rules)));
        assert_eq!(may(&stored, "SCAN 0").is_ok(), scans, "{rules}");
        assert_eq!(may(&stored, "KEYRANGE - +").is_ok(), ranges, "{rules}");
    }
}

#[test]
fn an_index_needs_the_rights_on_all_keys_of_its_prefixes() {
    let search = lookup(b"ft.search").expect("it is a command");
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    for (rules, prefixes, reads, writes) in [
        ("~*", "", true, true),
        ("~app:*", "app:", true, true),
        ("~app:*", "app:doc: app:x", true, true),
        ("~a?p:*", "app:", true, true),
        ("~app:* ~doc:*", "app: doc:", true, true),
        ("%R~app:*", "app:", true, false),
        ("%W~app:*", "app:", false, false),
        ("~app:*", "", false, false),
        ("~app:*", "app", false, false),
        ("~app:*", "app: doc:", false, false),
        ("~app:", "app:", false, false),
        ("~*:", "app:", false, false),
        ("~app\\*", "app*", false, false),
        ("~app[*", "app*", false, false),
        ("~doc:* (+get ~app:*)", "app:", false, false),
        ("~app:* -ft.search +ft.search|books", "app:", true, true),
        ("~app:* -ft.search|films", "app:", true, true),
        ("~app:* -ft.search|books -ft.create|i", "app:", false, false),
        ("~app:* -ft.search|books +ft.search|books", "app:", true, true),
        ("~app:* -ft.search|books +@search", "app:", true, true),
        ("~app:* -@all +ft.search|books -ft.search|books", "app:", false, false),
    ] {
        let user = user(&alloc::format!("+@search {rules}"));
        let args = &buffer.compose(&mut bytes, &[b"FT.SEARCH", b"books", b"*"]);
        let listed: Vec<&[u8]> = prefixes.split(' ').map(str::as_bytes).collect();
        let reach = crate::command::Reach { name: Some(b"books"), prefixes: &listed };
        assert_eq!(user.may_use_index(search, args, reach, false), reads, "{rules} {prefixes}");
        assert_eq!(user.may_use_index(search, args, reach, true), writes, "{rules} {prefixes}");
        let create = alloc::format!("FT.CREATE i PREFIX {} {prefixes} SCHEMA t TAG", listed.len());
        assert_eq!(may(&user, &create).is_ok(), reads, "{rules} {prefixes}");
    }
}

#[test]
fn commands_and_keys_are_allowed_together() {
    let reader = user("on nopass +@read ~app:* ~{tag}*");
    let writer = user("on nopass +@all -@dangerous %R~in:* %W~out:*");
    let both = user("on nopass +ping (+get ~a:*) (+@write ~b:*)");
    let command = Err(Denied::Command);
    for (user, line, wanted) in [
        (&reader, "GET app:1", Ok(())),
        (&reader, "GET other", Err(Denied::Key(1))),
        (&reader, "MGET app:1 {tag}2 other", Err(Denied::Key(3))),
        (&reader, "SET app:1 x", command),
        (&reader, "PING", command),
        (&reader, "AUTH x", Ok(())),
        (&reader, "QUIT", Ok(())),
        (&reader, "OBJECT ENCODING app:1", Ok(())),
        (&reader, "SCRIPT HELP", Err(Denied::Command)),
        (&reader, "KEYS *", Ok(())),
        (&reader, "FLUSHALL", command),
        (&writer, "GET in:1", Ok(())),
        (&writer, "GET out:1", Err(Denied::Key(1))),
        (&writer, "SET out:1 x", Ok(())),
        (&writer, "SET out:1 x GET", Err(Denied::Key(1))),
        (&writer, "SET out:1 x EX 10 get", Err(Denied::Key(1))),
        (&writer, "SET in:1 x", Err(Denied::Key(1))),
        (&writer, "COPY in:1 out:1", Ok(())),
        (&writer, "COPY out:1 in:1", Err(Denied::Key(1))),
        (&writer, "RENAME in:1 out:1", Err(Denied::Key(1))),
        (&writer, "MSET out:1 a out:2 b", Ok(())),
        (&writer, "MSET out:1 a in:2 b", Err(Denied::Key(3))),
        (&writer, "INCR out:1", Err(Denied::Key(1))),
        (&writer, "EXISTS in:1 out:1", Ok(())),
        (&writer, "DEL out:1", Ok(())),
        (&writer, "FLUSHALL", command),
        (&writer, "ACL LIST", command),
        (&both, "PING", Ok(())),
        (&both, "GET a:1", Ok(())),
        (&both, "GET b:1", Err(Denied::Key(1))),
        (&both, "SET b:1 x", Ok(())),
        (&both, "INFO", command),
        (&reader, "SORT_RO app:1 BY nosort GET #", Ok(())),
        (&reader, "SORT_RO app:1 BY app:*", Err(Denied::Pattern("BY"))),
        (&reader, "SORT_RO app:1 GET # GET app:*->field", Err(Denied::Pattern("GET"))),
        (&user("on nopass +@all %R~*"), "SORT app:1 BY app:*", Ok(())),
        (&user("on nopass +@all %R~*"), "SORT app:1 STORE app:2", Err(Denied::Key(3))),
        (&writer, "CHANGES 1 $", Err(Denied::Key(1))),
        (&writer, "CHANGES 1 $ MATCH in:*", Ok(())),
        (&writer, "CHANGES 1 $ MATCH in:1", Ok(())),
        (&writer, "CHANGES 1 $ MATCH out:1", Err(Denied::Key(1))),
        (&writer, "CHANGES 1 $ MATCH out:*", Err(Denied::Key(1))),
        (&writer, "CHANGES 1 $ MATCH *", Err(Denied::Key(1))),
    ] {
        assert_eq!(may(user, line), wanted, "{line}");
    }
    assert_eq!(may(&User::everybody(), "CHANGES 1 $"), Ok(()));
    assert_eq!(may(&User::nobody(), "PING"), command);
}

#[test]
fn channels_need_a_right_of_their_own() {
    let listener = user("on nopass +@pubsub &news:* &logs (+publish &out)");
    assert!(!user("on nopass ~* +@all").may_do_all());
    for (line, wanted) in [
        ("SUBSCRIBE news:1 logs", Ok(())),
        ("SUBSCRIBE news:1 other", Err(Denied::Channel(2))),
        ("SSUBSCRIBE logs", Ok(())),
        ("PSUBSCRIBE news:*", Ok(())),
        ("PSUBSCRIBE news:1", Err(Denied::Channel(1))),
        ("PUNSUBSCRIBE other", Ok(())),
        ("PUBLISH news:1 other", Ok(())),
        ("PUBLISH other news:1", Err(Denied::Channel(1))),
        ("PUBLISH out x", Ok(())),
        ("SUBSCRIBE out", Err(Denied::Channel(1))),
        ("PUBSUB CHANNELS", Ok(())),
        ("GET a", Err(Denied::Command)),
    ] {
        assert_eq!(may(&listener, line), wanted, "{line}");
    }
}

#[test]
fn keys_behind_a_count_need_their_own_right() {
    const KEYS: &[KeySpec] =
        &[KeySpec::one(1, OW | UPDATE), KeySpec::new(Places::Counted(2), RO | ACCESS)];
    let spec = Spec { keys: KEYS, ..*lookup(b"get").expect("it is a command") };
    let user = user("on nopass +get %R~in:* %W~out:*");
    let may = |line: &str| {
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        user.check(&spec, &buffer.compose(&mut bytes, &words))
    };
    assert_eq!(may("x out:1 2 in:1 in:2 WEIGHTS 1 2"), Ok(()));
    assert_eq!(may("x out:1 2 in:1 out:2"), Err(Denied::Key(4)));
    assert_eq!(may("x in:1 2 in:1 in:2"), Err(Denied::Key(1)));
    assert_eq!(may("x out:1 9 other"), Ok(()), "the command refuses this count");
}

#[test]
fn the_last_rule_for_a_command_wins() {
    let every: Vec<_> = every().collect();
    let mut rng = Rng::new(Seed::from_number(7), 0);
    for _ in 0..200 {
        let mut rules = String::new();
        let mut allowed = [false; CommandId::COUNT];
        for _ in 0..rng.between(1, 12) {
            let plus = rng.chance(1, 2);
            let spec = every[rng.up_to(every.len() as u64 - 1) as usize];
            let names: &[&str] = if rng.chance(1, 3) {
                let bit = rng.up_to(category_count() - 1) as u32;
                for one in every.iter().filter(|one| one.all_categories() >> bit & 1 == 1) {
                    allowed[one.id.at()] = plus;
                }
                &[crate::command::spec::category::NAMES[bit as usize]]
            } else {
                for one in core::iter::once(spec).chain(spec.subcommands()) {
                    allowed[one.id.at()] = plus;
                }
                if spec.name == "scan" {
                    allowed[CommandId::named("keyrange").at()] = plus;
                }
                &[spec.name]
            };
            rules = alloc::format!("{rules} {}{}", if plus { '+' } else { '-' }, names[0]);
        }
        let user = user(&rules);
        for spec in &every {
            let has = user.root().commands().has(spec);
            assert_eq!(has, allowed[spec.id.at()], "{rules}: {}", spec.name);
        }
        assert_eq!(User::parse(&user.text()), Ok(user), "{rules}");
    }
}

fn category_count() -> u64 {
    crate::command::spec::category::NAMES.len() as u64
}

#[test]
fn only_stored_users_and_default_exist() {
    let users = Users::default();
    assert!(!users.restricted() && users.open(None) && !users.open(Some(b"secret")));
    let listed = [("bob", "on nopass +get ~*"), ("default", "off nopass")];
    let listed = listed.map(|(name, rules)| (name.as_bytes().to_vec(), user(rules)));
    let users = Users::new(listed.into_iter());
    assert!(users.restricted() && !users.open(None));
    assert!(users.find(b"bob").is_some() && users.find(b"alice").is_none());
    let names: Vec<String> =
        users.iter().map(|account| String::from_utf8_lossy(&account.name).to_string()).collect();
    assert_eq!(names, ["bob", "default"]);
    let alone = Users::new([(b"bob".to_vec(), user("on"))].into_iter());
    assert!(alone.open(None) && !alone.open(Some(b"x")), "default is as it was");
}

#[test]
fn a_rule_denies_a_command_of_json_for_one_first_argument() {
    let user = user("~* +@all -json.get|secret");
    assert_eq!(may(&user, "JSON.GET secret"), Err(Denied::Command));
    assert_eq!(may(&user, "JSON.GET other"), Ok(()));
}
