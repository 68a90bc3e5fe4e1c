//! Reads, creates and drops the search indexes of a server. Each function leaves keyspace 0
//! selected, and can be repeated.

use std::io;

use driftless::answer::is_for_now;
use driftless::indexes::Index;

use super::resp::{Answer, Connection};

/// The error for a name that is taken.
pub(super) const DIFFERS: &str = "the server has an index of this name with another definition";

/// The outcome of FT._LIST.
#[derive(Debug)]
pub(super) enum Listing {
    Shown(Vec<Index>),
    /// The server has no search.
    Absent,
    /// The user may not ask. This is the error.
    Forbidden(String),
}

impl Listing {
    /// The indexes that are known to exist.
    pub(super) fn into_known(self) -> Vec<Index> {
        if let Self::Shown(indexes) = self { indexes } else { Vec::new() }
    }

    /// Together with that of another shard, which usually has the same indexes.
    pub(super) fn plus(self, other: Self) -> Self {
        match (self, other) {
            (Self::Shown(mut all), Self::Shown(mut more)) => {
                more.retain(|index| named(&all, &index.name).is_none());
                all.append(&mut more);
                Self::Shown(all)
            }
            (Self::Forbidden(why), _) | (_, Self::Forbidden(why)) => Self::Forbidden(why),
            (Self::Absent, listing) | (listing, Self::Absent) => listing,
        }
    }
}

pub(super) fn named<'i>(indexes: &'i [Index], name: &[u8]) -> Option<&'i Index> {
    indexes.iter().find(|index| index.name == name)
}

pub(super) fn list(connection: &mut Connection) -> io::Result<Listing> {
    let names = match call(connection, &[b"FT._LIST"])? {
        Answer::Array(names) | Answer::Set(names) => names,
        Answer::Error(text) if text.starts_with("NOPERM") => {
            return Ok(if counts_none(connection) {
                Listing::Shown(Vec::new())
            } else {
                Listing::Forbidden(text)
            });
        }
        _ => return Ok(Listing::Absent),
    };
    let mut indexes = Vec::new();
    for name in names {
        match name {
            Answer::Simple(name) => indexes.extend(describe(connection, name.as_bytes())?),
            Answer::Bulk(name) => indexes.extend(describe(connection, &name)?),
            _ => return Err(super::resp::unexpected()),
        }
    }
    Ok(Listing::Shown(indexes))
}

/// `None` if there is no such index.
pub(super) fn describe(connection: &mut Connection, name: &[u8]) -> io::Result<Option<Index>> {
    Ok(match call(connection, &[b"FT.INFO", name])? {
        Answer::Error(text) if is_unknown(&text) => None,
        Answer::Error(text) => Some(Index::left_out(name, &text)),
        info => Some(Index::of_info(name, &info)),
    })
}

/// Succeeds also if the server has the same index. An index that is left out needs nothing.
pub(super) fn create(connection: &mut Connection, index: &Index) -> io::Result<()> {
    offer(connection, index)?.map_or(Ok(()), |_| Err(io::Error::other(DIFFERS)))
}

/// Like [`create`], but another index of that name gives way.
///
/// A full server drops an index, but creates none. So the former index is dropped only after
/// FT.CREATE has failed for no other reason than its name.
pub(super) fn replace(connection: &mut Connection, index: &Index) -> io::Result<()> {
    let Some(former) = offer(connection, index)? else { return Ok(()) };
    // This comes first, because the command may be interrupted between the next two steps.
    let line = former.command_line().unwrap_or_default();
    say!("Note: replaces {}, whose definition is: {line}", former.title());
    remove(connection, &index.name, false)?;
    create(connection, index).map_err(|error| {
        io::Error::new(error.kind(), format!("{error}; the former index is dropped"))
    })
}

/// Returns whether the index was there.
pub(super) fn remove(
    connection: &mut Connection,
    name: &[u8],
    deletes_keys: bool,
) -> io::Result<bool> {
    let command = [b"FT.DROPINDEX", name, b"DD"];
    match call(connection, &command[..2 + usize::from(deletes_keys)])? {
        Answer::Error(text) if is_unknown(&text) => Ok(false),
        Answer::Error(text) => Err(io::Error::other(text)),
        _ => Ok(true),
    }
}

/// Sends FT.CREATE. Returns the index that has the name already, if its definition differs.
fn offer(connection: &mut Connection, index: &Index) -> io::Result<Option<Index>> {
    let Some(command) = index.command() else { return Ok(None) };
    let Answer::Error(text) = call(connection, &command)? else { return Ok(None) };
    if !text.contains("already exists") {
        return Err(io::Error::other(text));
    }
    match describe(connection, &index.name)? {
        Some(Index { definition: Err(why), .. }) => Err(io::Error::other(format!("{text}: {why}"))),
        Some(found) => Ok(Some(found).filter(|found| !found.is_like(index))),
        None => Err(io::Error::other(DIFFERS)),
    }
}

/// Runs a command in keyspace 0. Fails if a later attempt may get another answer.
fn call(connection: &mut Connection, command: &[&[u8]]) -> io::Result<Answer> {
    // A server or a user without SELECT is there already.
    connection.call(&["SELECT", "0"])?;
    match connection.call(command)? {
        Answer::Error(text) if is_for_now(&text) => Err(io::Error::other(text)),
        answer => Ok(answer),
    }
}

/// Whether INFO says that there is no index. Redis shows that to users who may not list them.
fn counts_none(connection: &mut Connection) -> bool {
    let modules = connection.info("modules").unwrap_or_default();
    modules.get("search_number_of_indexes").is_some_and(|count| count == "0")
}

/// Whether an error says that an index does not exist. Its wording differs between releases.
fn is_unknown(error: &str) -> bool {
    let error = error.to_ascii_lowercase();
    ["unknown index name", "no such index", "not found"].iter().any(|text| error.contains(text))
}
