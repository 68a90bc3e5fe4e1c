//! Finds the random commands in which Redis 8 differs on purpose. `AVOIDED` has the reasons.

use driftless_core::command::check;
use driftless_core::command::spec::flag::WRITE;
use driftless_core::resp::ArgsBuffer;

use crate::same_as_redis::commands::Command;
use crate::same_as_redis::encoded::DIGESTS;

impl Command {
    /// Whether a comparison must leave this command out.
    pub(super) fn is_avoided(&self) -> bool {
        let is = |word: &Vec<u8>, name: &str| word.eq_ignore_ascii_case(name.as_bytes());
        let has_wrong_digest = |pair: &[Vec<u8>]| {
            (is(&pair[0], "IFDEQ") || is(&pair[0], "IFDNE")) && pair[1].len() != DIGESTS[0].len()
        };
        match self.spec.name {
            "pfcount" => self.words.len() == 2,
            "xadd" | "xtrim" => {
                ["=", "LIMIT"].iter().all(|name| self.words.iter().any(|word| is(word, name)))
            }
            "set" => {
                self.words.iter().any(|word| is(word, "GET"))
                    && self.words.windows(2).any(has_wrong_digest)
            }
            "hscan" | "sscan" | "zscan" => {
                self.words.get(2).is_some_and(|it| matches!(it[..], [] | [b'-' | b' ', ..]))
            }
            "command|getkeysandflags" => self.words.get(2).is_some_and(|it| is(it, "PFCOUNT")),
            _ => {
                self.spec.name.starts_with('h')
                    && self.spec.docs.since == "7.4.0"
                    && self.has_wrong_fields()
            }
        }
    }

    pub(super) fn may_store_empty_string(&self) -> bool {
        self.spec.name == "restore" || self.words.iter().any(Vec::is_empty)
    }

    pub(super) fn sorts_numbers(&self) -> bool {
        self.spec.name.starts_with("sort")
            && !self.words.last().is_some_and(|word| word.eq_ignore_ascii_case(b"ALPHA"))
    }

    /// Whether the arguments of HEXPIRE, HTTL or a relative are malformed.
    fn has_wrong_fields(&self) -> bool {
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let words: Vec<&[u8]> = self.words.iter().map(Vec::as_slice).collect();
        if !self.spec.accepts(words.len()) {
            false
        } else if self.spec.has(WRITE) {
            // Like Valkey, a node takes XX beside GT or LT.
            let has = |flag: &[u8]| words.iter().any(|word| word.eq_ignore_ascii_case(flag));
            check(self.spec, &buffer.compose(&mut bytes, &words)).is_err()
                || has(b"XX") && (has(b"GT") || has(b"LT"))
        } else {
            let count = (words.len() - 4).to_string();
            !words[2].eq_ignore_ascii_case(b"FIELDS") || words[3] != count.as_bytes()
        }
    }
}
