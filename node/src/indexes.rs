//! The definitions of search indexes, on their way from a file or a server to another server.
//!
//! **Invariant: an index arrives with its meaning, or is named.** An option that is unknown here is
//! never dropped.

mod change;
mod info;
pub(crate) mod valkey;

use std::collections::BTreeSet;
use std::convert::Infallible;

use driftless_core::command::contents::each_index;
use driftless_core::store::Store;
use driftless_search::{Definition, Field};

pub use change::Change;

/// The arguments of a command.
pub(crate) type Words = Vec<Vec<u8>>;

/// The characters of a name that a message shows.
const SHOWN_CHARACTERS: usize = 100;

/// Stands for the names of indexes that a file or a server does not reveal.
pub const UNNAMED: &str = "*";

/// Why the record of an index gives no definition. A running server may still describe it.
pub const UNDECODED: &str = "its record in the RDB file has an unknown form";
/// Why an index cannot be copied, although FT.CREATE would take its definition.
pub const HAS_SYNONYMS: &str = "it has synonyms, which are not supported";
/// The same.
pub const IS_PHONETIC: &str = "it has a PHONETIC field, and those are not supported";
/// The same.
pub const ELSEWHERE: &str = "it is not in database 0, and only keyspace 0 has indexes";

/// One search index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Index {
    /// Its name.
    pub name: Vec<u8>,
    /// The arguments of FT.CREATE behind the name, or else why it cannot be created.
    pub definition: Result<Words, String>,
    /// Its other names. `None` if its source does not tell them.
    pub aliases: Option<BTreeSet<Vec<u8>>>,
}

impl Index {
    /// An index of Driftless, from the arguments of its FT.CREATE. It is not checked, because a
    /// later release may know more options.
    pub fn of_arguments<W: AsRef<[u8]>>(arguments: &[W]) -> Option<Self> {
        let (name, rest) = arguments.split_first()?;
        Some(Self { name: name.as_ref().to_vec(), definition: Ok(owned(rest)), aliases: None })
    }

    /// Those in the keys of a partition.
    pub fn all_in(store: &Store) -> Vec<Self> {
        let mut all = Vec::new();
        let Ok(()) = each_index(store, |arguments, aliases| {
            all.extend(Self::of_arguments(arguments).map(|index| index.with_aliases(aliases)));
            Ok::<_, Infallible>(())
        });
        all
    }

    /// An index of another server, which may have options that Driftless lacks.
    pub(crate) fn checked(name: &[u8], definition: Result<Words, String>) -> Self {
        let definition = definition.and_then(|words| parse(&words).map(|_| words));
        Self { name: name.to_vec(), definition, aliases: None }
    }

    /// The same index, which has these aliases and no others.
    #[must_use]
    pub fn with_aliases<W: AsRef<[u8]>>(self, aliases: &[W]) -> Self {
        Self { aliases: Some(owned(aliases).into_iter().collect()), ..self }
    }

    /// The aliases that it is known to have.
    pub fn known_aliases(&self) -> impl Iterator<Item = &[u8]> {
        self.aliases.iter().flatten().map(Vec::as_slice)
    }

    /// Whether this is one of those.
    pub fn has_alias(&self, alias: &[u8]) -> bool {
        self.aliases.as_ref().is_some_and(|aliases| aliases.contains(alias))
    }

    /// An index that cannot be created, for this reason.
    pub fn left_out(name: &[u8], why: &str) -> Self {
        Self { name: name.to_vec(), definition: Err(why.to_owned()), aliases: None }
    }

    /// Stands for the indexes whose names are unknown, for this reason.
    pub fn unnamed(why: &str) -> Self {
        Self::left_out(UNNAMED.as_bytes(), why)
    }

    /// Whether it stands for those.
    pub fn is_unnamed(&self) -> bool {
        self.name == UNNAMED.as_bytes() && self.definition.is_err()
    }

    /// Its FT.CREATE, unless it is left out.
    pub fn command(&self) -> Option<Vec<&[u8]>> {
        let rest = self.definition.as_ref().ok()?.iter().map(Vec::as_slice);
        Some([b"FT.CREATE".as_slice(), &self.name].into_iter().chain(rest).collect())
    }

    /// The same as a line for `driftless cli`.
    pub fn command_line(&self) -> Option<String> {
        let typed = |word: &[u8]| match word.escape_ascii().to_string() {
            text if text.is_empty() || text.contains([' ', '\\']) => format!("\"{text}\""),
            text => text,
        };
        Some(self.command()?.into_iter().map(typed).collect::<Vec<_>>().join(" "))
    }

    /// What messages call it.
    pub fn title(&self) -> String {
        if self.is_unnamed() {
            return "search indexes of unknown names".to_owned();
        }
        format!("the index \"{}\"", shown(&self.name))
    }

    /// The sentence that names it, if it is left out.
    pub fn warning(&self) -> Option<String> {
        let why = self.definition.as_ref().err()?;
        Some(format!("leaves out {}: {why}", self.title()))
    }

    /// Whether both definitions are known and mean the same, however they are written.
    pub fn is_like(&self, other: &Self) -> bool {
        let (Ok(own), Ok(others)) = (&self.definition, &other.definition) else { return false };
        if own == others {
            return true;
        }
        let (Ok(own), Ok(others)) = (parse(own), parse(others)) else { return false };
        Meaning::of(&own) == Meaning::of(&others)
    }

    /// The index after FT.ALTER has added these fields. A repetition changes nothing.
    #[must_use]
    pub fn with_fields(&self, fields: &[Vec<u8>]) -> Self {
        let Ok(words) = &self.definition else { return self.clone() };
        let added = parse(&[&[b"SCHEMA".to_vec()], fields].concat());
        if let (Ok(present), Ok(added)) = (parse(words), added) {
            let is_present = |field: &Field| present.fields.iter().any(|it| it.name == field.name);
            if added.fields.iter().all(is_present) {
                return self.clone();
            }
        }
        let extended = Definition::extended(&borrowed(words), &borrowed(fields));
        let definition = extended.map(|_| [words, fields].concat()).map_err(|it| described(&it));
        Self { definition, ..self.clone() }
    }

    /// The FT.ALTER that turns another index into this one, if there is such a command.
    pub fn alteration_of(&self, former: &Self) -> Option<Vec<&[u8]>> {
        let (Ok(own), Ok(formers)) = (&self.definition, &former.definition) else { return None };
        let added = borrowed(own.strip_prefix(&formers[..])?);
        Definition::extended(&borrowed(formers), &added).ok()?;
        Some([&[b"FT.ALTER".as_slice(), &self.name, b"SCHEMA", b"ADD"], &added[..]].concat())
    }
}

/// The place of the index that a command means by a name, which may be an alias.
pub fn position_behind(indexes: &[Index], name: &[u8]) -> Option<usize> {
    let named = indexes.iter().position(|index| index.name == name);
    named.or_else(|| indexes.iter().position(|index| index.has_alias(name)))
}

/// A name as messages show it between quotes. Dots mark the cut of a long one.
pub fn shown(name: &[u8]) -> String {
    let mut characters = name.utf8_chunks().flat_map(|chunk| {
        let valid = chunk.valid().chars().map(|it| it.escape_debug().to_string());
        valid.chain(chunk.invalid().iter().map(|it| it.escape_ascii().to_string()))
    });
    let start: String = characters.by_ref().take(SHOWN_CHARACTERS).collect();
    if characters.next().is_some() { start + "..." } else { start }
}

/// What decides the replies to queries. Lists whose order makes no difference are sorted.
#[derive(PartialEq)]
struct Meaning<'d> {
    is_on_json: bool,
    prefixes: Vec<&'d Vec<u8>>,
    score: f64,
    stop_words: Option<&'d [String]>,
    fields: Vec<FieldMeaning<'d>>,
}

#[derive(PartialEq)]
struct FieldMeaning<'d> {
    name: &'d [u8],
    identifier: &'d [u8],
    type_name: &'static str,
    weight: Option<f64>,
    separator: Option<&'d [u8]>,
    dimensions: Option<usize>,
    element: Option<&'static str>,
    metric: Option<&'static str>,
    flags: Vec<&'static str>,
}

impl<'d> Meaning<'d> {
    fn of(definition: &'d Definition) -> Self {
        let mut prefixes: Vec<_> = definition.prefixes.iter().collect();
        prefixes.sort_unstable();
        prefixes.dedup();
        let mut fields: Vec<_> = definition.fields.iter().map(FieldMeaning::of).collect();
        fields.sort_unstable_by_key(|field| field.name);
        Self {
            is_on_json: definition.is_on_json,
            prefixes,
            score: definition.score,
            stop_words: definition.stop_words.as_deref(),
            fields,
        }
    }
}

impl<'d> FieldMeaning<'d> {
    fn of(field: &'d Field) -> Self {
        let shape = field.shape();
        Self {
            name: &field.name,
            identifier: &field.identifier,
            type_name: field.type_name(),
            weight: field.weight(),
            separator: field.separator(),
            dimensions: shape.map(|shape| shape.dimensions),
            element: shape.map(driftless_search::Shape::type_name),
            metric: shape.map(driftless_search::Shape::metric_name),
            flags: field.flags().collect(),
        }
    }
}

fn parse(words: &[Vec<u8>]) -> Result<Definition, String> {
    Definition::parse(&borrowed(words)).map_err(|error| described(&error))
}

/// The error may quote the words, so it loses its control characters.
fn described(error: &driftless_search::Error) -> String {
    error.to_string().replace(char::is_control, "?")
}

fn borrowed(words: &[Vec<u8>]) -> Vec<&[u8]> {
    words.iter().map(Vec::as_slice).collect()
}

/// Appends an option, the number of its items, and those.
pub(crate) fn put_list(option: impl AsRef<[u8]>, items: Words, words: &mut Words) {
    words.extend([option.as_ref().to_vec(), items.len().to_string().into_bytes()]);
    words.extend(items);
}

/// Appends the words of a line.
pub(crate) fn put_line(line: &str, words: &mut Words) {
    words.extend(line.split(' ').map(Vec::from));
}

fn owned<W: AsRef<[u8]>>(words: &[W]) -> Words {
    words.iter().map(|word| word.as_ref().to_vec()).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// The index `i` with this definition.
    pub(crate) fn index(line: &str) -> Index {
        Index::checked(b"i", Ok(owned(&line.split(' ').collect::<Vec<_>>())))
    }

    #[test]
    fn definitions_are_alike_if_they_mean_the_same() {
        let vector = |rest: &str| format!("SCHEMA v VECTOR {rest} TYPE FLOAT32 DISTANCE_METRIC L2");
        for (one, other, is_like) in [
            ("SCHEMA t TEXT", "on hash SCORE 1.0 SCHEMA t AS t text WEIGHT 1", true),
            ("PREFIX 2 a b SCHEMA t TAG n NUMERIC", "PREFIX 2 b a SCHEMA n NUMERIC t TAG", true),
            ("SCHEMA n NUMERIC SORTABLE", "SCHEMA n NUMERIC SORTABLE UNF", true),
            (&vector("FLAT 6 DIM 2"), &vector("HNSW 8 M 8 DIM 2"), true),
            (&vector("FLAT 6 DIM 2"), &vector("FLAT 6 DIM 3"), false),
            ("SCHEMA t TEXT", "SCHEMA t TEXT NOSTEM", false),
            ("SCHEMA t TEXT", "STOPWORDS 0 SCHEMA t TEXT", false),
            ("SCHEMA t TAG", "SCHEMA t TAG SEPARATOR ;", false),
            ("SCHEMA t TAG", "PREFIX 1 a SCHEMA t TAG", false),
            ("SCHEMA t GEO", "SCHEMA t AS t geo", true),
            ("SCHEMA t GEO", "SCHEMA t NUMERIC", false),
            ("SCHEMA t GEOSHAPE", "SCHEMA t GEOSHAPE", false),
        ] {
            assert_eq!(index(one).is_like(&index(other)), is_like, "{one} and {other}");
        }
    }

    #[test]
    fn a_shown_name_keeps_its_letters_and_marks_its_cut() {
        assert_eq!(shown("café\n\"".as_bytes()), r#"café\n\""#);
        assert_eq!(shown(b"a\xffb"), r"a\xffb");
        assert_eq!(shown("é".repeat(100).as_bytes()), "é".repeat(100));
        assert_eq!(shown("é".repeat(101).as_bytes()), "é".repeat(100) + "...");
    }

    #[test]
    fn a_command_line_is_split_into_the_same_words() {
        let arguments = ["é", "PREFIX", "2", "", "a b", "SCHEMA", "$['t']", "AS", "\"\\", "TAG"];
        let index = Index::of_arguments(&arguments).unwrap();
        let words = crate::backup::split(index.command_line().unwrap().as_bytes()).unwrap();
        assert_eq!(words, index.command().unwrap());
    }

    #[test]
    fn added_fields_count_once() {
        let fields = owned(&["$.n", "AS", "n", "NUMERIC"]);
        let once = index("ON JSON SCHEMA $.t TAG").with_fields(&fields);
        assert_eq!(once, index("ON JSON SCHEMA $.t TAG $.n AS n NUMERIC"));
        assert_eq!(once.with_fields(&fields), once);
        let alter = once.alteration_of(&index("ON JSON SCHEMA $.t TAG")).unwrap();
        assert_eq!(alter.join(&b' '), b"FT.ALTER i SCHEMA ADD $.n AS n NUMERIC");
        assert_eq!(index("SCHEMA t TAG SORTABLE").alteration_of(&index("SCHEMA t TAG")), None);
        let warning = once.with_fields(&owned(&["$.g", "GEOSHAPE"])).warning();
        let expected = "leaves out the index \"i\": The field type GEOSHAPE is not supported";
        assert_eq!(warning.as_deref(), Some(expected));
    }
}
