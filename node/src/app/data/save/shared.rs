//! Saves what all keyspaces share: functions, search indexes, users and the settings of the
//! cluster. Scripts are a cache, which clients fill again.

use std::io;

use driftless::backup::Writer;
use driftless::reply::value::elements;
use driftless_core::store::EVENTS;

use super::{patiently, refused, unexpected};
use crate::app::connect::resp::{Connection, Reply};
use crate::app::data::indexes::{self, Listing};
use crate::app::data::progress::Progress;

/// Saves the libraries of functions. Returns false if it may not read them.
pub(super) fn save_functions(
    connection: &mut Connection,
    writer: &mut Writer,
    progress: &Progress,
) -> io::Result<bool> {
    let command = ["FUNCTION", "LIST", "WITHCODE"];
    let Some(reply) = ask(connection, &command, "functions", writer, progress)? else {
        return Ok(false);
    };
    let Reply::Array(libraries) = reply else { return Err(unexpected()) };
    for library in &libraries {
        let code = match library {
            Reply::Array(fields) => fields.last(),
            Reply::Map(fields) => fields.last().map(|(_, value)| value),
            _ => None,
        };
        let Some(Reply::Bulk(code)) = code else { return Err(unexpected()) };
        writer.library(code)?;
    }
    Ok(true)
}

/// Saves the definitions of the search indexes, and names those that a load could not create.
/// Returns whether it has saved all.
pub(super) fn save_indexes(
    connection: &mut Connection,
    writer: &mut Writer,
    progress: &Progress,
) -> io::Result<bool> {
    let listing = patiently(|| indexes::list(connection))?;
    if let Listing::Forbidden(why) = &listing {
        return note_forbidden("search indexes", why, writer, progress).map(|()| false);
    }
    let all = listing.into_known();
    for index in &all {
        writer.index(index)?;
        if let Some(warning) = index.warning() {
            progress.say(&format!("Warning: {warning}"));
            writer.remark(&format!("the backup {warning}"))?;
        }
    }
    Ok(all.iter().all(|index| index.definition.is_ok()))
}

/// Saves the users. Returns false if it may not read them.
pub(super) fn save_users(
    connection: &mut Connection,
    writer: &mut Writer,
    progress: &Progress,
) -> io::Result<bool> {
    let Some(users) = ask(connection, &["ACL", "LIST"], "users", writer, progress)? else {
        return Ok(false);
    };
    for line in &elements(users).ok_or_else(unexpected)? {
        let words: Vec<&[u8]> = line.splitn(3, |byte| *byte == b' ').collect();
        let [b"user", name, rules] = words[..] else { return Err(unexpected()) };
        writer.user(name, rules)?;
    }
    Ok(true)
}

/// Saves the settings.
pub(super) fn save_settings(
    connection: &mut Connection,
    writer: &mut Writer,
    progress: &Progress,
) -> io::Result<()> {
    let reply = ask(connection, &["CONFIG", "GET", EVENTS], "settings", writer, progress)?;
    match &reply.map_or(Some(Vec::new()), elements).ok_or_else(unexpected)?[..] {
        [_, value] if !value.is_empty() => writer.setting(EVENTS, value),
        _ => Ok(()),
    }
}

/// The reply to a command, which is an empty list if the server lacks the command. `None` if the
/// user may not run it. The backup then says what it lacks.
fn ask(
    connection: &mut Connection,
    command: &[&str],
    what: &str,
    writer: &mut Writer,
    progress: &Progress,
) -> io::Result<Option<Reply>> {
    match connection.call(command)? {
        Reply::Error(text) if text.starts_with("ERR unknown") => Ok(Some(Reply::Array(Vec::new()))),
        Reply::Error(text) if text.starts_with("NOPERM") => {
            note_forbidden(what, &text, writer, progress).map(|()| None)
        }
        reply => refused(reply).map(Some),
    }
}

fn note_forbidden(
    what: &str,
    why: &str,
    writer: &mut Writer,
    progress: &Progress,
) -> io::Result<()> {
    progress.say(&format!("Warning: {what} are not saved: {why}"));
    writer.remark(&format!("the backup lacks the {what}: its user could not read them"))
}
