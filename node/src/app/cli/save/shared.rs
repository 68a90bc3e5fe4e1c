//! Saves what all keyspaces share: functions, search indexes, users and the settings of the
//! cluster. Scripts are a cache, which clients fill again.

use std::io;

use driftless::backup::Writer;
use driftless::value::elements;
use driftless_core::store::EVENTS;

use super::{patiently, refused, unexpected};
use crate::app::cli::progress::Progress;
use crate::app::indexes::{self, Listing};
use crate::app::resp::{Answer, Connection};

/// Saves the libraries of functions.
pub(super) fn save_functions(
    connection: &mut Connection,
    writer: &mut Writer,
    progress: &Progress,
) -> io::Result<()> {
    let command = ["FUNCTION", "LIST", "WITHCODE"];
    let Some(answer) = ask(connection, &command, "functions", writer, progress)? else {
        return Ok(());
    };
    let Answer::Array(libraries) = answer else { return Err(unexpected()) };
    libraries.iter().try_for_each(|library| {
        let code = match library {
            Answer::Array(fields) => fields.last(),
            Answer::Map(fields) => fields.last().map(|(_, value)| value),
            _ => None,
        };
        let Some(Answer::Bulk(code)) = code else { return Err(unexpected()) };
        writer.library(code)
    })
}

/// Saves the definitions of the search indexes, and names those that a load could not create.
pub(super) fn save_indexes(
    connection: &mut Connection,
    writer: &mut Writer,
    progress: &Progress,
) -> io::Result<()> {
    let listing = patiently(|| indexes::list(connection))?;
    if let Listing::Forbidden(why) = &listing {
        return note_forbidden("search indexes", why, writer, progress);
    }
    for index in listing.into_known() {
        index.command().map_or(Ok(()), |command| writer.index(&command[1..]))?;
        if let Some(warning) = index.warning() {
            progress.say(&format!("Warning: {warning}"));
            writer.remark(&format!("the backup {warning}"))?;
        }
    }
    Ok(())
}

/// Saves the users and the settings.
pub(super) fn save_users_and_settings(
    connection: &mut Connection,
    writer: &mut Writer,
    progress: &Progress,
) -> io::Result<()> {
    let mut list = |command: &[&str], what| {
        let answer = ask(connection, command, what, writer, progress)?;
        answer.map_or(Some(Vec::new()), elements).ok_or_else(unexpected)
    };
    let users = list(&["ACL", "LIST"], "users")?;
    let settings = list(&["CONFIG", "GET", EVENTS], "settings")?;
    for line in &users {
        let words: Vec<&[u8]> = line.splitn(3, |byte| *byte == b' ').collect();
        let [b"user", name, rules] = words[..] else { return Err(unexpected()) };
        writer.user(name, rules)?;
    }
    match &settings[..] {
        [_, value] if !value.is_empty() => writer.setting(EVENTS, value),
        _ => Ok(()),
    }
}

/// The answer to a command; `None` if the server lacks the command, or the user may not run it. The
/// backup then says what it lacks.
fn ask(
    connection: &mut Connection,
    command: &[&str],
    what: &str,
    writer: &mut Writer,
    progress: &Progress,
) -> io::Result<Option<Answer>> {
    match connection.call(command)? {
        Answer::Error(text) if text.starts_with("ERR unknown") => Ok(None),
        Answer::Error(text) if text.starts_with("NOPERM") => {
            note_forbidden(what, &text, writer, progress).map(|()| None)
        }
        answer => refused(answer).map(Some),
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
