//! Rebuilds the definition of an index from the reply to FT.INFO, in either protocol.

use super::{Index, Words, owned};
use crate::answer::Answer;

/// The options of a field that have no value, in an order that Redis accepts.
const FLAGS: [&str; 8] = [
    "NOSTEM",
    "CASESENSITIVE",
    "WITHSUFFIXTRIE",
    "INDEXEMPTY",
    "INDEXMISSING",
    "SORTABLE",
    "UNF",
    "NOINDEX",
];

const UNKNOWN_FORM: &str = "its FT.INFO has an unknown form";

impl Index {
    /// The index that a reply to FT.INFO describes.
    pub fn of_info(name: &[u8], info: &Answer) -> Self {
        let own = member(info, "create_arguments").and_then(|it| texts(it).ok());
        own.and_then(|arguments| Self::of_arguments(&arguments))
            .unwrap_or_else(|| Self::checked(name, definition(info)))
    }
}

fn definition(info: &Answer) -> Result<Words, String> {
    let mut words = Words::new();
    for (name, value) in members(member(info, "index_definition").ok_or(UNKNOWN_FORM)?) {
        let name = text(name)?;
        let option = match &name[..] {
            b"prefixes" => {
                put_list("PREFIX", texts(value)?, &mut words);
                continue;
            }
            b"indexes_all" if text(value)? == b"false" => continue,
            b"key_type" => b"ON".to_vec(),
            b"default_score" => b"SCORE".to_vec(),
            b"default_language" => b"LANGUAGE".to_vec(),
            // The check of the definition refuses it by this name.
            _ => name.to_ascii_uppercase(),
        };
        words.extend([option, text(value)?]);
    }
    if let Some(options) = member(info, "index_options") {
        words.extend(texts(options)?);
    }
    if let Some(stop_words) = member(info, "stopwords_list") {
        put_list("STOPWORDS", texts(stop_words)?, &mut words);
    }
    words.push(b"SCHEMA".to_vec());
    let Some(Answer::Array(fields)) = member(info, "attributes") else {
        return Err(UNKNOWN_FORM.to_owned());
    };
    for field in fields {
        put_field(&flat(field)?, &mut words)?;
    }
    Ok(words)
}

/// `described` has the names and values of a field, and its flags.
fn put_field(described: &[Vec<u8>], words: &mut Words) -> Result<(), String> {
    let described: Vec<_> = described.iter().map(Vec::as_slice).collect();
    let [b"identifier", identifier, b"attribute", name, b"type", kind, ref options @ ..] =
        described[..]
    else {
        return Err(UNKNOWN_FORM.to_owned());
    };
    words.extend(owned(&[identifier, b"AS", name, kind]));
    let mut options = options.iter().copied();
    let mut flags = Vec::new();
    let mut algorithm = None;
    let mut shape = Words::new();
    while let Some(option) = options.next() {
        let mut value = || options.next().ok_or(UNKNOWN_FORM);
        match option {
            b"WEIGHT" | b"SEPARATOR" => match value()? {
                // The tags of a JSON document are not split by default.
                b"" => (),
                value => words.extend(owned(&[option, value])),
            },
            b"algorithm" => algorithm = Some(value()?),
            b"data_type" => shape.extend(owned(&[b"TYPE", value()?])),
            b"dim" | b"distance_metric" | b"M" | b"ef_construction" | b"ef_runtime" => {
                shape.extend([option.to_ascii_uppercase(), value()?.to_vec()]);
            }
            _ if FLAGS.iter().any(|flag| flag.as_bytes() == option) => flags.push(option),
            _ => return Err(format!("the option {} is not supported", option.escape_ascii())),
        }
    }
    if kind == b"VECTOR" {
        let algorithm = algorithm.ok_or("its FT.INFO does not describe its vectors")?;
        put_list(algorithm, shape, words);
    }
    words.extend(
        FLAGS.iter().map(|it| it.as_bytes()).filter(|it| flags.contains(it)).map(Vec::from),
    );
    Ok(())
}

fn put_list(option: impl AsRef<[u8]>, items: Words, words: &mut Words) {
    words.extend([option.as_ref().to_vec(), items.len().to_string().into_bytes()]);
    words.extend(items);
}

/// A field as RESP2 has it. In RESP3, its flags are the value of a pair.
fn flat(field: &Answer) -> Result<Words, String> {
    let Answer::Map(pairs) = field else { return texts(field) };
    let mut words = Words::new();
    for (name, value) in pairs {
        match text(name)? {
            name if name == b"flags" => words.extend(texts(value)?),
            name => words.extend([name, text(value)?]),
        }
    }
    Ok(words)
}

fn members(map: &Answer) -> Vec<(&Answer, &Answer)> {
    match map {
        Answer::Array(items) => items.chunks_exact(2).map(|pair| (&pair[0], &pair[1])).collect(),
        Answer::Map(pairs) => pairs.iter().map(|(name, value)| (name, value)).collect(),
        _ => Vec::new(),
    }
}

fn member<'a>(map: &'a Answer, wanted: &str) -> Option<&'a Answer> {
    let is_wanted = |name| text(name).is_ok_and(|name| name == wanted.as_bytes());
    members(map).into_iter().find(|(name, _)| is_wanted(name)).map(|(_, value)| value)
}

fn texts(list: &Answer) -> Result<Words, String> {
    match list {
        Answer::Array(items) | Answer::Set(items) => items.iter().map(text).collect(),
        _ => Err(UNKNOWN_FORM.to_owned()),
    }
}

fn text(answer: &Answer) -> Result<Vec<u8>, String> {
    match answer {
        Answer::Simple(text) | Answer::Double(text) => Ok(text.clone().into_bytes()),
        Answer::Integer(number) => Ok(number.to_string().into_bytes()),
        Answer::Bulk(bytes) => Ok(bytes.clone()),
        _ => Err(UNKNOWN_FORM.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::indexes::tests::index;

    fn list(line: &str) -> Vec<Answer> {
        line.split(' ').map(|word| Answer::Simple(word.to_owned())).collect()
    }

    /// A reply in RESP2 with the prefix `k:`, these pairs of its definition, and one field.
    fn info(pairs: &str, field: &str) -> Answer {
        let named = |name, items| [list(name), vec![Answer::Array(items)]].concat();
        let definition = [named("prefixes", list("k:")), list(pairs)].concat();
        let field = Answer::Array(list(&format!("identifier f attribute g type {field}")));
        Answer::Array(
            [named("index_definition", definition), named("attributes", vec![field])].concat(),
        )
    }

    #[test]
    fn a_reply_gives_the_definition_or_the_option_that_is_missing_here() {
        let hash = "key_type HASH default_score 1";
        let vector = "VECTOR algorithm HNSW data_type FLOAT64 dim 2 distance_metric IP M 16";
        for (pairs, field, expected) in [
            (hash, "TEXT WEIGHT 5 SORTABLE NOSTEM", Ok("TEXT WEIGHT 5 NOSTEM SORTABLE")),
            (hash, "TAG SEPARATOR ; CASESENSITIVE", Ok("TAG SEPARATOR ; CASESENSITIVE")),
            ("key_type HASH indexes_all false", "TAG SEPARATOR ", Ok("TAG")),
            (hash, vector, Ok("VECTOR HNSW 6 TYPE FLOAT64 DIM 2 DISTANCE_METRIC IP")),
            (hash, "VECTOR", Err("its FT.INFO does not describe its vectors")),
            (hash, "GEO", Err("The field type GEO is not supported")),
            (hash, "TEXT NEW", Err("the option NEW is not supported")),
            (hash, "TEXT WEIGHT", Err(UNKNOWN_FORM)),
            ("key_type HASH filter @n>1", "TAG", Err("FILTER is not supported")),
            ("default_language german", "TAG", Err("The language GERMAN is not supported")),
        ] {
            let found = Index::of_info(b"i", &info(pairs, field));
            match expected {
                Ok(kind) => {
                    let expected = index(&format!("PREFIX 1 k: SCHEMA f AS g {kind}"));
                    assert!(found.is_like(&expected), "{field}: {found:?}");
                }
                Err(why) => assert_eq!(found, Index::left_out(b"i", why), "{field}"),
            }
        }
    }
}
