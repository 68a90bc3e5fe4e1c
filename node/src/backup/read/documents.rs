//! Gives the writes of documents in an AOF the effect that they had in Redis, or refuses them.

use std::io;

use super::{Place, Reading};
use crate::backup::invalid;
use crate::documents::{Effect, split};
use crate::indexes::shown;

/// Deletes a key whose document is an empty object or array.
const DELETE_IF_EMPTY: &[u8] = b"local text = redis.call('JSON.GET', KEYS[1]) \
    if text == '{}' or text == '[]' then redis.call('DEL', KEYS[1]) end";

/// Whether this release of Redis deletes a key when JSON.DEL has emptied its document.
pub(super) fn deletes_empty_documents(version: &[u8]) -> bool {
    let mut numbers = str::from_utf8(version).unwrap_or_default().split('.');
    let mut next = || numbers.next().and_then(|number| number.parse::<u32>().ok()).unwrap_or(0);
    (next(), next()) >= (8, 2)
}

impl Reading<'_> {
    /// Passes on a command of an AOF that concerns no index.
    pub(super) fn replay_write(&mut self, place: Place, words: &[&[u8]]) -> io::Result<()> {
        if let Some(sets) = split(words) {
            return sets.iter().try_for_each(|set| self.replay_write(place, set));
        }
        let effect = Effect::of(words);
        if let Some(Effect::Unknown(why)) = effect {
            let name = shown(words[0]).to_uppercase();
            let key = shown(words[1]);
            return Err(invalid(format!(
                "{place}: {name} \"{key}\" may have another effect here, because {why}: run \
                 BGREWRITEAOF in Redis first"
            )));
        }
        self.tell(|target| target.command(place, words))?;
        if effect == Some(Effect::MayEmpty) && self.deletes_empty_documents {
            self.tell(|target| target.command(place, &[b"EVAL", DELETE_IF_EMPTY, b"1", words[1]]))?;
        }
        Ok(())
    }
}
