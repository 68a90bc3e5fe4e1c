//! What a backup holds besides keys and functions.
//!
//! A backup in the form of commands is a file of RESP arrays. Its marks are `ECHO` commands, so any
//! server runs the file as it is:
//!
//! | text of the `ECHO` | meaning |
//! |---|---|
//! | `driftless backup 1` | the header, with the version of the format |
//! | `driftless NAME TEXT` | a [`Note`] |
//! | `driftless end SUM` | the last command, with the CRC-64 of all bytes before it |
//!
//! An RDB file has a header and a checksum of its own. Each note is an auxiliary field with the
//! name `driftless` and the value `NAME TEXT`. There, a search index is a note too, because a Redis
//! without the module would refuse a record of it.

use crate::reply::put_command;

/// The first bytes of a backup in the form of commands.
pub(super) const HEADER: &[u8] = b"*2\r\n$4\r\nECHO\r\n$18\r\ndriftless backup 1\r\n";
/// The first word of each mark.
pub(super) const OWNER: &[u8] = b"driftless";

/// Stands before the first JSON document. Releases before 0.7.0 ignore unknown notes, and would
/// load an RDB file without its documents. But from 0.4.0 on, they refuse a file with a wrong rule
/// of a user, and show that rule.
pub(super) const DOCUMENTS: Note<'static> =
    Note::User(b"JSON-documents", b"this-backup-needs-Driftless-0.7.0-or-later");

/// Stands before the first search index of an RDB file. Only the releases that ignore the indexes
/// show it.
pub(super) const INDEXES: Note<'static> =
    Note::Remark(b"the search indexes of this backup need Driftless 0.7.0 or later");

/// The same for the first alias of an index.
pub(super) const ALIASES: Note<'static> =
    Note::Remark(b"the aliases of indexes in this backup need Driftless 0.8.0 or later");

/// The bytes that begin the records of an RDB file, other than keys.
pub(super) mod opcode {
    /// Redis: names of fields that hashes share.
    pub(in crate::backup) const TEMPLATE: u8 = 0xF2;
    /// Redis: what modules attach to a key. Valkey: slots that were arriving.
    pub(in crate::backup) const KEY_META: u8 = 0xF3;
    pub(in crate::backup) const SLOT_INFO: u8 = 0xF4;
    pub(in crate::backup) const FUNCTION: u8 = 0xF5;
    pub(in crate::backup) const MODULE_AUX: u8 = 0xF7;
    pub(in crate::backup) const IDLE: u8 = 0xF8;
    pub(in crate::backup) const FREQ: u8 = 0xF9;
    pub(in crate::backup) const AUX: u8 = 0xFA;
    pub(in crate::backup) const RESIZE_DB: u8 = 0xFB;
    pub(in crate::backup) const EXPIRE_MS: u8 = 0xFC;
    pub(in crate::backup) const EXPIRE: u8 = 0xFD;
    pub(in crate::backup) const SELECT_DB: u8 = 0xFE;
    pub(in crate::backup) const EOF: u8 = 0xFF;
}

/// Something that no command of Redis could restore without harm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Note<'a> {
    /// The moment of the backup, in milliseconds since the Unix epoch.
    Time(u64),
    /// The number of keys.
    Keys(u64),
    /// The name and the rules of a user.
    User(&'a [u8], &'a [u8]),
    /// The name and the value of a setting.
    Setting(&'a [u8], &'a [u8]),
    /// The name and the value of a setting of the ring.
    Ring(&'a [u8], &'a [u8]),
    /// A sentence for the person who loads the backup.
    Remark(&'a [u8]),
    /// The arguments of FT.CREATE, as a RESP array.
    Index(&'a [u8]),
    /// Those of FT.ALIASADD.
    Alias(&'a [u8]),
}

impl<'a> Note<'a> {
    /// `NAME TEXT`.
    pub(super) fn text(self) -> Vec<u8> {
        match self {
            Self::Time(millis) => format!("time {millis}").into_bytes(),
            Self::Keys(count) => format!("keys {count}").into_bytes(),
            Self::User(name, rules) => [b"user", name, rules].join(&b' '),
            Self::Setting(name, value) => [b"setting", name, value].join(&b' '),
            Self::Ring(name, value) => [b"ring", name, value].join(&b' '),
            Self::Remark(text) => [b"remark", text].join(&b' '),
            Self::Index(arguments) => [b"index", arguments].join(&b' '),
            Self::Alias(arguments) => [b"alias", arguments].join(&b' '),
        }
    }

    /// Reads `NAME TEXT`. `None` for a note that may be ignored, such as one of a later release.
    pub(super) fn parse(text: &'a [u8]) -> Option<Self> {
        let (name, text) = first_word(text)?;
        let number = || str::from_utf8(text).ok()?.parse().ok();
        match name {
            b"time" => number().map(Self::Time),
            b"keys" => number().map(Self::Keys),
            b"user" => first_word(text)
                .map(|(name, rules)| Self::User(name, rules))
                .filter(|user| *user != DOCUMENTS),
            b"setting" => first_word(text).map(|(name, value)| Self::Setting(name, value)),
            b"ring" => first_word(text).map(|(name, value)| Self::Ring(name, value)),
            b"remark" => Some(Self::Remark(text)).filter(|it| ![INDEXES, ALIASES].contains(it)),
            b"index" => Some(Self::Index(text)),
            b"alias" => Some(Self::Alias(text)),
            _ => None,
        }
    }
}

/// Appends a mark as a command.
pub(super) fn put_mark(out: &mut Vec<u8>, text: &[u8]) {
    put_command(out, &[b"ECHO".as_slice(), &[OWNER, text].join(&b' ')]);
}

/// The text of a command that is a mark.
pub(super) fn mark_of<'a>(words: &[&'a [u8]]) -> Option<&'a [u8]> {
    let [b"ECHO", text] = words else { return None };
    text.strip_prefix(OWNER)?.strip_prefix(b" ")
}

/// The text of the end mark behind bytes with this checksum.
pub(super) fn end_text(sum: u64) -> String {
    format!("end {sum:016x}")
}

fn first_word(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let at = text.iter().position(|byte| *byte == b' ')?;
    Some((&text[..at], &text[at + 1..]))
}
