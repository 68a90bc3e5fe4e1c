//! The types of values.
//!
//! The store knows the shapes in which it keeps them, and not what a document means. See
//! [`crate::command::types`].

/// The type of a value. Its number is stored in three bits, so the one that is left has to stand
/// for all further types.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Type {
    /// Bytes.
    String,
    /// Elements in the order of a client's choice.
    List,
    /// Different members.
    Set,
    /// Fields with a value each.
    Hash,
    /// Different members, ordered by their scores.
    SortedSet,
    /// Entries in the order of their ids.
    Stream,
    /// A JSON document. To snapshots and records, it is a list whose only element is its text.
    Json,
}

impl Type {
    /// All types, in the order of their numbers.
    pub const ALL: [Self; 7] = [
        Self::String,
        Self::List,
        Self::Set,
        Self::Hash,
        Self::SortedSet,
        Self::Stream,
        Self::Json,
    ];

    /// The name that TYPE replies with.
    pub const fn name(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::List => "list",
            Self::Set => "set",
            Self::Hash => "hash",
            Self::SortedSet => "zset",
            Self::Stream => "stream",
            Self::Json => "ReJSON-RL",
        }
    }

    /// The type that TYPE replies this name for.
    pub fn named(name: &[u8]) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name().as_bytes() == name)
    }

    /// Whether Redis needs a module for it. Such a value is one text.
    pub(crate) fn is_of_module(self) -> bool {
        self == Self::Json
    }

    /// The type of this number: the inverse of `as u8`.
    #[inline]
    pub(crate) fn numbered(number: u8) -> Option<Self> {
        Self::ALL.get(usize::from(number)).copied()
    }

    /// Whether its items have positions instead of names.
    pub(super) fn is_sequence(self) -> bool {
        matches!(self, Self::List | Self::Json)
    }
}

const _: () = {
    let mut at = 0;
    while at < Type::ALL.len() {
        assert!(Type::ALL[at] as usize == at, "the types have the order of their numbers");
        at += 1;
    }
};
