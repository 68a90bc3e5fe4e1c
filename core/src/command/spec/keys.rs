//! Where the keys of a command are among its arguments.

use crate::command::spec::{Spec, access};
use crate::command::types::numbers::parse_integer;
use crate::resp::Args;

/// Some keys of a command, and how it uses them.
#[derive(Clone, Copy, Debug)]
pub struct KeySpec {
    /// Where they are.
    pub places: Places,
    /// Bits of [`access`].
    pub access: u32,
    /// The bits for given arguments, if they depend on these.
    pub varies: Option<fn(&Args<'_>) -> u32>,
    /// A remark for people.
    pub notes: &'static str,
}

/// The places of some keys among the arguments.
#[derive(Clone, Copy, Debug)]
pub enum Places {
    /// The same in each command.
    Range {
        /// Position of the first.
        first: u8,
        /// Position of the last, relative to the first. Below zero it counts from the end.
        last: i8,
        /// The distance from one key to the next.
        step: u8,
    },
    /// Behind their count, which is at this position. The command reads the count as
    /// `parse_integer` does, and refuses a wrong one.
    Counted(u8),
    /// The same, each with a value behind it.
    CountedPairs(u8),
    /// Behind the first such word at or after a position: one key.
    Behind(&'static str, u8),
    /// Behind such a word as well: the first half of the rest.
    HalfBehind(&'static str, u8),
    /// One key, which the command itself finds: the place of a word depends on other arguments.
    Found(fn(&Args<'_>) -> Option<usize>),
}

impl KeySpec {
    /// Keys at these places.
    pub const fn new(places: Places, access: u32) -> Self {
        Self { places, access, varies: None, notes: "" }
    }

    /// One key.
    pub const fn one(at: u8, access: u32) -> Self {
        Self::several(at, 1, access)
    }

    /// `count` keys in a row.
    pub(crate) const fn several(first: u8, count: i8, access: u32) -> Self {
        Self::new(Places::Range { first, last: count - 1, step: 1 }, access)
    }

    /// All arguments from `first` on, every `step`th.
    pub const fn rest(first: u8, step: u8, access: u32) -> Self {
        Self::new(Places::Range { first, last: -1, step }, access)
    }

    pub(in crate::command) const fn notes(self, notes: &'static str) -> Self {
        Self { notes, ..self }
    }

    /// The use depends on the arguments.
    pub(in crate::command) const fn varies(self, varies: fn(&Args<'_>) -> u32) -> Self {
        Self { varies: Some(varies), access: self.access | access::VARIABLE, ..self }
    }

    /// How a command with these arguments uses the keys: bits of [`access`].
    pub(in crate::command) fn access_by(&self, args: &Args<'_>) -> u32 {
        self.varies.map_or(self.access, |varies| varies(args))
    }

    /// The distance from one key to the next.
    pub fn step(&self) -> usize {
        match self.places {
            Places::Range { step, .. } => step.into(),
            Places::CountedPairs(_) => 2,
            _ => 1,
        }
    }

    /// The positions of the keys: the first, the end and the step. `None` if a word is missing, a
    /// count is wrong, or these are no keys.
    #[inline]
    fn positions(&self, args: &Args<'_>) -> Option<(usize, usize, usize)> {
        if self.access & access::NOT_KEY != 0 {
            return None;
        }
        let Places::Range { first, last, step } = self.places else { return self.search(args) };
        let first = usize::from(first);
        let end = if last < 0 { args.len() } else { first }.wrapping_add_signed(last.into()) + 1;
        Some((first, end, step.into()))
    }

    /// The positions of keys that are not in the same place in each command.
    #[inline(never)]
    fn search(&self, args: &Args<'_>) -> Option<(usize, usize, usize)> {
        let behind = |word: &str, from| {
            let from = usize::from(from);
            let mut words = args.iter().skip(from);
            let at = words.position(|arg| arg.eq_ignore_ascii_case(word.as_bytes()))?;
            Some(from + at + 1)
        };
        let (first, count) = match self.places {
            Places::Range { .. } => unreachable!("no search is needed"),
            Places::Counted(at) | Places::CountedPairs(at) => {
                let at = usize::from(at);
                (at + 1, usize::try_from(parse_integer(args.get(at)?)?).ok()?)
            }
            Places::Behind(word, from) => (behind(word, from)?, 1),
            Places::HalfBehind(word, _) => {
                let is_at = |at, word: &str| {
                    args.get(at).map(|it| it.eq_ignore_ascii_case(word.as_bytes()))
                };
                let mut first = 2;
                while !is_at(first - 1, word)? {
                    // A group and its consumer may have any names.
                    first += if is_at(first - 1, "GROUP")? { 3 } else { 1 };
                }
                (first, (args.len() - first) / 2)
            }
            Places::Found(find) => (find(args)?, 1),
        };
        let rest = args.len().checked_sub(first)?;
        let step = self.step();
        (1..=rest / step).contains(&count).then(|| (first, first + count * step, step))
    }
}

impl Spec {
    /// The keys among the arguments, in order. A wrong count names none: the command refuses it.
    /// Channels are no keys.
    #[inline]
    pub fn keys_in<'a>(&self, args: &'a Args<'a>) -> KeysIn<'a> {
        let none = KeysIn { specs: self.keys, next: 0, end: 0, step: 1, args };
        match self.keys {
            [] => none,
            [first, ..] => match first.positions(args) {
                Some((next, end, step)) => KeysIn { next, end, step, ..none },
                None => none,
            },
        }
    }

    /// Whether a count of keys is wrong.
    pub(in crate::command) fn miscounts(&self, args: &Args<'_>) -> bool {
        let mut counted = self
            .keys
            .iter()
            .filter(|keys| matches!(keys.places, Places::Counted(_) | Places::CountedPairs(_)));
        counted.any(|keys| keys.positions(args).is_none())
    }

    /// The keys as old clients see them: the first, the last and the step; zeros without keys. A
    /// negative last one counts from the end. Also returns whether this leaves out keys.
    pub(in crate::command) fn key_range(&self) -> ([i64; 3], bool) {
        let mut all = [0; 3];
        let mut movable = false;
        for keys in self.keys {
            let Places::Range { first, last, step } = keys.places else {
                movable = true;
                continue;
            };
            let first = i64::from(first);
            let last = i64::from(last);
            let step = i64::from(step);
            let last = if last < 0 { last } else { first + last };
            if self.keys.len() == 1 || all[0] == 0 && step == 1 {
                all = [first, last, step];
            } else if step == 1 && first == all[1] + 1 {
                all[1] = last;
            } else {
                movable = true;
            }
        }
        (all, movable)
    }
}

/// The keys among the arguments of a command: the position of each, and its spec.
#[derive(Clone, Debug)]
pub struct KeysIn<'a> {
    /// The spec of the next keys, and those behind it.
    specs: &'static [KeySpec],
    next: usize,
    end: usize,
    step: usize,
    args: &'a Args<'a>,
}

impl KeysIn<'_> {
    /// The keys of the next spec that has some, and those behind them. Takes and returns a copy, so
    /// that the usual case stays in registers.
    #[inline(never)]
    fn behind(mut self) -> Self {
        while self.next >= self.end && self.specs.len() > 1 {
            self.specs = &self.specs[1..];
            let found = self.specs[0].positions(self.args);
            (self.next, self.end, self.step) = found.unwrap_or((0, 0, 1));
        }
        self
    }
}

impl Iterator for KeysIn<'_> {
    type Item = (usize, &'static KeySpec);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.next >= self.end && self.specs.len() > 1 {
            *self = self.clone().behind();
        }
        if self.next >= self.end {
            return None;
        }
        let at = self.next;
        self.next += self.step;
        Some((at, &self.specs[0]))
    }
}
