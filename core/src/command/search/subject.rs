//! The index that an inquiry is about. Its command may name it by an alias.
//!
//! **Invariant: an alias adds no right.** The rules of a user must allow the name that it has
//! typed, and the index's own name.
//!
//! **Invariant: a change stays with the index that it has met first.** So an alias that moves
//! cannot make it change an index that its user has no rights on.

use alloc::vec::Vec;

use driftless_search::Error;

use crate::bytes::{Reader, put_short, put_u8};
use crate::command::search::{ADD_ALIAS, ALTER, DROP, DROP_ALIAS, MOVE_ALIAS, define};
use crate::command::table::CommandId;
use crate::resp::{Args, ArgsBuffer};
use crate::store::SearchIndex;

/// What a command would use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reach<'a> {
    /// The name for rules such as `+ft.search|books`. `None`: it may be any.
    pub(crate) name: Option<&'a [u8]>,
    pub(crate) prefixes: &'a [&'a [u8]],
}

impl Reach<'_> {
    /// That of any index.
    pub(crate) const ANY: Self = Self { name: None, prefixes: &[b""] };
}

/// What a partition tells of an index in the first round. Release 0.7 neither sends nor reads it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Outline<'a> {
    name: &'a [u8],
    is_on_json: bool,
}

impl<'a> Outline<'a> {
    pub(super) fn of(index: &'a SearchIndex) -> Self {
        Self { name: index.stored.name(), is_on_json: index.contents.definition().is_on_json }
    }

    pub(super) fn encode(self, out: &mut Vec<u8>) {
        put_short(out, self.name);
        put_u8(out, self.is_on_json.into());
    }

    pub(super) fn decode(mut reader: Reader<'a>) -> Option<Self> {
        Some(Self { name: reader.short().ok()?, is_on_json: reader.u8().ok()? == 1 })
    }
}

/// What an inquiry knows of its index.
#[derive(Debug)]
pub(super) struct Subject {
    id: CommandId,
    /// The argument that names it.
    at: usize,
    /// Its own name, once a partition has shown that the argument is an alias.
    own_name: Option<Vec<u8>>,
    is_on_json: bool,
}

impl Subject {
    pub(super) fn of(id: CommandId) -> Self {
        Self { id, at: if id == ADD_ALIAS { 2 } else { 1 }, own_name: None, is_on_json: false }
    }

    /// The name for which partitions are asked.
    pub(super) fn asked<'a>(&self, args: &Args<'a>) -> &'a [u8] {
        args.get(self.at).unwrap_or_default()
    }

    pub(super) fn learn(&mut self, Outline { name, is_on_json }: Outline<'_>, args: &Args<'_>) {
        // The rules of these are about their first argument, which is the alias.
        let is_on_alias = matches!(self.id, ADD_ALIAS | MOVE_ALIAS | DROP_ALIAS);
        self.own_name = (!is_on_alias && name != self.asked(args)).then(|| name.to_vec());
        self.is_on_json = is_on_json;
    }

    /// Whether a partition has shown that the argument is an alias.
    pub(super) fn is_alias(&self) -> bool {
        self.own_name.is_some()
    }

    /// Checks the fields of FT.ALTER. So no log gets one that a later release might accept.
    pub(super) fn refusal(&self, args: &Args<'_>) -> Option<Error> {
        (self.id == ALTER).then(|| define::added_fields(args, self.is_on_json).err()).flatten()
    }

    pub(super) fn reach<'a>(&'a self, prefixes: &'a [&'a [u8]], args: &Args<'a>) -> Reach<'a> {
        Reach { name: self.own_name.as_deref().or(args.get(1)), prefixes }
    }

    /// FT.ALIASUPDATE needs rights on two indexes: the one that has the alias, if any, and then the
    /// one that gets it. Returns whether it has turned to the second.
    pub(super) fn turn_to_next(&mut self) -> bool {
        let has_next = self.id == MOVE_ALIAS && self.at == 1;
        self.at += usize::from(has_next);
        has_next
    }

    /// The encoded arguments of a change, if they have an alias to replace.
    pub(super) fn pinned(&self, args: &Args<'_>) -> Option<Vec<u8>> {
        let name = self.own_name.as_deref().filter(|_| matches!(self.id, ALTER | DROP))?;
        let mut words: Vec<&[u8]> = args.iter().collect();
        words[self.at] = name;
        Some(ArgsBuffer::default().compose(&mut Vec::new(), &words).encoded())
    }
}
