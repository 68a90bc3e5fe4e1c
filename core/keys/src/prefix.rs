//! The prefix that some keys share, as advice on what to colocate.

use crate::slot::tag_of;

/// Bytes of the longest prefix. A list has room for a few of them.
const MAX_BYTES: usize = 48;
/// The bytes that usually end the first part of a key, and those that do if it has none of these.
const SEPARATORS: &[u8] = b":./";
const WEAK_SEPARATORS: &[u8] = b"_-";

/// The first part of the hash tags of all these keys, if that is the same and plain.
/// It has its separator, unless the part is a whole key.
pub fn shared_prefix<'a>(names: impl Iterator<Item = &'a [u8]> + Clone) -> Option<&'a str> {
    let mut tags = names.map(tag_of);
    let first = tags.clone().next()?;
    let shared = |tag: &[u8]| first.iter().zip(tag).take_while(|(a, b)| a == b).count();
    let common = &first[..tags.clone().map(shared).min()?];
    let end_at = |separators: &[u8]| {
        common.iter().skip(1).position(|byte| separators.contains(byte)).map(|at| at + 2)
    };
    let ends_part = |tag: &[u8]| tag.get(common.len()).is_none_or(|it| SEPARATORS.contains(it));
    let end = end_at(SEPARATORS)
        .or_else(|| tags.all(ends_part).then_some(common.len()))
        .or_else(|| end_at(WEAK_SEPARATORS))?;
    str::from_utf8(&common[..end]).ok().filter(|prefix| is_plain(prefix))
}

/// Whether a prefix means only itself: in a list, in a shell, on a terminal and on a page.
pub(crate) fn is_plain(prefix: &str) -> bool {
    let is_separator = |byte| SEPARATORS.contains(&byte) || WEAK_SEPARATORS.contains(&byte);
    (2..=MAX_BYTES).contains(&prefix.len())
        && prefix.bytes().all(|byte| byte.is_ascii_alphanumeric() || is_separator(byte))
        && !prefix.starts_with('-')
        && !["default", "none"].contains(&prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_share_their_first_part_if_it_is_plain() {
        for (names, prefix) in [
            ("jobs:mail:1 jobs:mail:2 jobs:", Some("jobs:")),
            ("dramatiq dramatiq:default", Some("dramatiq")),
            (":1:a :1:b", Some(":1:")),
            ("job_10 job_11", Some("job_")),
            ("my_app:1 my_app:2", Some("my_app:")),
            ("a:{user:1} b:{user:2}", Some("user:")),
            ("jobs:{1} jobs:{2}", None),
            ("jobs:1 jobs:2 mail:1", None),
            ("alice alfred", None),
            ("default default:1", None),
            ("-p:1 -p:2", None),
            ("a,b:1 a,b:2", None),
            ("$(x):1 $(x):2", None),
            ("<b>:1 <b>:2", None),
            ("\u{1b}[m:1 \u{1b}[m:2", None),
            ("\u{e4}:1 \u{e4}:2", None),
        ] {
            assert_eq!(shared_prefix(names.split(' ').map(str::as_bytes)), prefix, "{names}");
        }
    }
}
