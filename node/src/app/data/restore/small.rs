//! Restores keys that fit into one command each.
//!
//! A node assumes that each unanswered RESTORE may store as much as the largest request. With
//! little free memory, it thus commits a pipeline of them one by one. In a transaction, they share
//! a commit whatever the free memory is.

use std::io;
use std::iter::once;

use super::large::{MAX_BYTES, MAX_WRITES};
use super::plan::OldKey;
use super::tally::{Fate, Outcome};
use super::target::{Target, may_pass};
use crate::app::connect::resp::Words;
use crate::app::connect::resp::{Connection, Reply};
use crate::app::data::progress::Progress;
use crate::app::data::replay::owned;

/// Creates some keys of one keyspace. Returns an outcome for each.
pub(super) fn restore(
    target: &mut Target<'_>,
    keys: &[OldKey],
    replaces: bool,
    progress: &Progress,
) -> io::Result<Vec<Outcome>> {
    let Some(first) = keys.first() else { return Ok(Vec::new()) };
    let mut batch = Batch { keys, replaces, progress, fates: vec![None; keys.len()] };
    target.persist(first.keyspace, |connection| batch.transact(connection))?;

    // One key can fail its whole transaction, as for a missing right. So the rest goes one by one.
    let rest: Vec<_> = batch.open().map(|at| &keys[at]).collect();
    let mut replies = target.run(&rest, |key| command(key, replaces))?.into_iter();
    progress.advance(rest.iter().map(|key| key.bytes()).sum());
    let mut next_outcome = || match replies.next().expect("each command has one answer") {
        Reply::Error(text) if !is_busy(&text) => Outcome::failed(text),
        Reply::Error(_) => Fate::Exists.into(),
        _ => Fate::Restored.into(),
    };
    let fates = batch.fates.into_iter();
    Ok(fates.map(|fate| fate.map_or_else(&mut next_outcome, Outcome::from)).collect())
}

struct Batch<'a> {
    keys: &'a [OldKey],
    replaces: bool,
    progress: &'a Progress,
    /// For each key, once it is restored or is known to exist.
    fates: Vec<Option<Fate>>,
}

impl Batch<'_> {
    /// The places of the keys without a fate.
    fn open(&self) -> impl Iterator<Item = usize> {
        (0..self.keys.len()).filter(|at| self.fates[*at].is_none())
    }

    /// Sends those keys in a pipeline of transactions. Fails if another attempt may help.
    fn transact(&mut self, connection: &mut Connection) -> io::Result<()> {
        let Self { keys, replaces, .. } = *self;
        let transactions = self.transactions();
        let commands = transactions.iter().flat_map(|places| {
            let writes = places.iter().map(move |at| command(&keys[*at], replaces));
            once(owned(&[b"MULTI"])).chain(writes).chain([owned(&[b"EXEC"])])
        });
        let mut unanswered = transactions.iter().peekable();
        let mut replies = Vec::new();
        let mut outcome = Ok(());
        connection.call_each(commands, |reply| {
            replies.push(reply);
            if let Some(places) = unanswered.next_if(|places| replies.len() == places.len() + 2)
                && let Err(error) = self.settle(places, std::mem::take(&mut replies))
            {
                outcome = Err(error);
            }
            Ok(())
        })?;
        outcome
    }

    /// The places of the open keys, split into transactions that every node accepts.
    fn transactions(&self) -> Vec<Vec<usize>> {
        let mut all: Vec<Vec<usize>> = Vec::new();
        let mut bytes = 0;
        for at in self.open() {
            bytes += self.keys[at].bytes();
            match all.last_mut() {
                Some(last) if bytes <= MAX_BYTES && last.len() < MAX_WRITES => last.push(at),
                _ => {
                    all.push(vec![at]);
                    bytes = self.keys[at].bytes();
                }
            }
        }
        all
    }

    /// Takes the replies to MULTI, to the commands for some keys, and to EXEC.
    fn settle(&mut self, places: &[usize], mut replies: Vec<Reply>) -> io::Result<()> {
        let replies = match replies.pop_if(|it| matches!(it, Reply::Array(_))) {
            Some(Reply::Array(results)) => results,
            // If MULTI was refused, the commands have run without a transaction.
            _ => replies.split_off(1),
        };
        for (at, reply) in places.iter().zip(&replies) {
            self.fates[*at] = match reply {
                Reply::Simple(text) if text == "OK" => Some(Fate::Restored),
                Reply::Error(text) if is_busy(text) => Some(Fate::Exists),
                _ => continue,
            };
            self.progress.advance(self.keys[*at].bytes());
        }
        replies.into_iter().try_for_each(|reply| match reply {
            Reply::Error(text) if may_pass(&text) => Err(io::Error::other(text)),
            _ => Ok(()),
        })
    }
}

fn command(OldKey { name, payload, expires_at, .. }: &OldKey, replaces: bool) -> Words {
    let deadline = expires_at.unwrap_or(0).to_string();
    let mut words = owned(&[b"RESTORE", name, deadline.as_bytes(), payload, b"ABSTTL"]);
    words.extend(replaces.then(|| b"REPLACE".to_vec()));
    words
}

fn is_busy(error: &str) -> bool {
    error.starts_with("BUSYKEY")
}
