//! The users of applications: `app`, and those in the table `[users]` of `init.toml`.

use std::io;

use super::plan::Plan;
use super::secrets::Kind;
use crate::app::connect::resp::{Connection, Reply};

pub(crate) const APPLICATION_USER: &str = "app";
/// `-@dangerous` would also take `INFO` and `KEYS`, which job queues need. They find their workers
/// by `CLIENT LIST`, and clients of Sentinel and Redis Cluster ask for roles and replicas.
/// Libraries for search look for their modules in `MODULE LIST`.
const USUAL_RULES: &str = "on resetkeys resetchannels clearselectors +@all -@admin -flushall \
    -flushdb -swapdb -script|flush -function|flush -function|restore +client|list +role \
    +cluster|replicas +cluster|slaves +module|list";

/// Checks a line of `[users]`.
pub(super) fn check(name: &str, rules: &str) -> Result<(), String> {
    let is_plain = name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'));
    let kind = Kind::User(name);
    let has_own_key = Kind::of_key(&kind.key()) == Some(kind);
    if !is_plain || !has_own_key || ["", "default"].contains(&name) {
        return Err(format!("{name:?} is reserved, or has other letters than a-z, 0-9, - and _"));
    }
    let is_about_logins = |rule: &str| {
        let words = ["nopass", "resetpass", "reset", "off", "settingspass"];
        rule.starts_with(['>', '<', '#', '!']) || words.contains(&&*rule.to_ascii_lowercase())
    };
    if rules.split_whitespace().any(is_about_logins) {
        return Err(format!("[users] has only rights: the password of {name} is in [secrets]"));
    }
    Ok(())
}

/// Creates the users of a new cluster. `app` comes last, so a cluster that has it needs nothing
/// more. If it comes from a backup, it keeps its rights unless the file has some.
pub(crate) fn set_up(connection: &mut Connection, plan: &Plan) -> io::Result<()> {
    for name in plan.users.keys().filter(|it| *it != APPLICATION_USER) {
        define(connection, plan, name)?;
    }
    if plan.users.contains_key(APPLICATION_USER) || !has_application_user(connection)? {
        return define(connection, plan, APPLICATION_USER);
    }
    connection.ask(&with_passwords(plan, APPLICATION_USER)).map(drop)
}

/// Gives a user the rights and the passwords of the file. Its other passwords stay.
pub(crate) fn define(connection: &mut Connection, plan: &Plan, name: &str) -> io::Result<()> {
    let own: Vec<_> = plan.users.get(name).iter().flat_map(|it| it.split_whitespace()).collect();
    let keys = (!own.iter().any(|it| it.starts_with(['~', '%']))).then_some("~*");
    let channels = (!own.iter().any(|it| it.starts_with('&'))).then_some("&*");
    let rules = USUAL_RULES.split(' ').chain(keys).chain(channels).chain(own);
    let mut command = with_passwords(plan, name);
    command.extend(rules.map(str::to_owned));
    connection.ask(&command).map(drop)
}

pub(super) fn has_application_user(connection: &mut Connection) -> io::Result<bool> {
    Ok(connection.ask(&["ACL", "GETUSER", APPLICATION_USER])? != Reply::Null)
}

fn with_passwords(plan: &Plan, name: &str) -> Vec<String> {
    let passwords = plan.secrets.valid(Kind::User(name)).map(|it| format!(">{it}"));
    ["ACL", "SETUSER", name].map(str::to_owned).into_iter().chain(passwords).collect()
}
