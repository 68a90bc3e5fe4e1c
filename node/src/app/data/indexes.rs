//! Reads, creates and drops the search indexes and aliases of a server. Each function leaves
//! keyspace 0 selected, and can be repeated.

use std::io;

use driftless::indexes::{ELSEWHERE, HAS_SYNONYMS, IS_PHONETIC, Index, UNNAMED, shown};
use driftless::reply::is_for_now;
use driftless_core::ids::KEYSPACES;

use crate::app::connect::resp::{Connection, Reply, unexpected};

/// The error for a name that is taken.
pub(crate) const DIFFERS: &str = "the server has an index of this name with another definition";

/// The indexes that the operator does without.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct Skips {
    /// Go on without this search index if it cannot be copied in full; '*' stands for any
    #[arg(long = "skip-index", value_name = "NAME,..", value_delimiter = ',')]
    pub(crate) names: Vec<String>,
}

impl Skips {
    /// Whether it has a name, which is written as messages show it.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.names.iter().any(|own| own == UNNAMED || own == name)
    }

    /// Fails if any other index is left out. The error names all of those.
    pub(crate) fn check(&self, indexes: &[Index]) -> io::Result<()> {
        let mut causes = Vec::new();
        let mut names = Vec::new();
        for index in indexes.iter().filter(|index| !self.has(&shown(&index.name))) {
            if let Err(why) = &index.definition {
                causes.push(format!("{}: {why}", index.title()));
                names.push(shown(&index.name));
            }
        }
        if names.is_empty() {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "cannot copy {}. To go on without, add --skip-index '{}'",
            causes.join("; nor "),
            names.join(",")
        )))
    }
}

/// The outcome of FT._LIST.
#[derive(Debug)]
pub(crate) enum Listing {
    Shown(Vec<Index>),
    /// The server has no search.
    Absent,
    /// The user may not ask. This is the error.
    Forbidden(String),
}

impl Listing {
    /// The indexes that are known to exist.
    pub(crate) fn into_known(self) -> Vec<Index> {
        if let Self::Shown(indexes) = self { indexes } else { Vec::new() }
    }

    /// Together with that of another shard, which usually has the same indexes.
    pub(crate) fn plus(self, other: Self) -> Self {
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

pub(crate) fn named<'i>(indexes: &'i [Index], name: &[u8]) -> Option<&'i Index> {
    indexes.iter().find(|index| index.name == name)
}

pub(crate) fn list(connection: &mut Connection) -> io::Result<Listing> {
    let names = match call(connection, &[b"FT._LIST"])? {
        names @ (Reply::Array(_) | Reply::Set(_)) => names_in(names).ok_or_else(unexpected)?,
        Reply::Error(text) if text.starts_with("NOPERM") => {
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
        indexes.extend(describe(connection, &name)?);
    }
    Ok(Listing::Shown(indexes))
}

/// The same for a server that is copied. What it forbids or keeps elsewhere is left out by name.
pub(crate) fn list_of_source(connection: &mut Connection) -> io::Result<Listing> {
    let mut indexes = match list(connection)? {
        Listing::Shown(indexes) => indexes,
        Listing::Absent => return Ok(Listing::Absent),
        Listing::Forbidden(why) => return Ok(Listing::Shown(vec![Index::unnamed(&why)])),
    };
    // Valkey has indexes in each database. Redis lists the same ones in all.
    for keyspace in 1..KEYSPACES {
        if matches!(connection.call(&["SELECT", &keyspace.to_string()])?, Reply::Error(_)) {
            break;
        }
        let names = names_in(connection.call(&["FT._LIST"])?).unwrap_or_default();
        let is_new = |name: &&Vec<u8>| named(&indexes, name).is_none();
        let new = names.iter().filter(is_new).map(|name| Index::left_out(name, ELSEWHERE));
        let mut new: Vec<_> = new.collect();
        for index in &mut new {
            // It may have been created in database 0 meanwhile.
            *index = describe(connection, &index.name)?.unwrap_or_else(|| index.clone());
        }
        indexes.append(&mut new);
    }
    connection.call(&["SELECT", "0"])?;
    Ok(Listing::Shown(indexes))
}

/// `None` if there is no such index.
pub(crate) fn describe(connection: &mut Connection, name: &[u8]) -> io::Result<Option<Index>> {
    let info = match call(connection, &[b"FT.INFO", name])? {
        Reply::Error(text) if is_unknown(&text) => return Ok(None),
        Reply::Error(text) => return Ok(Some(Index::left_out(name, &text))),
        info => info,
    };
    if let Some(own) = Index::of_own_info(&info) {
        return Ok(Some(own));
    }
    // FT.INFO shows none of these. A server that lacks one of the commands replies with an error.
    let questions: [(&[&[u8]], &str); 2] =
        [(&[b"FT.SYNDUMP", name], HAS_SYNONYMS), (&[b"FT.EXPLAIN", name, b"john"], IS_PHONETIC)];
    for (command, why) in questions {
        let why = match call(connection, command)? {
            // The plan of a query marks the sound of a word with this sign.
            Reply::Bulk(plan) if plan.contains(&b'<') => why.to_owned(),
            Reply::Error(text) if text.starts_with("NOPERM") => text,
            Reply::Array(items) | Reply::Set(items) if !items.is_empty() => why.to_owned(),
            Reply::Map(pairs) if !pairs.is_empty() => why.to_owned(),
            _ => continue,
        };
        return Ok(Some(Index::left_out(name, &why)));
    }
    let index = Index::of_info(name, &info);
    Ok(Some(match call(connection, &[b"FT.ALIASLIST", name])? {
        Reply::Error(text) if text.starts_with("NOPERM") => Index::left_out(name, &text),
        reply if let Some(aliases) = names_in(reply.clone()) => index.with_aliases(&aliases),
        _ => index,
    }))
}

/// The number of keys that an index has refused.
pub(crate) fn failures(connection: &mut Connection, name: &[u8]) -> io::Result<u64> {
    Ok(Index::failures_in(&call(connection, &[b"FT.INFO", name])?).unwrap_or(0))
}

/// Succeeds also if the server has the same index. An index that is left out needs nothing. An
/// alias that the server has for another index stays there.
pub(crate) fn create(connection: &mut Connection, index: &Index) -> io::Result<()> {
    if offer(connection, index)?.is_some() {
        return Err(io::Error::other(DIFFERS));
    }
    for alias in index.known_aliases().filter(|_| index.definition.is_ok()) {
        if let Some(other) = offer_alias(connection, alias, &index.name)? {
            let [alias, other] = [alias, &other].map(shown);
            eprintln!("Warning: the alias \"{alias}\" stays with the index \"{other}\"");
        }
    }
    Ok(())
}

/// Like [`create`], but another index of that name gives way, and so do the owners of its aliases.
pub(crate) fn replace(connection: &mut Connection, index: &Index) -> io::Result<()> {
    if let Some(former) = offer(connection, index)? {
        redefine(connection, &former, index)?;
    }
    let mut aliases = index.known_aliases().filter(|_| index.definition.is_ok());
    aliases.try_for_each(|alias| move_alias(connection, alias, &index.name))
}

/// Gives an alias to the index with a name.
pub(crate) fn move_alias(connection: &mut Connection, alias: &[u8], name: &[u8]) -> io::Result<()> {
    // FT.ALIASUPDATE alone would refuse a new alias with the name of an index.
    if offer_alias(connection, alias, name)?.is_none() {
        return Ok(());
    }
    match call(connection, &[b"FT.ALIASUPDATE", alias, name])? {
        Reply::Error(text) => Err(alias_error(alias, &text)),
        _ => Ok(()),
    }
}

/// Succeeds also if the server lacks it.
pub(crate) fn remove_alias(connection: &mut Connection, alias: &[u8]) -> io::Result<()> {
    match call(connection, &[b"FT.ALIASDEL", alias])? {
        Reply::Error(text) if !text.contains("does not exist") => Err(alias_error(alias, &text)),
        _ => Ok(()),
    }
}

/// Returns whether the index was there. It never reaches an index through an alias.
pub(crate) fn remove(
    connection: &mut Connection,
    name: &[u8],
    deletes_keys: bool,
) -> io::Result<bool> {
    let names = names_in(call(connection, &[b"FT._LIST"])?);
    if names.is_some_and(|names| !names.iter().any(|other| other == name)) {
        return Ok(false);
    }
    let command = [b"FT.DROPINDEX", name, b"DD"];
    match call(connection, &command[..2 + usize::from(deletes_keys)])? {
        Reply::Error(text) if is_unknown(&text) => Ok(false),
        Reply::Error(text) => Err(io::Error::other(text)),
        _ => Ok(true),
    }
}

/// Gives an index another definition. It keeps its aliases.
///
/// A full server drops an index, but creates none. So the former index is dropped only after
/// FT.CREATE has failed for no other reason than its name.
fn redefine(connection: &mut Connection, former: &Index, index: &Index) -> io::Result<()> {
    if let Some(alter) = index.alteration_of(former)
        && !matches!(call(connection, &alter)?, Reply::Error(_))
    {
        return Ok(());
    }
    // This comes first, because the command may be interrupted between the next two steps.
    let line = former.command_line().unwrap_or_default();
    say!("Note: replaces {}, whose definition is: {line}", former.title());
    remove(connection, &index.name, false)?;
    let renewed = Index { aliases: former.aliases.clone(), ..index.clone() };
    create(connection, &renewed).map_err(|error| {
        io::Error::new(error.kind(), format!("{error}; the former index is dropped"))
    })
}

/// Sends FT.ALIASADD. Returns the name of another index that has the alias already.
fn offer_alias(
    connection: &mut Connection,
    alias: &[u8],
    name: &[u8],
) -> io::Result<Option<Vec<u8>>> {
    let Reply::Error(text) = call(connection, &[b"FT.ALIASADD", alias, name])? else {
        return Ok(None);
    };
    if !text.contains("already exists") {
        return Err(alias_error(alias, &text));
    }
    // An index with the name of the alias would hide it from the second question.
    if describe(connection, name)?.is_some_and(|index| index.has_alias(alias)) {
        return Ok(None);
    }
    let owner = Index::name_in(&call(connection, &[b"FT.INFO", alias])?);
    Ok(Some(owner.ok_or_else(|| alias_error(alias, &text))?).filter(|owner| owner != name))
}

fn alias_error(alias: &[u8], text: &str) -> io::Error {
    io::Error::other(format!("the alias \"{}\": {text}", shown(alias)))
}

/// Sends FT.CREATE. Returns the index that has the name already, if its definition differs.
fn offer(connection: &mut Connection, index: &Index) -> io::Result<Option<Index>> {
    let Some(command) = index.command() else { return Ok(None) };
    let Reply::Error(text) = call(connection, &command)? else { return Ok(None) };
    if !text.contains("already exists") {
        return Err(io::Error::other(text));
    }
    match describe(connection, &index.name)? {
        Some(Index { definition: Err(why), .. }) => Err(io::Error::other(format!("{text}: {why}"))),
        Some(found) => Ok(Some(found).filter(|found| !found.is_like(index))),
        None => Err(io::Error::other(DIFFERS)),
    }
}

fn names_in(listing: Reply) -> Option<Vec<Vec<u8>>> {
    let (Reply::Array(names) | Reply::Set(names)) = listing else { return None };
    let bytes = |name| match name {
        Reply::Simple(name) => Some(name.into_bytes()),
        Reply::Bulk(name) => Some(name),
        _ => None,
    };
    names.into_iter().map(bytes).collect()
}

/// Runs a command in keyspace 0. Fails if a later attempt may get another reply.
fn call(connection: &mut Connection, command: &[&[u8]]) -> io::Result<Reply> {
    // A server or a user without SELECT is there already.
    connection.call(&["SELECT", "0"])?;
    match connection.call(command)? {
        Reply::Error(text) if is_for_now(&text) => Err(io::Error::other(text)),
        reply => Ok(reply),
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
