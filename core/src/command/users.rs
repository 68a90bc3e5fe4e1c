//! Users of the cluster: ACL SETUSER, DELUSER, GETUSER, LIST, USERS.
//!
//! The first partition stores them in a keyspace of their own. The value of a user is the words
//! that [`User::parse`] reads.

use alloc::string::String;
use alloc::vec::Vec;

use crate::command::access::{
    DEFAULT, MAX_BYTES, MAX_USERS, Passwords, Permissions, User, acl_line, is_name, join_selectors,
    level_of_rules,
};
use crate::command::edition::Edition;
use crate::command::run::{Apply, Done, Run, Stop, View};
use crate::command::scope::Scope;
use crate::command::spec::flag::{ADMIN, NOSCRIPT};
use crate::command::spec::{Argument, Spec};
use crate::ids::{Key, Keyspace};
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::{Store, Text, Value, WrongType};

/// A subcommand that reads the users.
const fn read(name: &'static str, arity: i8, run: Run) -> Spec {
    Spec::new(name, arity, run, NOSCRIPT | ADMIN).scope(Scope::ReadUsers)
}

/// A subcommand that changes users.
const fn write(name: &'static str, arity: i8, run: Run) -> Spec {
    Spec::new(name, arity, run, NOSCRIPT | ADMIN).scope(Scope::WriteUsers)
}

const USERNAME: Argument = Argument::string("username");

/// The rows, by name. The session answers the other subcommands of ACL.
pub(super) const ROWS: &[Spec] = &[
    write("acl|deluser", -3, Run::Write(deluser))
        .docs(
            "server",
            "6.0.0",
            "Deletes users everywhere and closes their connections.",
            "O(N) where N is the number of users.",
        )
        .arguments(&[USERNAME.multiple()]),
    read("acl|getuser", 3, Run::Read(getuser))
        .docs("server", "6.0.0", "Describes a user.", "O(N) where N is the number of its rules.")
        .arguments(&[USERNAME]),
    read("acl|list", 2, Run::Read(list)).docs(
        "server",
        "6.0.0",
        "Lists the users and their rules.",
        "O(N) where N is the number of users.",
    ),
    write("acl|setuser", -3, Run::Write(setuser))
        .revised()
        .docs(
            "server",
            "6.0.0",
            "Creates or changes a user, on all nodes.",
            "O(N) where N is the number of rules.",
        )
        .arguments(&[USERNAME, Argument::string("rule").optional().multiple()]),
    read("acl|users", 2, Run::Read(users)).docs(
        "server",
        "6.0.0",
        "Lists the names of the users.",
        "O(N) where N is the number of users.",
    ),
];

const NO_DEFAULT: &str = "ERR The 'default' user cannot be removed";
const BAD_NAME: &str = "ERR Usernames can't contain spaces or null characters";
const TOO_MANY: &str = "ERR the cluster has reached its limit of users";
const TOO_LONG: &str = "ERR the rules of one user take at most 16384 bytes";

fn key(name: &[u8]) -> Key<'_> {
    Key { keyspace: Keyspace::USERS, name }
}

/// ACL DELUSER username [username ...].
fn deluser<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    if args.iter().skip(2).any(|name| name == DEFAULT) {
        return Err(NO_DEFAULT.into());
    }
    let mut keys = apply.keys()?;
    let removed = args.iter().skip(2).filter(|name| keys.remove(name)).count();
    reply.count(removed as u64);
    Ok(())
}

/// ACL SETUSER username [rule ...]: takes all rules or none. The rules change the user as it is at
/// this entry, so the log holds them, and not the result. All replicas know the commands that they
/// name: see [`super::access::level_of_rules`].
fn setuser<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(2);
    if !is_name(name) {
        return Err(BAD_NAME.into());
    }
    let words: Vec<&[u8]> = args.iter().skip(3).collect();
    let rules = join_selectors(&words).map_err(|text| Stop::ErrorAt("ERR ", text.as_bytes()))?;
    let mut keys = apply.keys()?;
    if keys.spec.edition == Edition::Earlier && has_new_rules(args) {
        return Err("ERR Error in ACL SETUSER: Unknown command or category name in ACL".into());
    }
    let stored = keys.get(name).map(rules_of);
    if stored.is_none() && keys.store.len(Keyspace::USERS) >= MAX_USERS {
        return Err(TOO_MANY.into());
    }
    let mut user = match stored {
        // Rules that cannot be read admit no client, and can be replaced.
        Some(text) => User::parse(&text).unwrap_or_else(|_| User::nobody()),
        None if name == DEFAULT => User::everybody(),
        None => User::nobody(),
    };
    for rule in rules {
        if let Err(why) = user.apply(&rule) {
            let before = b"ERR Error in ACL SETUSER modifier '";
            reply.error_bytes(&[before, &rule, b"': ", why.as_bytes()]);
            return Ok(());
        }
    }
    let text = user.text();
    if text.len() > MAX_BYTES {
        return Err(TOO_LONG.into());
    }
    if User::parse(&text).as_ref() != Ok(&user) {
        return Err("ERR these rules cannot be kept as they are".into());
    }
    keys.set(name, &text, None);
    reply.ok();
    Ok(())
}

fn has_new_rules(args: &Args<'_>) -> bool {
    level_of_rules(args) >= Level::RELEASE_0_3
}

/// The rules of a stored user. Only a damaged store has anything but a string here.
fn rules_of(value: Value<'_>) -> Vec<u8> {
    value.text().map_or_else(|WrongType| Vec::new(), Text::to_vec)
}

/// All stored users by name, each with its rules.
pub fn kept_users(store: &Store) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut users = Vec::new();
    let mut cursor = Some(0);
    while let Some(from) = cursor {
        cursor = store.scan(Keyspace::USERS, from, usize::MAX, &mut |name, value| {
            users.push((name.to_vec(), rules_of(value)));
        });
    }
    users.sort();
    users
}

/// All stored users, and `default` even if it is not stored.
fn all_users(store: &Store) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut users = kept_users(store);
    if store.get(key(DEFAULT)).is_none() {
        users.push((DEFAULT.to_vec(), User::everybody().text()));
        users.sort();
    }
    users
}

/// ACL LIST.
fn list<'a>(_: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let users = all_users(view.store);
    reply.array(users.len());
    for (name, rules) in users {
        match User::parse(&rules) {
            Ok(user) => reply.bulk(&acl_line(&name, &user)),
            Err(_) => reply.bulk(&name),
        }
    }
    Ok(())
}

/// ACL USERS.
fn users<'a>(_: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let users = all_users(view.store);
    reply.array(users.len());
    for (name, _) in users {
        reply.bulk(&name);
    }
    Ok(())
}

/// ACL GETUSER username.
fn getuser<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    describe(args.at(2), view.store, reply);
    Ok(())
}

fn describe(name: &[u8], store: &Store, reply: &mut Reply<'_>) {
    let kept = store.get(key(name)).map(|value| User::parse(&rules_of(value)));
    let user = match kept {
        Some(Ok(user)) => user,
        None if name == DEFAULT => User::everybody(),
        _ => return reply.null(),
    };
    let flag = match user.passwords() {
        Passwords::OfSettings => Some("settingspass"),
        Passwords::NotNeeded => Some("nopass"),
        Passwords::Hashes(_) => None,
    };
    reply.map(6);
    reply.bulk(b"flags");
    reply.set(1 + usize::from(flag.is_some()));
    reply.bulk(if user.enabled() { b"on" } else { b"off" });
    if let Some(flag) = flag {
        reply.bulk(flag.as_bytes());
    }
    let hashes: &[String] = match user.passwords() {
        Passwords::Hashes(hashes) => hashes,
        _ => &[],
    };
    reply.bulk(b"passwords");
    reply.array(hashes.len());
    for hash in hashes {
        reply.bulk(hash.as_bytes());
    }
    put_permissions(user.root(), reply);
    reply.bulk(b"selectors");
    reply.array(user.selectors().len());
    for selector in user.selectors() {
        reply.map(3);
        put_permissions(selector, reply);
    }
}

fn put_permissions(permissions: &Permissions, reply: &mut Reply<'_>) {
    reply.bulk(b"commands");
    reply.bulk_with(|text| permissions.put_commands(text));
    reply.bulk(b"keys");
    reply.bulk_with(|text| permissions.put_keys(text));
    reply.bulk(b"channels");
    reply.bulk_with(|text| permissions.put_channels(text));
}
