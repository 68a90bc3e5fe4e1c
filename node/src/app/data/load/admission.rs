//! Finds the commands of a file that would fail, or land in the wrong keyspace. A file passes it
//! once before the first write, and again on its way to the server.

use std::io;

use driftless::backup::{Place, Target};
use driftless::indexes::Index;
use driftless_core::ids::KEYSPACES;
use driftless_core::resp::ArgsBuffer;

use super::indexes::Indexes;
use crate::app::connect::resp::Words;
use crate::app::data::indexes::Skips;
use crate::app::data::replay::{self, Postponed};

#[derive(Clone, Debug)]
pub(crate) struct Admission {
    /// The keyspace of `-n`.
    keyspace: u8,
    /// The request limit, if the server is a Driftless node.
    request_bytes: Option<usize>,
    /// The keyspace with which the file begins, which `-n` replaces.
    replaced: Option<u64>,
    has_begun: bool,
    pub(crate) skips: Skips,
    /// The expiry times, if the file is an AOF.
    pub(crate) postponed: Option<Postponed>,
    /// The search indexes, once the file has ended.
    pub(super) indexes: Option<Indexes>,
}

impl Admission {
    pub(crate) fn new(keyspace: u8, request_bytes: Option<usize>) -> Self {
        Self {
            keyspace,
            request_bytes,
            replaced: None,
            has_begun: false,
            skips: Skips::default(),
            postponed: None,
            indexes: None,
        }
    }

    /// Whether the server is a Driftless node, whose rules this program knows.
    pub(super) fn is_for_node(&self) -> bool {
        self.request_bytes.is_some()
    }

    /// The bytes of writes for one transaction.
    pub(super) fn batch_bytes(&self) -> usize {
        replay::batch_bytes(self.request_bytes.unwrap_or(usize::MAX))
    }

    /// The command to send instead of this one, if it needs a change. Without words, none is sent.
    pub(crate) fn admit(&mut self, place: Place, words: &[&[u8]]) -> io::Result<Option<Words>> {
        self.adapt(place, words).map_err(|why| {
            let name = words[0][..words[0].len().min(40)].escape_ascii();
            io::Error::other(format!("{place}: {name}: {why}"))
        })
    }

    fn adapt(&mut self, place: Place, words: &[&[u8]]) -> Result<Option<Words>, String> {
        let is = |name: &str| words[0].eq_ignore_ascii_case(name.as_bytes());
        let selected = replay::selected(words);
        if !self.has_begun && !is("FUNCTION") && !is("SCRIPT") {
            self.has_begun = true;
            self.replaced = selected.filter(|_| self.keyspace > 0);
        }
        if self.replaced.is_some() {
            if selected == self.replaced {
                return Ok(Some(vec![b"SELECT".to_vec(), self.keyspace.to_string().into()]));
            } else if is("FLUSHALL") {
                return Ok(Some(vec![b"FLUSHDB".to_vec()]));
            } else if is("SELECT") || is("SWAPDB") || is("MOVE") || is("COPY") && words.len() > 4 {
                return Err("the file uses several keyspaces, so load it without -n".to_owned());
            }
        }
        if self.postponed.is_some() && replay::is_void(words) {
            return Ok(Some(Words::new()));
        }
        let adapted = self.postponed.as_mut().and_then(|it| it.adapt(words));
        let Some(max) = self.request_bytes else { return Ok(adapted) };
        // In other files, commands do not build on each other, and fail one by one.
        let is_of_redis = self.postponed.is_some() || matches!(place, Place::Byte(_));
        if let Some(number) = selected.filter(|it| is_of_redis && *it >= KEYSPACES.into()) {
            return Err(replay::no_keyspace(number));
        }
        if self.postponed.is_some() {
            let words = adapted.as_ref().map_or_else(|| words.to_vec(), replay::borrowed);
            replay::check(&ArgsBuffer::default().compose(&mut Vec::new(), &words), max)?;
        }
        Ok(adapted)
    }
}

impl Target for Admission {
    fn command(&mut self, place: Place, words: &[&[u8]]) -> io::Result<()> {
        self.admit(place, words).map(drop)
    }

    fn check_indexes(&mut self, indexes: &[Index]) -> io::Result<()> {
        self.skips.check(indexes)
    }

    fn indexes(&mut self, place: Place, indexes: &[Index]) -> io::Result<()> {
        self.indexes = Some(Indexes { all: indexes.to_vec(), place });
        Ok(())
    }

    fn begin_aof(&mut self, _: Option<&str>) -> io::Result<()> {
        self.postponed.get_or_insert_default();
        Ok(())
    }
}
