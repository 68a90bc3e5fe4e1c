//! Rebuilds the definition of an index from the reply to FT.INFO, of Redis or Valkey, in either
//! protocol.

use super::valkey::TextOptions;
use super::{Index, Words, owned, put_line, put_list};
use crate::reply::Reply;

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
    /// The index that a reply to FT.INFO describes, if Driftless has sent that.
    pub fn of_own_info(info: &Reply) -> Option<Self> {
        let index = Self::of_arguments(&texts(member(info, "create_arguments")?).ok()?)?;
        // Release 0.7 has no aliases, and so no such member.
        let aliases = member(info, "aliases").map_or(Ok(Words::new()), texts).ok()?;
        Some(index.with_aliases(&aliases))
    }

    /// The index's own name, by a reply to FT.INFO.
    pub fn name_in(info: &Reply) -> Option<Vec<u8>> {
        text(member(info, "index_name")?).ok()
    }

    /// The keys that an index has refused, by a reply to FT.INFO.
    pub fn failures_in(info: &Reply) -> Option<u64> {
        str::from_utf8(&text(member(info, "hash_indexing_failures")?).ok()?).ok()?.parse().ok()
    }

    /// The index that another server's reply describes.
    pub fn of_info(name: &[u8], info: &Reply) -> Self {
        Self::checked(name, definition(info))
    }
}

fn definition(info: &Reply) -> Result<Words, String> {
    let mut words = Words::new();
    let rule = member(info, "index_definition").ok_or(UNKNOWN_FORM)?;
    // Redis leaves a score of 0 out.
    if member(rule, "default_score").is_none() {
        put_line("SCORE 0", &mut words);
    }
    for (name, value) in members(rule) {
        let name = text(name)?;
        let option = match &name[..] {
            b"prefixes" => {
                put_list("PREFIX", texts(value)?, &mut words);
                continue;
            }
            b"indexes_all" if text(value)? == b"false" => continue,
            b"score_field" if text(value)?.is_empty() => continue,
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
    put_valkey_options(info, &mut words)?;
    words.push(b"SCHEMA".to_vec());
    let Some(Reply::Array(fields)) = member(info, "attributes") else {
        return Err(UNKNOWN_FORM.to_owned());
    };
    for field in fields {
        put_field(&flat(field)?, &mut words)?;
    }
    Ok(words)
}

fn put_valkey_options(info: &Reply, words: &mut Words) -> Result<(), String> {
    if let Some(language) = member(info, "language") {
        words.extend([b"LANGUAGE".to_vec(), text(language)?]);
    }
    let Some(punctuation) = member(info, "punctuation") else { return Ok(()) };
    let value = |name| member(info, name).ok_or(UNKNOWN_FORM);
    let options = TextOptions {
        punctuation: &text(punctuation)?,
        shortest_stem: &text(value("min_stem_size")?)?,
        has_offsets: text(value("with_offsets")?)? == b"1",
        stop_words: texts(value("stop_words")?)?,
    };
    options.put(words)
}

/// `described` has the names and values of a field, and its flags.
fn put_field(described: &[Vec<u8>], words: &mut Words) -> Result<(), String> {
    let described: Vec<_> = described.iter().map(Vec::as_slice).collect();
    let [b"identifier", identifier, b"attribute", name, ref options @ ..] = described[..] else {
        return Err(UNKNOWN_FORM.to_owned());
    };
    words.extend(owned(&[identifier, b"AS", name]));
    let mut options = options.iter().copied().peekable();
    let mut flags = Vec::new();
    let mut is_vector = false;
    let mut algorithm = None;
    let mut shape = Words::new();
    while let Some(option) = options.next() {
        let mut value = || options.next().ok_or(UNKNOWN_FORM);
        match name_in_redis(option) {
            b"type" => {
                let kind = value()?;
                is_vector = kind == b"VECTOR";
                words.push(kind.to_vec());
            }
            b"WEIGHT" | b"SEPARATOR" => match value()? {
                // The tags of a JSON document are not split by default.
                b"" => (),
                value => words.extend(owned(&[option, value])),
            },
            // In Valkey, these two begin lists.
            b"index" => (),
            b"algorithm" => algorithm = options.find(|word| *word != b"name"),
            b"data_type" => shape.extend(owned(&[b"TYPE", value()?])),
            name @ (b"dim" | b"distance_metric" | b"M" | b"ef_construction" | b"ef_runtime") => {
                shape.extend([name.to_ascii_uppercase(), value()?.to_vec()]);
            }
            b"user_indexed_memory" | b"size" | b"capacity" | b"block_size" => _ = value()?,
            flag if FLAGS.iter().any(|known| known.as_bytes() == flag) => {
                // Valkey lists each flag, with 0 or 1.
                let value = options.next_if(|word| matches!(*word, b"0" | b"1"));
                flags.extend((value != Some(b"0")).then_some(flag));
            }
            _ => return Err(format!("the option {} is not supported", option.escape_ascii())),
        }
    }
    if is_vector {
        let algorithm = algorithm.ok_or("its FT.INFO does not describe its vectors")?;
        put_list(algorithm, shape, words);
    }
    words.extend(
        FLAGS.iter().map(|it| it.as_bytes()).filter(|it| flags.contains(it)).map(Vec::from),
    );
    Ok(())
}

fn name_in_redis(option: &[u8]) -> &[u8] {
    match option {
        b"dimensions" => b"dim",
        b"m" => b"M",
        b"NO_STEM" => b"NOSTEM",
        b"WITH_SUFFIX_TRIE" => b"WITHSUFFIXTRIE",
        _ => option,
    }
}

/// The words of a field, out of all its lists. In RESP3, its flags are the value of a pair.
fn flat(field: &Reply) -> Result<Words, String> {
    let parts: Vec<&Reply> = match field {
        Reply::Array(items) | Reply::Set(items) => items.iter().collect(),
        Reply::Map(pairs) => {
            let is_kept = |name: &&Reply| !text(name).is_ok_and(|name| name == b"flags");
            pairs
                .iter()
                .flat_map(|(name, value)| [Some(name).filter(is_kept), Some(value)])
                .flatten()
                .collect()
        }
        word => return Ok(vec![text(word)?]),
    };
    Ok(parts.into_iter().map(flat).collect::<Result<Vec<_>, _>>()?.concat())
}

fn members(map: &Reply) -> Vec<(&Reply, &Reply)> {
    match map {
        Reply::Array(items) => {
            items.as_chunks::<2>().0.iter().map(|pair| (&pair[0], &pair[1])).collect()
        }
        Reply::Map(pairs) => pairs.iter().map(|(name, value)| (name, value)).collect(),
        _ => Vec::new(),
    }
}

fn member<'a>(map: &'a Reply, wanted: &str) -> Option<&'a Reply> {
    let is_wanted = |name| text(name).is_ok_and(|name| name == wanted.as_bytes());
    members(map).into_iter().find(|(name, _)| is_wanted(name)).map(|(_, value)| value)
}

fn texts(list: &Reply) -> Result<Words, String> {
    match list {
        Reply::Array(items) | Reply::Set(items) => items.iter().map(text).collect(),
        _ => Err(UNKNOWN_FORM.to_owned()),
    }
}

fn text(reply: &Reply) -> Result<Vec<u8>, String> {
    match reply {
        Reply::Simple(text) | Reply::Double(text) => Ok(text.clone().into_bytes()),
        Reply::Integer(number) => Ok(number.to_string().into_bytes()),
        Reply::Bulk(bytes) => Ok(bytes.clone()),
        _ => Err(UNKNOWN_FORM.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::indexes::tests::index;

    fn list(line: &str) -> Vec<Reply> {
        line.split(' ').map(|word| Reply::Simple(word.to_owned())).collect()
    }

    /// A reply in RESP2 with the prefix `k:`, these pairs of its definition, and one field.
    fn info(pairs: &str, field: &str) -> Reply {
        let named = |name, items| [list(name), vec![Reply::Array(items)]].concat();
        let definition = [named("prefixes", list("k:")), list(pairs)].concat();
        let field = Reply::Array(list(&format!("identifier f attribute g type {field}")));
        Reply::Array(
            [named("index_definition", definition), named("attributes", vec![field])].concat(),
        )
    }

    #[test]
    fn a_reply_gives_the_definition_or_the_option_that_is_missing_here() {
        let hash = "key_type HASH default_score 1";
        let vector = "VECTOR algorithm HNSW data_type FLOAT64 dim 2 distance_metric IP M 16";
        let of_valkey = "VECTOR index capacity 9 dimensions 2 distance_metric IP size 0 data_type \
                         FLOAT32 algorithm name HNSW m 16 ef_construction 200 ef_runtime 10";
        for (pairs, field, expected) in [
            (hash, "TEXT WEIGHT 5 SORTABLE NOSTEM", Ok("TEXT WEIGHT 5 NOSTEM SORTABLE")),
            (hash, "TAG SEPARATOR ; CASESENSITIVE", Ok("TAG SEPARATOR ; CASESENSITIVE")),
            ("default_score 1 indexes_all false", "TAG SEPARATOR ", Ok("TAG")),
            (hash, vector, Ok("VECTOR HNSW 6 TYPE FLOAT64 DIM 2 DISTANCE_METRIC IP")),
            (hash, "TAG SEPARATOR , CASESENSITIVE 0 size 1", Ok("TAG")),
            (hash, "TEXT WITH_SUFFIX_TRIE 0 NO_STEM 1 WEIGHT 1", Ok("TEXT NOSTEM")),
            (hash, of_valkey, Ok("VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC IP")),
            (hash, "VECTOR", Err("its FT.INFO does not describe its vectors")),
            (hash, "GEO SORTABLE", Ok("GEO SORTABLE")),
            (hash, "GEOSHAPE", Err("The field type GEOSHAPE is not supported")),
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
