//! The versions of the format, and the forms of values.

/// A version of the format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(pub u16);

impl Version {
    /// The version of Redis 8.8, the latest that release 0.7 has read.
    pub const REDIS_8_8: Self = Self(14);
    /// The version of Valkey 9. Earlier releases of Valkey write version 11.
    pub const VALKEY: Self = Self(80);

    /// Whether it is one of Valkey's own. Valkey leaves all lower numbers to Redis.
    pub fn is_of_valkey(self) -> bool {
        self >= Self::VALKEY
    }
}

/// How a value is written. The names follow the `RDB_TYPE_` constants of Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Form {
    /// A string.
    String,
    /// A count, and the elements.
    List,
    /// A count, and the members.
    Set,
    /// A count, and the members with scores as text.
    Zset,
    /// A count, and the names and values.
    Hash,
    /// Like [`Form::Zset`], with binary scores.
    Zset2,
    /// A zipmap of names and values.
    HashZipmap,
    /// A ziplist of elements.
    ListZiplist,
    /// A sorted array of integers.
    SetIntset,
    /// A ziplist of members and scores.
    ZsetZiplist,
    /// A ziplist of names and values.
    HashZiplist,
    /// A count, and ziplists.
    ListQuicklist,
    /// A stream of Redis 5.
    Stream,
    /// A listpack of names and values.
    HashListpack,
    /// A listpack of members and scores.
    ZsetListpack,
    /// A count, and nodes. Each is a listpack or one large element.
    ListQuicklist2,
    /// A stream that counts the entries that were added and read.
    Stream2,
    /// A listpack of members.
    SetListpack,
    /// A stream whose consumers have the time of their last success.
    Stream3,
    /// Like [`Form::Hash`], with a deadline before each field, of candidates of Redis 7.4.
    HashMetadataPreGa,
    /// A listpack of names, values and deadlines, of the same candidates.
    HashListpackExPreGa,
    /// The earliest deadline, a count, and the fields. Each begins with its distance from that.
    HashMetadata,
    /// The earliest deadline, and a listpack of names, values and deadlines.
    HashListpackEx,
    /// A stream with the ids of idempotent producers.
    Stream4,
    /// A stream with pending entries that have no consumer.
    Stream5,
    /// Valkey's hash with a deadline behind each field.
    Hash2,
    /// The names of a template, and a listpack of its id and the values.
    HashTemplateListpack,
    /// The names of a template, and the values.
    HashTemplateArray,
}

/// Each form, its byte, and the version that is written for it: its first one, but at least 6.
const FORMS: [(Form, u8, u16); 28] = [
    (Form::String, 0, 6),
    (Form::List, 1, 6),
    (Form::Set, 2, 6),
    (Form::Zset, 3, 6),
    (Form::Hash, 4, 6),
    (Form::Zset2, 5, 8),
    (Form::HashZipmap, 9, 6),
    (Form::ListZiplist, 10, 6),
    (Form::SetIntset, 11, 6),
    (Form::ZsetZiplist, 12, 6),
    (Form::HashZiplist, 13, 6),
    (Form::ListQuicklist, 14, 7),
    (Form::Stream, 15, 9),
    (Form::HashListpack, 16, 10),
    (Form::ZsetListpack, 17, 10),
    (Form::ListQuicklist2, 18, 10),
    (Form::Stream2, 19, 10),
    (Form::SetListpack, 20, 11),
    (Form::Stream3, 21, 11),
    (Form::HashMetadataPreGa, 22, 12),
    (Form::HashListpackExPreGa, 23, 12),
    (Form::HashMetadata, 24, 12),
    (Form::HashListpackEx, 25, 12),
    (Form::Stream4, 26, 13),
    (Form::Stream5, 27, 14),
    (Form::Hash2, 22, Version::VALKEY.0),
    (Form::HashTemplateListpack, 29, 15),
    (Form::HashTemplateArray, 31, 15),
];

impl Form {
    /// The form that a byte names in a version; `None` if this module cannot read it. From 22 on,
    /// Redis and Valkey give the bytes different meanings.
    pub fn of(byte: u8, version: Version) -> Option<Self> {
        let is_meant = |first| byte < 22 || Version(first).is_of_valkey() == version.is_of_valkey();
        FORMS.iter().find(|row| row.1 == byte && is_meant(row.2)).map(|row| row.0)
    }

    /// Whether it is a hash that shares the names of its fields with others.
    pub fn is_of_template(self) -> bool {
        matches!(self, Self::HashTemplateListpack | Self::HashTemplateArray)
    }

    /// The byte that names the form.
    pub fn byte(self) -> u8 {
        FORMS[self as usize].1
    }

    /// The version that a reader of the form needs.
    pub fn version(self) -> Version {
        Version(FORMS[self as usize].2)
    }
}

const _: () = {
    let mut at = 0;
    while at < FORMS.len() {
        assert!(FORMS[at].0 as usize == at, "the rows have the order of the forms");
        at += 1;
    }
};
