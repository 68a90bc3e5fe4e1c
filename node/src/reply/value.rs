//! Whole values of any type, as the commands of Redis read them.

use driftless_core::command::types::ModuleType;
use driftless_core::store::Type;

use crate::reply::Reply;

/// How the commands of Redis reach a type.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub enum Shape {
    /// By the commands of one of its own types.
    Plain(Type),
    /// As one text, by the commands of a module.
    Module(&'static ModuleType),
}

impl Shape {
    /// That of the type with this name, as TYPE replies with it. `None` for a missing key or an
    /// unknown type.
    pub fn named(name: &str) -> Option<Self> {
        let value_type = Type::named(name.as_bytes())?;
        Some(ModuleType::of(value_type).map_or(Self::Plain(value_type), Self::Module))
    }

    /// The inverse of [`Self::named`].
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain(kind) => kind.name(),
            Self::Module(row) => row.value_type.name(),
        }
    }

    /// The command that reads the whole value of a key. The text of a module is one element.
    pub fn read_command(self, key: &[u8]) -> Vec<&[u8]> {
        match self {
            Self::Plain(kind) => read_command(kind, key),
            Self::Module(row) => vec![row.reads.as_bytes(), key],
        }
    }
}

/// Whether an error says that a key has another type. The JSON module has its own text for that.
#[doc(hidden)]
pub fn is_wrong_type(error: &str) -> bool {
    error.starts_with("WRONGTYPE") || error.ends_with("Existing key has wrong Redis type")
}

/// The command that reads the whole value of a key.
pub(crate) fn read_command(kind: Type, key: &[u8]) -> Vec<&[u8]> {
    match kind {
        Type::String => vec![b"GET", key],
        Type::List => vec![b"LRANGE", key, b"0", b"-1"],
        Type::Set => vec![b"SMEMBERS", key],
        Type::Hash => vec![b"HGETALL", key],
        Type::SortedSet => vec![b"ZRANGE", key, b"0", b"-1", b"WITHSCORES"],
        Type::Stream => vec![b"XRANGE", key, b"-", b"+"],
        Type::Json => vec![b"JSON.GET", key],
    }
}

/// The elements in the reply to `read_command`, in either version of the protocol. A string is
/// one element, and a missing key has none. Names and values of a hash alternate, as do members and
/// scores. For a stream, see [`entries`]. `None`: this is not such a reply.
pub fn elements(reply: Reply) -> Option<Vec<Vec<u8>>> {
    let mut elements = Vec::new();
    add(reply, &mut elements).then_some(elements)
}

/// An entry of a stream: its id, and its fields and values alternately.
pub type StreamEntry = (Vec<u8>, Vec<Vec<u8>>);

/// The entries of a stream in the reply to `read_command`. `None`: this is not such a reply.
pub fn entries(reply: Reply) -> Option<Vec<StreamEntry>> {
    let Reply::Array(entries) = reply else { return None };
    let entry = |entry| {
        let mut words = elements(entry).filter(|words| !words.is_empty())?;
        Some((words.remove(0), words))
    };
    entries.into_iter().map(entry).collect()
}

fn add(reply: Reply, elements: &mut Vec<Vec<u8>>) -> bool {
    match reply {
        Reply::Null => true,
        Reply::Bulk(bytes) => {
            elements.push(bytes);
            true
        }
        Reply::Double(number) => {
            elements.push(number.into_bytes());
            true
        }
        Reply::Array(items) | Reply::Set(items) => {
            items.into_iter().all(|item| add(item, elements))
        }
        Reply::Map(pairs) => {
            pairs.into_iter().all(|(name, value)| add(name, elements) && add(value, elements))
        }
        Reply::Simple(_) | Reply::Error(_) | Reply::Integer(_) | Reply::Boolean(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(reply: &[u8], wanted: Option<&[&[u8]]>) {
        let (reply, _) = Reply::parse(reply).expect("it is RESP").expect("it is whole");
        let wanted = wanted.map(|all| all.iter().map(|one| one.to_vec()).collect::<Vec<_>>());
        assert_eq!(elements(reply), wanted);
    }

    #[test]
    fn both_versions_of_the_protocol_have_the_same_elements() {
        check(b"$1\r\na\r\n", Some(&[b"a"]));
        check(b"$-1\r\n", Some(&[]));
        check(b"*2\r\n$1\r\na\r\n$3\r\n1.5\r\n", Some(&[b"a", b"1.5"]));
        check(b"*1\r\n*2\r\n$1\r\na\r\n,1.5\r\n", Some(&[b"a", b"1.5"]));
        check(b"%1\r\n$1\r\na\r\n$1\r\nb\r\n", Some(&[b"a", b"b"]));
        check(b"~1\r\n$1\r\na\r\n", Some(&[b"a"]));
        check(b"-ERR no\r\n", None);
    }
}
