//! Collects the search indexes that exist at the end of a file.

use std::collections::BTreeSet;
use std::io;

use super::{Place, Reading};
use crate::backup::invalid;
use crate::indexes::{Change, ELSEWHERE, Index, position_behind};

/// No server has more. It bounds the work that a file can cause.
pub(super) const MAX_INDEXES: usize = 4_096;

#[derive(Debug, Default)]
pub(super) struct Indexes {
    all: Vec<Index>,
    /// The place of the last one.
    place: Option<Place>,
    /// Whether an AOF has selected a database without indexes.
    is_elsewhere: bool,
}

impl Indexes {
    pub(super) fn add(&mut self, place: Place, index: Index) -> io::Result<()> {
        self.all.retain(|other| other.name != index.name);
        if self.all.len() == MAX_INDEXES {
            return Err(invalid(format!("{place}: more than {MAX_INDEXES} search indexes")));
        }
        self.all.push(index);
        self.place = Some(place);
        Ok(())
    }

    /// Gives an alias to the index with a name, or to none.
    pub(super) fn alias(
        &mut self,
        place: Place,
        alias: &[u8],
        name: Option<&[u8]>,
    ) -> io::Result<()> {
        for aliases in self.all.iter_mut().flat_map(|index| &mut index.aliases) {
            aliases.remove(alias);
        }
        let count: usize = self.all.iter().flat_map(|it| &it.aliases).map(BTreeSet::len).sum();
        if count >= MAX_INDEXES {
            return Err(invalid(format!("{place}: more than {MAX_INDEXES} aliases of indexes")));
        }
        if let Some(index) = self.all.iter_mut().find(|index| Some(&index.name[..]) == name) {
            index.aliases.get_or_insert_default().insert(alias.to_vec());
        }
        Ok(())
    }

    /// As in Redis, a flush of database 0 drops the indexes.
    fn watch(&mut self, words: &[&[u8]]) {
        let is = |name: &str| words[0].eq_ignore_ascii_case(name.as_bytes());
        if is("SELECT") {
            self.is_elsewhere = words[1..] != [b"0"];
        } else if is("FLUSHALL") || is("FLUSHDB") && !self.is_elsewhere {
            self.all.clear();
        }
    }
}

impl Reading<'_> {
    /// Takes the indexes in the record of a search module.
    pub(super) fn add_record(&mut self, place: Place, indexes: Vec<Index>) -> io::Result<()> {
        // A later command of an AOF may drop them.
        if !self.is_aof {
            self.tell(|target| target.check_indexes(&indexes))?;
        }
        indexes.into_iter().try_for_each(|index| self.indexes.add(place, index))
    }

    /// Passes a command of an AOF on, unless it concerns only indexes.
    pub(super) fn replay(&mut self, place: Place, words: &[&[u8]]) -> io::Result<()> {
        let indexes = &mut self.indexes;
        match Change::of(words) {
            None => {
                indexes.watch(words);
                return self.replay_write(place, words);
            }
            Some(Change::Create(index)) if indexes.is_elsewhere => {
                indexes.add(place, Index::left_out(&index.name, ELSEWHERE))?;
            }
            Some(Change::Create(index)) => indexes.add(place, index)?,
            Some(Change::Spoil(index)) => match position_behind(&indexes.all, &index.name) {
                Some(at) => indexes.all[at].definition = index.definition,
                None => indexes.add(place, index)?,
            },
            Some(Change::Alias { alias, index }) => {
                indexes.alias(place, &alias, index.as_deref())?;
            }
            Some(Change::Extend { name, fields }) => {
                if let Some(at) = position_behind(&indexes.all, &name) {
                    indexes.all[at] = indexes.all[at].with_fields(&fields);
                }
            }
            Some(Change::Drop { deletes_keys: true, .. }) => {
                let problem = "the AOF drops an index with its keys, and does not name those";
                return Err(invalid(format!(
                    "{place}: {problem}: run BGREWRITEAOF in Redis first"
                )));
            }
            Some(Change::Drop { name, .. }) => {
                position_behind(&indexes.all, &name).map(|at| indexes.all.remove(at));
            }
            Some(Change::LeftOut(warning)) => self.contents.warnings.push(warning),
        }
        self.bound(place)
    }

    /// The file has ended, and is sound.
    pub(super) fn pass_indexes(&mut self) -> io::Result<()> {
        let Indexes { all, place, .. } = std::mem::take(&mut self.indexes);
        let Some(place) = place.filter(|_| !all.is_empty()) else { return Ok(()) };
        self.contents.warnings.extend(all.iter().filter_map(Index::warning));
        self.tell(|target| target.check_indexes(&all))?;
        self.tell(|target| target.indexes(place, &all))
    }
}
