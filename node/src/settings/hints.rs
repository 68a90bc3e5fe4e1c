//! Guesses at what a user meant by a wrong name, or by a file that is not TOML.

use super::table::ROWS;

/// Directives of Redis, and the settings that take their place. Rows name further ones.
const OF_REDIS: [(&str, &str); 8] = [
    ("appendfsync", "fsync"),
    ("appendonly", "fsync"),
    ("dir", "data-dir"),
    ("replicaof", "peers"),
    ("requirepass", "password"),
    ("tls-ca-cert-file", "tls-ca"),
    ("tls-cert-file", "tls-cert"),
    ("tls-key-file", "tls-key"),
];

/// The setting that takes the place of a directive of Redis, if it has another name.
pub fn in_place_of(directive: &str) -> Option<&'static str> {
    let of_rows = ROWS.iter().filter_map(|row| Some((row.redis?, row.name)));
    of_rows.chain(OF_REDIS).find(|(known, _)| *known == directive).map(|(_, name)| name)
}

/// The setting that a wrong name most likely stands for, if any is like it.
pub fn nearest(wrong: &str) -> Option<&'static str> {
    let wrong = wrong.to_ascii_lowercase().replace('_', "-");
    let of_rows = ROWS.iter().flat_map(|row| [row.redis, Some(row.name)].map(|it| (it, row.name)));
    let names = of_rows.filter_map(|(known, name)| Some((known?, name))).chain(OF_REDIS);
    let edits = |known: &str| match known.strip_prefix(&wrong) {
        Some("-ms" | "-s") => 1,
        _ => strsim::levenshtein(&wrong, known),
    };
    let (edits, name) = names.map(|(known, name)| (edits(known), name)).min()?;
    (edits <= wrong.len().div_ceil(4)).then_some(name)
}

/// Explains a line that is not TOML, if it comes from another kind of file.
pub(super) fn other_format(line: &str) -> Option<String> {
    if line.contains(['\u{a0}', '“', '”']) {
        return Some("use plain spaces and quotes, not those of a word processor".to_owned());
    }
    let line = line.trim();
    let is_in_name = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    let (name, rest) = line.split_at(line.find(|letter| !is_in_name(letter))?);
    let is_variable = name == "export" || ROWS.iter().any(|row| row.variable == name);
    let is_bare = |value: &str| value.starts_with(|it: char| !"\"'[{".contains(it));
    let kind = match rest.trim_start().split_at_checked(1)? {
        ("{", _) if name.is_empty() => "JSON",
        _ if name.is_empty() => return None,
        _ if is_variable || name.starts_with("DRIFTLESS_") => "a file of variables",
        ("=", value) if is_bare(value.trim()) => {
            return Some(format!("{name}: put the value in double quotes, unless it is a number"));
        }
        ("=", _) => return None,
        (":", _) => "YAML",
        _ => "a file of Redis",
    };
    let command = if kind.ends_with("Redis") { "translate" } else { "list" };
    Some(format!(
        "this looks like {kind}, but settings are TOML, such as `port = 6379`: see `driftless \
         config {command}`"
    ))
}
