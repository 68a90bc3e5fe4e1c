//! Prefixes whose keys share a partition, as if they had one hash tag.
//!
//! **Invariant: keys with the same hash tag stay together.** A prefix is compared with the hash tag
//! if there is one, so `{rq:job}:lock` follows `rq:job`.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;

use crate::prefix::is_plain;
use crate::slot::{SLOTS, crc16, tag_of};

/// A list of prefixes. The default is empty.
#[derive(Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(into = "String", try_from = "String"))]
pub struct Colocation {
    /// A bit for each first and each second byte that may match. Most keys need no other test.
    filter: [u32; 2],
    len: u8,
    /// The prefixes in ascending order, separated by commas.
    text: [u8; Self::MAX_BYTES],
}

impl Colocation {
    /// The longest list, with its commas. Each call of a script carries it.
    pub const MAX_BYTES: usize = 128;
    /// No prefix.
    pub const NONE: Self = Self::of_sorted(b"");
    /// The prefixes of common job queues. Stored rings refer to this list, so it never changes.
    pub const QUEUES: Self = Self::of_sorted(b"_kombu.,bull:,dramatiq:,rq:,unacked");
    /// The list of new clusters from release 0.4 on. It also covers `dramatiq`, the only key that
    /// the script of Dramatiq declares. Logs refer to it as `default`, so it never changes either.
    pub const QUEUES_0_4: Self = Self::of_sorted(b"_kombu.,bull:,dramatiq,rq:,unacked");

    /// Reads `none`, or prefixes separated by commas, among which `default` stands for
    /// [`Self::QUEUES`]. `Err` says what is wrong.
    pub fn parse(list: &str) -> Result<Self, String> {
        Self::parse_with(list, &Self::QUEUES)
    }

    /// The same, where `default` stands for another list.
    #[doc(hidden)]
    pub fn parse_with(list: &str, default: &Self) -> Result<Self, String> {
        let mut prefixes: Vec<&[u8]> = Vec::new();
        for word in list.split(',').filter(|_| list != "none") {
            let is_allowed = |byte: u8| byte.is_ascii_graphic() && !b"{}*".contains(&byte);
            if word == "default" {
                prefixes.extend(default.prefixes());
            } else if word.is_empty() || word == "none" || !word.bytes().all(is_allowed) {
                return Err("colocate must be none, or key prefixes separated by commas, such as \
                            default,jobs: (ASCII, without spaces, braces or wildcards)"
                    .into());
            } else {
                prefixes.push(word.as_bytes());
            }
        }
        prefixes.sort_unstable();
        prefixes.dedup();
        let text = prefixes.join(&b',');
        if text.len() > Self::MAX_BYTES {
            let len = text.len();
            let max = Self::MAX_BYTES;
            return Err(format!("colocate: the list has {len} bytes, and the limit is {max}"));
        }
        Ok(Self::of_sorted(&text))
    }

    /// Whether it has no prefix.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The part of a key that decides its partition: the longest listed prefix of its
    /// [hash tag](tag_of), or else that whole tag.
    #[inline]
    pub fn tag_of<'a>(&self, name: &'a [u8]) -> &'a [u8] {
        let tag = tag_of(name);
        match *tag {
            [first, second, ..]
                if self.filter[0] & bit(first) != 0 && self.filter[1] & bit(second) != 0 =>
            {
                self.shorten(tag)
            }
            _ => tag,
        }
    }

    /// The slot that decides the partition of a key.
    #[inline]
    pub fn slot_of(&self, name: &[u8]) -> u16 {
        crc16(self.tag_of(name)) % SLOTS
    }

    /// Whether a key may lie outside the partition of its slot.
    pub fn displaces(&self, name: &[u8]) -> bool {
        !self.is_empty() && self.tag_of(name).len() != tag_of(name).len()
    }

    /// This list with a prefix that brings two keys together, if they have one that a shell takes
    /// without quotes. It ends at their first separator, so that it covers their relatives too.
    #[doc(hidden)]
    pub fn joining(&self, one: &[u8], other: &[u8]) -> Option<Self> {
        let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b":._-/".contains(byte);
        let pairs = tag_of(one).iter().zip(tag_of(other));
        let common = &tag_of(one)[..pairs.take_while(|(a, b)| a == b && is_plain(a)).count()];
        let end = common.iter().skip(1).position(|byte| b":./".contains(byte));
        let prefix = str::from_utf8(end.map_or(common, |end| &common[..end + 2])).ok()?;
        let list = if self.is_empty() { prefix.into() } else { format!("{self},{prefix}") };
        Self::parse(&list).ok().filter(|it| prefix.len() > 1 && it.tag_of(one) == it.tag_of(other))
    }

    /// This list with a prefix in place of its longer forms. `None` if the list covers that prefix
    /// already or has no room for it, or if the prefix is not plain.
    #[doc(hidden)]
    pub fn covering(&self, prefix: &str) -> Option<Self> {
        let listed = || self.prefixes().filter(|it| !it.is_empty());
        if !is_plain(prefix) || listed().any(|it| prefix.as_bytes().starts_with(it)) {
            return None;
        }
        let kept = listed().filter(|it| !it.starts_with(prefix.as_bytes()));
        let words: Vec<&[u8]> = kept.chain([prefix.as_bytes()]).collect();
        Self::parse(str::from_utf8(&words.join(&b',')).ok()?).ok()
    }

    /// The list whose [`Self::text`] this is, unless that is empty.
    #[doc(hidden)]
    pub fn of_text(text: &[u8]) -> Option<Self> {
        if text == Self::QUEUES_0_4.text() {
            return Some(Self::QUEUES_0_4);
        }
        if text == Self::QUEUES.text() {
            return Some(Self::QUEUES);
        }
        let list = Self::parse(str::from_utf8(text).ok()?).ok()?;
        (list.text() == text).then_some(list)
    }

    /// The form in which it is stored.
    #[doc(hidden)]
    pub fn text(&self) -> &[u8] {
        &self.text[..usize::from(self.len)]
    }

    #[inline(never)]
    fn shorten<'a>(&self, tag: &'a [u8]) -> &'a [u8] {
        // Of two matching prefixes, the longer one sorts later.
        let longest = self.prefixes().rfind(|prefix| tag.starts_with(prefix));
        longest.map_or(tag, |prefix| &tag[..prefix.len()])
    }

    fn prefixes(&self) -> impl DoubleEndedIterator<Item = &[u8]> {
        self.text().split(|byte| *byte == b',')
    }

    const fn of_sorted(text: &[u8]) -> Self {
        let mut list = Self { filter: [0; 2], len: text.len() as u8, text: [0; _] };
        let mut at = 0;
        while at < text.len() {
            list.text[at] = text[at];
            if at == 0 || text[at - 1] == b',' {
                let is_single = at + 1 == text.len() || text[at + 1] == b',';
                list.filter[0] |= bit(text[at]);
                list.filter[1] |= if is_single { u32::MAX } else { bit(text[at + 1]) };
            }
            at += 1;
        }
        list
    }
}

#[inline]
const fn bit(byte: u8) -> u32 {
    1 << (byte % 32)
}

impl Default for Colocation {
    fn default() -> Self {
        Self::NONE
    }
}

/// Shows the list as [`Colocation::parse`] reads it.
impl fmt::Display for Colocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(if self.is_empty() { b"none" } else { self.text() }))
    }
}

impl fmt::Debug for Colocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl From<Colocation> for String {
    fn from(list: Colocation) -> Self {
        list.to_string()
    }
}

impl TryFrom<String> for Colocation {
    type Error = String;

    fn try_from(list: String) -> Result<Self, String> {
        Self::parse(&list)
    }
}
