//! The databases and functions that a server has.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use crate::app::connect::resp::{Connection, Reply, unexpected};

/// Databases that are tried on a server that accepts any number.
const MAX_DATABASES: u64 = 1_024;

/// The number of keys in each database that has some. If INFO lists none, it may just hide them.
pub(super) fn databases(connection: &mut Connection) -> io::Result<BTreeMap<u64, u64>> {
    let parse = |(name, figures): (String, String)| {
        let keys = figures.split(',').find_map(|it| it.strip_prefix("keys="))?;
        name.strip_prefix("db")?.parse().ok().zip(keys.parse().ok())
    };
    let listed: BTreeMap<_, _> =
        connection.info_if_any("keyspace")?.into_iter().filter_map(parse).collect();
    if listed.is_empty() { ask_each_database(connection) } else { Ok(listed) }
}

fn ask_each_database(connection: &mut Connection) -> io::Result<BTreeMap<u64, u64>> {
    let mut found = BTreeMap::new();
    for number in 0..MAX_DATABASES {
        match connection.ask(&["SELECT", &number.to_string()]) {
            Err(error) if number > 0 && error.to_string().starts_with("ERR ") => break,
            selected => selected?,
        };
        let Reply::Integer(keys) = connection.ask(&["DBSIZE"])? else { return Err(unexpected()) };
        found.extend((keys > 0).then_some((number, keys.cast_unsigned())));
    }
    connection.ask(&["SELECT", "0"]).map(|_| found)
}

/// The code of each function library. Redis 6 has none.
pub(super) fn libraries(connection: &mut Connection) -> io::Result<BTreeSet<Vec<u8>>> {
    let code = |library| match library {
        Reply::Array(mut fields) => match fields.pop() {
            Some(Reply::Bulk(code)) => Some(code),
            _ => None,
        },
        _ => None,
    };
    match connection.call(&["FUNCTION", "LIST", "WITHCODE"])? {
        Reply::Array(libraries) => Ok(libraries.into_iter().filter_map(code).collect()),
        Reply::Error(text) if !text.starts_with("ERR unknown") => Err(io::Error::other(text)),
        _ => Ok(BTreeSet::new()),
    }
}
