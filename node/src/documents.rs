//! Judges the writes of JSON documents that a server propagates, to an AOF or to a replica.
//!
//! They arrive as the client has sent them. Releases of the JSON modules differ from each other and
//! from Driftless, so only a plain write is sure to have the same effect here.

use driftless_json::{Path, PlainStep};

/// How sure it is that a write has the same effect here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// All servers agree.
    Same,
    /// Driftless does what the documents of Redis say, but some releases do not.
    Likely,
    /// The same for a deletion that may empty the root. From 8.2 on, Redis then deletes the key.
    MayEmpty,
    /// It may differ, for this reason.
    Unknown(&'static str),
}

const UNREADABLE_PATH: Effect = Effect::Unknown("Driftless cannot read its path");

impl Effect {
    /// `None` unless the command is one on documents. [`split`] comes first.
    pub fn of(words: &[&[u8]]) -> Option<Self> {
        let verb = verb_of(words)?;
        let (path, rest) = match (&verb[..], &words[2..]) {
            (b"MSET", _) => return Some(Self::Unknown("it sets values that depend on each other")),
            (b"STRAPPEND", rest @ [_]) | (_, rest @ []) => (&b"."[..], rest),
            (_, [path, rest @ ..]) => (*path, rest),
        };
        if path.contains(&b'\\') {
            return Some(Self::Unknown("releases of Redis read escapes in a path differently"));
        }
        Some(Path::parse(path).map_or(UNREADABLE_PATH, |path| Self::of_write(&verb, &path, rest)))
    }

    /// `rest` has the arguments behind the path.
    fn of_write(verb: &[u8], path: &Path, rest: &[&[u8]]) -> Self {
        let is_condition = |word: &[u8]| matches!(&word.to_ascii_uppercase()[..], b"NX" | b"XX");
        let is_natural = |word: &[u8]| word.iter().all(u8::is_ascii_digit);
        let steps = path.plain_steps();
        let is_plain = |step: &PlainStep<'_>| !matches!(step, PlainStep::Index(..-1));
        let is_plain = steps.as_ref().is_some_and(|steps| steps.iter().all(is_plain));
        let is_member = matches!(steps.as_deref(), Some([.., PlainStep::Name(_)]));
        let is_same = match (verb, rest) {
            _ if path.may_repeat() => return Self::Unknown("its path may match a value twice"),
            _ if path.has_patterns() => return Self::Unknown("its pattern may match other texts"),
            (b"ARRINSERT" | b"ARRPOP" | b"ARRTRIM" | b"MERGE", _) if path.may_nest() => {
                return Self::Unknown("it may change values within each other");
            }
            (b"DEL" | b"FORGET", []) => match steps.as_deref() {
                None => return Self::Unknown("some releases of Redis miss some of its matches"),
                Some([_]) => return Self::MayEmpty,
                Some(_) => true,
            },
            (b"SET", [_, condition]) if is_condition(condition) => true,
            (b"TOGGLE", [])
            | (b"SET" | b"STRAPPEND", [_])
            | (b"ARRPOP", [] | [_])
            | (b"ARRAPPEND" | b"ARRINSERT", [_, ..]) => true,
            (b"ARRTRIM", [start, stop]) => is_natural(start) && is_natural(stop),
            (b"CLEAR", []) => false,
            (b"MERGE", [patch]) => !patch.windows(4).any(|word| word == b"null"),
            // Servers compute fractions differently, and Redis 8 may round an element of an array.
            (b"NUMINCRBY" | b"NUMMULTBY", [number]) => {
                is_member && is_natural(number.strip_prefix(b"-").unwrap_or(number))
            }
            _ => return Self::Unknown("Driftless lacks the command, or one of its options"),
        };
        if is_same && is_plain { Self::Same } else { Self::Likely }
    }
}

/// The keys of a command on documents. `None` for any other command.
pub fn keys<'w>(words: &[&'w [u8]]) -> Option<Vec<&'w [u8]>> {
    let step = if verb_of(words)? == b"MSET" { 3 } else { words.len() };
    Some(words[1..].iter().copied().step_by(step).collect())
}

/// A JSON.MSET as one JSON.SET for each value, if those have the same effect.
///
/// Redis finds all places before it sets the first value, and skips a path without a parent. So no
/// path of a key may lead into another one.
pub fn split<'w>(words: &[&'w [u8]]) -> Option<Vec<[&'w [u8]; 4]>> {
    verb_of(words).filter(|verb| verb == b"MSET")?;
    let (triples, []) = words[1..].as_chunks::<3>() else { return None };
    let mut by_key = triples.to_vec();
    by_key.sort_unstable();
    for same_key in by_key.chunk_by(|[one, ..], [other, ..]| one == other).filter(|it| it.len() > 1)
    {
        let paths = same_key.iter().map(|[_, path, _]| Path::parse(path).ok());
        are_apart(&paths.collect::<Option<Vec<_>>>()?).then_some(())?;
    }
    Some(triples.iter().map(|&[key, path, value]| [b"JSON.SET", key, path, value]).collect())
}

/// Whether each path names one value, and none of those is or holds another.
fn are_apart(paths: &[Path]) -> bool {
    let Some(mut all) = paths.iter().map(Path::plain_steps).collect::<Option<Vec<_>>>() else {
        return false;
    };
    all.sort_unstable();
    let counts_from_end = all.iter().flatten().any(|step| matches!(step, PlainStep::Index(..0)));
    !counts_from_end && all.windows(2).all(|pair| !pair[1].starts_with(&pair[0]))
}

/// The name behind `JSON.`, in upper case, if the command has a key.
fn verb_of(words: &[&[u8]]) -> Option<Vec<u8>> {
    let [name, _, ..] = words else { return None };
    let (start, verb) = name.split_at_checked(5)?;
    start.eq_ignore_ascii_case(b"JSON.").then(|| verb.to_ascii_uppercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<&[u8]> {
        line.split(' ').map(str::as_bytes).collect()
    }

    #[test]
    fn only_plain_writes_are_sure() {
        for (line, expected) in [
            ("json.set k $.a[-1] 1 nx", "Same"),
            ("JSON.DEL k", "Same"),
            ("JSON.DEL k $.a.b", "Same"),
            ("JSON.STRAPPEND k \"a\"", "Same"),
            ("JSON.NUMINCRBY k $.n -2", "Same"),
            ("JSON.DEL k $.a", "MayEmpty"),
            ("JSON.SET k $.a[-2] 1", "Likely"),
            ("JSON.SET k $.a[?(@.n>1)] 1", "Likely"),
            ("JSON.ARRTRIM k $.a 0 -4", "Likely"),
            ("JSON.NUMINCRBY k $.n 0.5", "Likely"),
            ("JSON.MERGE k $ {\"a\":null}", "Likely"),
            ("JSON.SET k $ [0.1] FPHA FP16", "Unknown"),
            ("JSON.SET k $.a[?(@=~\"x\")] 1", "Unknown"),
            ("JSON.SET k $[\"\\\"\"] 1", "Unknown"),
            ("JSON.NUMINCRBY k $[0,0] 1", "Unknown"),
            ("JSON.NUMPOWBY k $.n 2", "Unknown"),
            ("JSON.DEL k $.a.*", "Unknown"),
            ("JSON.ARRPOP k $..a", "Unknown"),
            ("SET k 1", ""),
        ] {
            let found = Effect::of(&words(line)).map_or_default(|it| format!("{it:?}"));
            assert_eq!(found.split('(').next(), Some(expected), "{line}");
        }
    }

    #[test]
    fn values_are_set_one_by_one_unless_their_places_overlap() {
        for (line, count) in [
            ("JSON.MSET a $ 1 b $..x 2", Some(2)),
            ("JSON.MSET a $.x 1 b $ 2 a .y.x 3", Some(3)),
            ("JSON.MSET a $.x {} b $ 2 a $['x'].y 1", None),
            ("JSON.MSET a $[0] 1 a $[-1] 2", None),
            ("JSON.MSET a $.x 1 a $.* 2", None),
            ("JSON.MSET a $", None),
        ] {
            assert_eq!(split(&words(line)).map(|sets| sets.len()), count, "{line}");
        }
    }
}
