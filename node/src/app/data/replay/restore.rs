//! Gives keys and fields their true expiry times back. It can be repeated.

use std::io;

use driftless_core::ids::KEYSPACES;

use super::{Postponed, Words, owned, true_time};
use crate::app::connect::resp::scanned;
use crate::app::connect::resp::{Connection, Reply, unexpected};
use crate::app::data::progress::{Progress, Unit};

/// Approximate number of fields of one hash that are asked for at once.
const PAGE: &[u8] = b"200";

impl Postponed {
    pub(crate) fn restore(self, connection: &mut Connection) -> io::Result<()> {
        let progress = Progress::new("setting TTLs", Unit::Keys, "the server");
        for keyspace in 0..KEYSPACES {
            let mut cursor = Some("0".to_owned());
            while let Some(from) = cursor {
                let keys;
                (cursor, keys) = connection.scan(keyspace.into(), &from)?;
                if self.fields {
                    restore_fields(connection, &keys)?;
                }
                if self.keys {
                    restore_keys(connection, &keys)?;
                }
                progress.advance(keys.len() as u64);
            }
        }
        Ok(())
    }
}

fn restore_keys(connection: &mut Connection, keys: &Words) -> io::Result<()> {
    let times = connection.ask_all(keys.iter().map(|key| [b"PEXPIRETIME", &key[..]]))?;
    let command = |(key, at): (&Vec<u8>, _)| Some(owned(&[b"PEXPIREAT", key, &restored(at)?]));
    connection.ask_all(keys.iter().zip(&times).filter_map(command)).map(drop)
}

/// Scans all hashes among the keys side by side, so that small ones cost no round trip each.
fn restore_fields(connection: &mut Connection, keys: &Words) -> io::Result<()> {
    let types = connection.ask_all(keys.iter().map(|key| [b"TYPE", &key[..]]))?;
    let is_hash = |kind: &Reply| matches!(kind, Reply::Simple(name) if name == "hash");
    let hashes = keys.iter().zip(&types).filter(|(_, kind)| is_hash(kind));
    let mut open: Vec<_> = hashes.map(|(key, _)| (&key[..], "0".to_owned())).collect();
    while !open.is_empty() {
        let scans = open
            .iter()
            .map(|(key, at)| [b"HSCAN", *key, at.as_bytes(), b"COUNT", PAGE, b"NOVALUES"]);
        let pages = connection.ask_all(scans)?;
        let mut questions = Vec::new();
        for ((key, cursor), page) in open.iter_mut().zip(pages) {
            let names;
            (*cursor, names) = scanned(page).ok_or_else(unexpected)?;
            let start =
                owned(&[b"HPEXPIRETIME", key, b"FIELDS", names.len().to_string().as_bytes()]);
            questions.extend((!names.is_empty()).then(|| [start, names].concat()));
        }
        open.retain(|(_, cursor)| cursor != "0");
        let mut commands = Vec::new();
        for (question, times) in questions.iter().zip(connection.ask_all(&questions)?) {
            let Reply::Array(times) = times else { return Err(unexpected()) };
            commands.extend(question[4..].iter().zip(&times).filter_map(|(name, at)| {
                Some(owned(&[b"HPEXPIREAT", &question[1], &restored(at)?, b"FIELDS", b"1", name]))
            }));
        }
        connection.ask_all(commands)?;
    }
    Ok(())
}

fn restored(reply: &Reply) -> Option<Vec<u8>> {
    let Reply::Integer(at) = reply else { return None };
    true_time(*at).map(|at| at.to_string().into_bytes())
}
