//! Reading a file of any kind as commands. Its first bytes tell the kind.
//!
//! Memory does not grow with the number of keys: each command goes to a [`Target`] at once.

mod commands;
mod cut;
mod documents;
mod indexes;
mod input;
mod items;
mod rdb;
mod search_record;
mod templates;
mod words;

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Read};

use driftless_core::rdb::Form;
pub use input::Input;
pub use words::split;

use crate::backup::marks::{HEADER, Note};
use crate::backup::{gzip, invalid, resembles};
use crate::indexes::Index;
use crate::reply::Reply;
use crate::reply::value;
use crate::system::clock;
use crate::unicode;

const EMPTY: &str = "the file is empty: 0.1.0 saved a cluster without keys that way, but a later \
                     backup is never empty";

/// Takes the commands of a file. An error ends the reading.
pub trait Target {
    /// Takes the next command, which has at least one word.
    fn command(&mut self, place: Place, words: &[&[u8]]) -> io::Result<()>;

    /// How it wants the value of the next key of an RDB file. It is not asked about modules.
    #[doc(hidden)]
    fn wants(&mut self, _key: &[u8], _form: Form, _expires_at: Option<u64>) -> Wanted {
        Wanted::Commands
    }

    /// Takes the next body for [`Wanted::Bodies`].
    #[doc(hidden)]
    fn body(&mut self, _form: Form, _body: &[u8]) -> io::Result<()> {
        Ok(())
    }

    /// Learns that it has had the last body of a value.
    #[doc(hidden)]
    fn end_value(&mut self) {}

    /// Learns that a typed line is no command. The next line may be one.
    fn wrong_line(&mut self, _place: Place, _problem: &str) -> io::Result<()> {
        Ok(())
    }

    /// Learns that the file is a backup or an RDB file. Unless it is part of an AOF, each value
    /// begins with a DEL, SET or RESTORE of its key, and its commands follow each other.
    #[doc(hidden)]
    fn begin_values(&mut self) {}

    /// Learns that the next commands replay an AOF, or a further file of it with this name.
    fn begin_aof(&mut self, _file: Option<&str>) -> io::Result<()> {
        Ok(())
    }

    /// Takes a setting of the ring, as RING SET does.
    fn ring_setting(&mut self, _name: &[u8], _value: &[u8]) -> io::Result<()> {
        Ok(())
    }

    /// Takes an auxiliary field of an RDB file that means nothing to the reader.
    fn auxiliary_field(&mut self, _name: &[u8], _value: &[u8]) -> io::Result<()> {
        Ok(())
    }

    /// Learns of a key that has no commands. A long name is cut. `kind` is that of [`Skipped`].
    fn skipped_key(&mut self, _name: &[u8], _kind: &str) -> io::Result<()> {
        Ok(())
    }

    /// Sees the search indexes as soon as they are certain, and again at the end of the file.
    #[doc(hidden)]
    fn check_indexes(&mut self, _indexes: &[Index]) -> io::Result<()> {
        Ok(())
    }

    /// Takes the search indexes of a backup or a file of Redis, after all its commands. By default,
    /// they become commands too.
    #[doc(hidden)]
    fn indexes(&mut self, place: Place, indexes: &[Index]) -> io::Result<()> {
        let mut commands = indexes.iter().filter_map(Index::command).peekable();
        if commands.peek().is_some() {
            self.command(place, &[b"SELECT", b"0"])?;
        }
        commands.try_for_each(|words| self.command(place, &words))
    }

    /// Learns that the next command may take long to arrive.
    fn pause(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// How a [`Target`] gets a value of an RDB file.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// As the commands that create it.
    Commands,
    /// As bodies for the decoder, which are not checked yet. A very long string has none.
    Bodies,
    /// Not at all.
    Nothing,
}

/// A place in a file. In a compressed file, it counts the expanded bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// A line, from 1.
    Line(u64),
    /// The offset of a byte, from 0.
    Byte(u64),
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(line) => write!(formatter, "line {line}"),
            Self::Byte(offset) => write!(formatter, "byte {offset}"),
        }
    }
}

/// What a file holds besides its commands.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// The number of keys, if the file tells it. Skipped keys do not count.
    pub keys: Option<u64>,
    /// The moment of a backup, in milliseconds since the Unix epoch.
    pub taken_at_ms: Option<u64>,
    /// Its users.
    pub users: Vec<User>,
    /// The place, the name and the value of each setting.
    pub settings: Vec<(Place, Vec<u8>, Vec<u8>)>,
    /// What has no commands, by its kind, such as `keys of the module type vectorset`.
    pub skipped: BTreeMap<String, Skipped>,
    /// What the person who loads the file should know.
    pub warnings: Vec<String>,
    /// Whether it is an AOF that ends within a command or a transaction. A warning says where.
    pub is_cut: bool,
}

impl Contents {
    /// The number of skipped keys that have not expired.
    pub fn lost_keys(&self) -> u64 {
        let keys = self.skipped.values().filter(|it| it.first.is_some());
        keys.map(|it| it.count - it.expired).sum()
    }
}

/// A user in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// Where it stands.
    pub place: Place,
    /// Its name.
    pub name: Vec<u8>,
    /// Its rules, as ACL SETUSER takes them after `reset`.
    pub rules: Vec<Vec<u8>>,
}

/// The things of one kind that a load leaves out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Skipped {
    /// Their number.
    pub count: u64,
    /// The name of the first one, if they are keys.
    pub first: Option<Vec<u8>>,
    /// How many of them are keys that have expired.
    pub expired: u64,
}

/// Reads one file, and passes its commands to a target. The error names the damaged place. The
/// target may have got commands by then, so [`Input::check`] comes first where that is possible.
pub fn read(file: impl Read, target: &mut dyn Target) -> io::Result<Contents> {
    let mut reading = Reading::new(Some(target));
    reading.file(file)?;
    reading.pass_indexes()?;
    Ok(reading.contents)
}

/// One pass over a file, or over the files of an AOF.
struct Reading<'t> {
    target: Option<&'t mut dyn Target>,
    /// Whether the values of an RDB file are only checked, and become no commands.
    is_check: bool,
    contents: Contents,
    indexes: indexes::Indexes,
    /// Whether the commands are the log of a server.
    is_aof: bool,
    /// Whether no file follows. A crash may have cut the last file of an AOF.
    is_last: bool,
    /// Whether the server of an AOF deletes a key when JSON.DEL has emptied its document.
    deletes_empty_documents: bool,
}

impl<'t> Reading<'t> {
    /// Largest number of entries in each list of [`Contents`].
    const MAX_NOTED: usize = 1 << 16;

    fn new(target: Option<&'t mut dyn Target>) -> Self {
        Self {
            is_check: target.is_none(),
            target,
            contents: Contents::default(),
            indexes: indexes::Indexes::default(),
            is_aof: false,
            is_last: true,
            deletes_empty_documents: false,
        }
    }

    fn file(&mut self, file: impl Read) -> io::Result<()> {
        let (head, file) = peek(file)?;
        if head.starts_with(gzip::MAGIC) {
            self.expanded(gzip::expand(&head, file)?)
        } else {
            self.expanded(Box::new(file))
        }
    }

    fn expanded(&mut self, file: Box<dyn Read + '_>) -> io::Result<()> {
        let (head, mut file) = peek(file)?;
        if head.is_empty() && !self.is_aof {
            self.contents.warnings.push(EMPTY.to_owned());
            return Ok(());
        }
        if rdb::begins(&head) {
            self.begin_values();
            return rdb::read(self, &mut file);
        }
        let (head, mut file) = peek(unicode::reader(file))?;
        if head.len() >= HEADER.len() && resembles(&head, HEADER) && !head.starts_with(HEADER) {
            return Err(invalid(
                "line 1: the header of the backup is damaged, or of a later release",
            ));
        }
        let mut first_word = head.iter().take_while(|byte| !byte.is_ascii_whitespace());
        if first_word.any(u8::is_ascii_control) {
            return Err(invalid(
                "the file is damaged, or of an unknown kind: it is neither text, nor RDB, nor gzip",
            ));
        }
        commands::read(self, &mut file)
    }

    /// Tells the target something, if there is one.
    fn tell(&mut self, what: impl FnOnce(&mut dyn Target) -> io::Result<()>) -> io::Result<()> {
        self.target.as_mut().map_or(Ok(()), |target| what(&mut **target))
    }

    fn begin_values(&mut self) {
        if let Some(target) = &mut self.target {
            target.begin_values();
        }
    }

    fn begin_aof(&mut self, file: Option<&str>) -> io::Result<()> {
        self.is_aof = true;
        self.tell(|target| target.begin_aof(file))
    }

    fn note(&mut self, place: Place, note: Note<'_>) -> io::Result<()> {
        let contents = &mut self.contents;
        match note {
            Note::Time(millis) => contents.taken_at_ms = Some(millis),
            Note::Keys(count) => contents.keys = Some(count),
            Note::User(name, rules) => {
                let rules = rules.split(u8::is_ascii_whitespace).filter(|rule| !rule.is_empty());
                let rules = rules.map(<[u8]>::to_vec).collect();
                contents.users.push(User { place, name: name.to_vec(), rules });
            }
            Note::Setting(name, value) => {
                contents.settings.push((place, name.to_vec(), value.to_vec()));
            }
            Note::Ring(name, value) => self.tell(|target| target.ring_setting(name, value))?,
            Note::Remark(text) => {
                contents.warnings.push(String::from_utf8_lossy(text).into_owned());
            }
            Note::Index(array) => {
                let index = words_in(array).and_then(|words| Index::of_arguments(&words));
                let damaged = || invalid(format!("{place}: the note of an index is damaged"));
                self.indexes.add(place, index.ok_or_else(damaged)?)?;
            }
            Note::Alias(array) => {
                let Some([alias, index]) =
                    &words_in(array).and_then(|it| <[_; 2]>::try_from(it).ok())
                else {
                    return Err(invalid(format!("{place}: the note of an alias is damaged")));
                };
                self.indexes.alias(place, alias, Some(index))?;
            }
        }
        self.bound(place)
    }

    /// Counts a record that is no key.
    fn skip(&mut self, place: Place, kind: String) -> io::Result<()> {
        self.contents.skipped.entry(kind).or_default().count += 1;
        self.bound(place)
    }

    fn skip_key(
        &mut self,
        place: Place,
        kind: String,
        key: &[u8],
        expires_at: Option<u64>,
    ) -> io::Result<()> {
        self.tell(|target| target.skipped_key(key, &kind))?;
        // A later command of an AOF may renew the key.
        let has_expired = !self.is_aof && expires_at.is_some_and(|at| at <= clock::wall().0);
        let skipped = self.contents.skipped.entry(kind).or_default();
        skipped.first.get_or_insert_with(|| key.to_vec());
        skipped.count += 1;
        skipped.expired += u64::from(has_expired);
        self.bound(place)
    }

    fn bound(&self, place: Place) -> io::Result<()> {
        let Contents { users, settings, skipped, warnings, .. } = &self.contents;
        if users.len() + settings.len() + skipped.len() + warnings.len() <= Self::MAX_NOTED {
            return Ok(());
        }
        let max = Self::MAX_NOTED;
        Err(invalid(format!("{place}: more than {max} users, settings and types of modules")))
    }
}

/// The first bytes of a file, enough to tell its kind, and the whole file again. A short command
/// from a pipe does not wait for the next one.
fn peek<R: Read>(mut file: R) -> io::Result<(Vec<u8>, impl Read)> {
    let mut head = Vec::new();
    let mut chunk = [0; 256];
    let may_be_longer = |head: &[u8]| {
        let mut magics = [HEADER, gzip::HEADER].into_iter().chain(rdb::MAGICS);
        magics.any(|magic| head.len() < magic.len() && resembles(head, magic))
    };
    while may_be_longer(&head) {
        match file.read(&mut chunk)? {
            0 => break,
            count => head.extend_from_slice(&chunk[..count]),
        }
    }
    Ok((head.clone(), io::Cursor::new(head).chain(file)))
}

/// The words of a RESP array in a note.
fn words_in(array: &[u8]) -> Option<Vec<Vec<u8>>> {
    value::elements(Reply::parse(array).ok()??.0)
}
