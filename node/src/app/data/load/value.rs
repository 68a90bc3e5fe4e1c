//! The commands of a backup or an RDB file that build one value.

use std::io::{self, BufReader, Read};

use driftless::backup::{Place, Spool};

use crate::app::connect::resp::Words;
use crate::app::data::replay::{borrowed, number, owned};
use crate::app::data::values::bytes_of;
use crate::app::data::values::large::{Emit, MAX_WRITES};
use crate::app::data::values::small::Small;

/// The most that one transaction takes of a value. A value that exceeds it is large.
#[derive(Clone, Copy, Debug)]
pub(super) struct Capacity {
    pub(super) bytes: usize,
    pub(super) words: usize,
}

impl Capacity {
    /// What the replica of an eventual keyspace runs in one turn, so that others get it whole.
    pub(super) const EVENTUAL: Self = Self { bytes: 512 << 10, words: 1_000 };
}

/// A value with the commands that a file has had for it so far. A command without a key, such as
/// FUNCTION LOAD, is a value of its own.
#[derive(Debug)]
pub(super) struct Value {
    /// That of its first command.
    pub(super) place: Place,
    pub(super) name: Vec<u8>,
    pub(super) has_key: bool,
    /// Its deadline, if a command of its own sets that.
    pub(super) expires_at: Option<u64>,
    /// The number, the words and the bytes of its other commands.
    count: usize,
    words: usize,
    pub(super) bytes: usize,
    /// Those commands, while they fit into one transaction.
    commands: Vec<Words>,
    /// All of them once they do not, so that a write can begin again.
    spool: Option<Spool>,
}

impl Value {
    /// The value that a command begins. The command is not added yet.
    pub(super) fn begun_by(place: Place, words: &[&[u8]]) -> Self {
        Self {
            place,
            name: words.get(key_at(words)).copied().unwrap_or_default().to_vec(),
            has_key: has_key(words),
            expires_at: None,
            count: 0,
            words: 0,
            bytes: 0,
            commands: Vec::new(),
            spool: None,
        }
    }

    /// Whether a command belongs to this one.
    pub(super) fn goes_on_with(&self, words: &[&[u8]]) -> bool {
        let replaces = matches!(words[0], b"DEL" | b"SET" | b"RESTORE");
        !replaces
            && has_key(words)
            && words.get(key_at(words)).is_some_and(|name| *name == self.name)
    }

    /// Adds a command.
    pub(super) fn add(&mut self, words: &[&[u8]], room: Capacity) -> io::Result<()> {
        if let [b"PEXPIREAT", _, at] = words
            && let Some(at) = number(at)
        {
            self.expires_at = Some(at);
            return Ok(());
        }
        self.count += 1;
        self.bytes += bytes_of(words);
        self.words += words.len();
        let fits = self.bytes <= room.bytes && self.words <= room.words && self.count <= MAX_WRITES;
        if fits || self.count == 1 {
            self.commands.push(owned(words));
            return Ok(());
        }
        let spool = self.spool.get_or_insert_default();
        for earlier in std::mem::take(&mut self.commands) {
            put_words(spool, &borrowed(&earlier))?;
        }
        put_words(spool, words)
    }

    /// The number of all its commands.
    pub(super) fn commands(&self) -> u64 {
        self.count as u64 + u64::from(self.expires_at.is_some())
    }

    pub(super) fn is_large(&self) -> bool {
        self.spool.is_some()
    }

    /// Takes the commands out of a value that is not large.
    pub(super) fn take_small(&mut self) -> Small {
        assert!(!self.is_large(), "the commands are in memory");
        let expire = |at: u64| owned(&[b"PEXPIREAT", &self.name, at.to_string().as_bytes()]);
        let mut commands = std::mem::take(&mut self.commands);
        commands.extend(self.expires_at.map(expire));
        Small { name: self.name.clone(), commands }
    }

    /// Passes on the commands of a large value, with another name for its key.
    pub(super) fn replay(&self, name: &[u8], emit: &mut Emit<'_>) -> io::Result<()> {
        let mut spooled = BufReader::new(self.spool.as_ref().expect("the value is large").all());
        for _ in 0..self.count {
            let words = take_words(&mut spooled)?;
            let mut words = borrowed(&words);
            let at = key_at(&words);
            words[at] = name;
            emit(&words)?;
        }
        Ok(())
    }
}

fn has_key(words: &[&[u8]]) -> bool {
    !matches!(words[0], b"SELECT" | b"FUNCTION" | b"SCRIPT")
}

fn key_at(words: &[&[u8]]) -> usize {
    if words[0] == b"XGROUP" { 2 } else { 1 }
}

/// Writes the number of words, and then each one behind its length.
fn put_words(spool: &mut Spool, words: &[&[u8]]) -> io::Result<()> {
    spool.push(&words.len().to_ne_bytes())?;
    words.iter().try_for_each(|word| {
        spool.push(&word.len().to_ne_bytes())?;
        spool.push(word)
    })
}

fn take_words(from: &mut impl Read) -> io::Result<Words> {
    (0..take_length(from)?)
        .map(|_| {
            let mut word = vec![0; take_length(from)?];
            from.read_exact(&mut word).map(|()| word)
        })
        .collect()
}

fn take_length(from: &mut impl Read) -> io::Result<usize> {
    let mut bytes = [0; size_of::<usize>()];
    from.read_exact(&mut bytes).map(|()| usize::from_ne_bytes(bytes))
}
