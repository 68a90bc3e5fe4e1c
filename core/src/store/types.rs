//! The types of values.
//!
//! The store knows the shapes in which it keeps them, and not what a document means. See
//! [`crate::command::types`].

/// The type of a value. Its number is stored in three bits, so the one that is left has to stand
/// for all further types.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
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
    /// A JSON document. It is stored like a list whose only element is its text.
    Json,
}

impl Type {
    /// All types, in the order of their numbers. A later release may have more.
    pub const ALL: &'static [Self] = &[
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
        Self::ALL.iter().copied().find(|it| it.name().as_bytes() == name)
    }

    /// The same type as a [`Kind`]. `None` for the type of a module.
    pub fn kind(self) -> Option<Kind> {
        Kind::ALL.get(self as usize).copied()
    }

    /// The type of this number: the inverse of `as u8`.
    #[inline]
    pub(super) fn numbered(number: u8) -> Option<Self> {
        Self::ALL.get(usize::from(number)).copied()
    }

    /// Whether its items have positions instead of names.
    pub(super) fn is_sequence(self) -> bool {
        matches!(self, Self::List | Self::Json)
    }
}

/// One of the six types that Redis has without modules. [`Type`] names all types.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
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
}

impl Kind {
    /// All kinds, in the order of their numbers.
    pub const ALL: [Self; 6] =
        [Self::String, Self::List, Self::Set, Self::Hash, Self::SortedSet, Self::Stream];

    /// The name that TYPE replies with.
    pub fn name(self) -> &'static str {
        Type::from(self).name()
    }
}

impl From<Kind> for Type {
    #[inline]
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::String => Self::String,
            Kind::List => Self::List,
            Kind::Set => Self::Set,
            Kind::Hash => Self::Hash,
            Kind::SortedSet => Self::SortedSet,
            Kind::Stream => Self::Stream,
        }
    }
}

const _: () = {
    let mut at = 0;
    while at < Type::ALL.len() {
        assert!(Type::ALL[at] as usize == at, "the types have the order of their numbers");
        at += 1;
    }
};
