//! Restores settings and users, after the keys and after the checksum.
//!
//! A user in the file replaces the user of that name, and other users stay. The user that loads
//! comes last, because its new rules may end its rights. A load never takes the password from
//! `default`, so that the file of an open server does not open this one.
//!
//! If the server refuses a user, the load takes back the users before it.

use std::collections::BTreeMap;
use std::io;

use driftless::backup::{Contents, User};

use super::tally::Tally;
use crate::app::connect::resp::{Connection, Reply, unexpected};
use crate::app::data::progress::{Progress, Unit};

const DEFAULT: &[u8] = b"default";
/// Rules that let a user in without a password of its own.
const WITHOUT_PASSWORD: [&[u8]; 2] = [b"nopass", b"settingspass"];
/// Rules that take all passwords from a user.
const RESETS: [&[u8]; 2] = [b"reset", b"resetpass"];
/// What `reset` does to the rights of a user.
const RESET_RIGHTS: [&[u8]; 4] = [b"resetkeys", b"resetchannels", b"clearselectors", b"-@all"];
/// The rules of a `default` that nobody has changed, without its password.
const UNCHANGED: [&[u8]; 4] = [b"on", b"~*", b"&*", b"+@all"];
/// Rules of Redis and Valkey that say what is so anyway.
const WITHOUT_EFFECT: [&[u8]; 2] = [b"sanitize-payload", b"alldbs"];

/// `own`: the user that has logged in. `keeping`: the users whose passwords stay.
pub(super) fn restore(
    connection: &mut Connection,
    own: Option<&str>,
    keeping: &[String],
    contents: &Contents,
    tally: &mut Tally,
) -> io::Result<()> {
    let _progress = Progress::new("restoring users", Unit::Nothing, "the server");
    for (place, name, value) in &contents.settings {
        let reply = connection.call(&[b"CONFIG".as_slice(), b"SET", name, value])?;
        tally.take_one(*place, name, reply)?;
    }
    let own = own.map_or(DEFAULT, str::as_bytes);
    let mut users = last_of_each(&contents.users);
    let before = if users.is_empty() { Ok(Before::default()) } else { Before::list(connection) };
    // New users come first: they may be too many, and no client depends on them yet.
    let exists = |name| before.as_ref().is_ok_and(|it| it.rules.contains_key(name));
    users.sort_by_key(|user| (user.name == own, user.name == DEFAULT, exists(&user.name)));
    let mut changed = Vec::new();
    for user in users {
        let keeps_passwords = keeping.iter().any(|name| name.as_bytes() == user.name);
        let command = if keeps_passwords { Some(rights_of(user)) } else { command(user) };
        let Some(command) = command else { continue };
        let reply = connection.call(&command)?;
        let is_done = !matches!(reply, Reply::Error(_));
        if is_done || matches!(&reply, Reply::Error(why) if why.starts_with("UNKNOWN")) {
            changed.push(user.name.as_slice());
        }
        tally.take_one(user.place, &user.name, reply)?;
        if !is_done {
            let outcome = match before.and_then(|it| it.put_back(&changed, connection)) {
                Err(error) if !changed.is_empty() => {
                    format!("the users before it could not be taken back: {error}")
                }
                _ => "no user was changed".to_owned(),
            };
            return Err(io::Error::other(format!("the server has refused a user; {outcome}")));
        }
    }
    Ok(())
}

/// The users of the server before the load.
#[derive(Default)]
struct Before {
    rules: BTreeMap<Vec<u8>, Vec<Vec<u8>>>,
}

impl Before {
    fn list(connection: &mut Connection) -> io::Result<Self> {
        let Reply::Array(lines) = connection.ask(&["ACL", "LIST"])? else {
            return Err(unexpected());
        };
        let user = |line: &Reply| {
            let Reply::Bulk(line) = line else { return None };
            let mut words = line.split(|byte| *byte == b' ').skip(1).map(<[u8]>::to_vec);
            Some((words.next()?, words.collect()))
        };
        Ok(Self { rules: lines.iter().filter_map(user).collect() })
    }

    fn put_back(&self, names: &[&[u8]], connection: &mut Connection) -> io::Result<()> {
        for &name in names.iter().rev() {
            let mut command = vec![b"ACL".as_slice()];
            if let Some(rules) = self.rules.get(name) {
                command.extend([b"SETUSER", name, b"reset"]);
                command.extend(rules.iter().map(Vec::as_slice));
            } else {
                command.extend([b"DELUSER", name]);
            }
            connection.ask(&command)?;
        }
        Ok(())
    }
}

/// The last definition of each user. An earlier one gets a warning, and never takes effect.
fn last_of_each(users: &[User]) -> Vec<&User> {
    let mut by_name = BTreeMap::new();
    for user in users {
        if let Some(earlier) = by_name.insert(&user.name, user) {
            let name = user.name.escape_ascii();
            eprintln!("Warning: {} replaces the user \"{name}\" of {}", user.place, earlier.place);
        }
    }
    by_name.into_values().collect()
}

/// The command that restores a user; `None` for a `default` that nobody has changed.
pub(super) fn command(user: &User) -> Option<Vec<&[u8]>> {
    let mut rules: Vec<&[u8]> = user.rules.iter().map(Vec::as_slice).collect();
    rules.retain(|rule| !is_among(&WITHOUT_EFFECT, rule));
    let mut command = vec![b"ACL".as_slice(), b"SETUSER", &user.name];
    if user.name == DEFAULT && rules.iter().any(|rule| is_among(&WITHOUT_PASSWORD, rule)) {
        rules.retain(|rule| !is_among(&WITHOUT_PASSWORD, rule));
        if rules == UNCHANGED {
            return None;
        }
        command.extend(RESET_RIGHTS);
    } else {
        command.push(b"reset");
    }
    command.extend(rules);
    Some(command)
}

/// The command that restores all of a user but its passwords.
fn rights_of(user: &User) -> Vec<&[u8]> {
    let is_right = |rule: &&[u8]| {
        let is_password = matches!(rule.first(), Some(b'>' | b'<' | b'#' | b'!'));
        let is_other =
            [&WITHOUT_PASSWORD, &WITHOUT_EFFECT, &RESETS].iter().any(|it| is_among(*it, rule));
        !is_password && !is_other
    };
    let mut command = vec![b"ACL".as_slice(), b"SETUSER", &user.name];
    command.extend(RESET_RIGHTS);
    command.extend(user.rules.iter().map(Vec::as_slice).filter(is_right));
    command
}

fn is_among(known: &[&[u8]], rule: &[u8]) -> bool {
    known.iter().any(|known| known.eq_ignore_ascii_case(rule))
}
