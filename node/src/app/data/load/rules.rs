//! Checks the users of a file as a node would, so that a load changes all of them or none.

use std::collections::BTreeSet;
use std::io;

use driftless::backup::{Contents, User};
use driftless_core::command::access::{self, MAX_BYTES, MAX_USERS, is_name, join_selectors};

use super::users::command;

/// A node hashes at most this many passwords for one command.
const MAX_PASSWORDS: usize = 16;

/// The error names the first wrong user and its place.
pub(super) fn check(contents: &Contents) -> io::Result<()> {
    let mut names = BTreeSet::new();
    for user in &contents.users {
        names.insert(&user.name);
        let outcome = if names.len() as u64 > MAX_USERS {
            Err(format!("more than {MAX_USERS} users"))
        } else {
            check_user(user)
        };
        outcome.map_err(|why| {
            let hint = contents.keys.map(|_| " (--keys-only leaves the users out)");
            let name = user.name.escape_ascii();
            let hint = hint.unwrap_or_default();
            io::Error::other(format!("{}, user \"{name}\": {why}{hint}", user.place))
        })?;
    }
    Ok(())
}

pub(crate) fn check_user(user: &User) -> Result<(), String> {
    let Some(command) = command(user) else { return Ok(()) };
    let words = &command[3..];
    if !is_name(&user.name) {
        return Err("this is no name of a user".to_owned());
    } else if words.iter().filter_map(|word| hashed(word)).count() > MAX_PASSWORDS {
        return Err(format!("more than {MAX_PASSWORDS} passwords"));
    }
    let words = words.iter().map(|word| hashed(word).unwrap_or(word));
    let mut built = access::User::nobody();
    for rule in join_selectors(&words.collect::<Vec<_>>())? {
        built.apply(&rule).map_err(|why| match rule.first() {
            Some(b'#' | b'!') => format!("a password: {why}"),
            _ => format!("{}: {why}", rule.escape_ascii()),
        })?;
    }
    if built.text().len() > MAX_BYTES {
        return Err(format!("its rules have more than {MAX_BYTES} bytes"));
    }
    Ok(())
}

/// A node replaces a password, or a hash of Redis, by its own slow hash. This stands in for that.
/// A user in a file begins without passwords, so there is none to remove.
fn hashed(rule: &[u8]) -> Option<&'static [u8]> {
    let is_digit = |byte: &u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    match rule {
        [b'>', ..] => Some(b"#$added"),
        [b'#', hash @ ..] if hash.len() == 64 && hash.iter().all(is_digit) => Some(b"#$added"),
        [b'<' | b'!', ..] => Some(b"!$unknown"),
        _ => None,
    }
}
