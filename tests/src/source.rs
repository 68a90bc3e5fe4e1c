//! Rust source for the tidy checks: code without comments, strings and tests.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use crate::cargo::root;

/// One source file.
#[derive(Debug)]
pub struct Source {
    /// Its path from the root of the workspace.
    pub path: PathBuf,
    /// The whole text.
    pub text: String,
    /// The text with comments and the contents of literals blanked, line by line.
    pub code: String,
    /// `code` without everything that is compiled only for tests.
    pub shipped: String,
    /// The offsets of the line breaks, which are the same in all three.
    breaks: Vec<usize>,
}

/// The folders with the members of the workspace.
pub const ALL: [&str; 4] = ["core", "node", "sim", "tests"];

/// All source files below some folders, in order. Each file is read only once.
pub fn sources(folders: &[&str]) -> Vec<&'static Source> {
    static SOURCES: LazyLock<Vec<Source>> = LazyLock::new(|| {
        let mut paths = Vec::new();
        for folder in ALL {
            collect(&root().join(folder), "rs", &mut paths);
        }
        paths.sort();
        paths.iter().map(|path| Source::read(path)).collect()
    });
    let below = |folder: &&str| {
        let found: Vec<_> = SOURCES.iter().filter(|it| it.path.starts_with(folder)).collect();
        assert!(!found.is_empty(), "{folder} has source to check");
        found
    };
    folders.iter().flat_map(below).collect()
}

/// The paths of all scenarios from the root of the workspace, in order.
pub fn scenarios() -> Vec<PathBuf> {
    let mut paths = Vec::new();
    collect(&root().join("scenarios"), "scn", &mut paths);
    paths.sort();
    paths.iter().map(|path| path.strip_prefix(root()).expect("it is below").into()).collect()
}

fn collect(directory: &Path, extension: &str, paths: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).expect("members are directories") {
        let path = entry.expect("directories can be read").path();
        if path.is_dir() {
            if path.file_name().is_some_and(|name| name != "target" && name != "generated") {
                collect(&path, extension, paths);
            }
        } else if path.extension().is_some_and(|its| its == extension) {
            paths.push(path);
        }
    }
}

impl Source {
    fn read(path: &Path) -> Self {
        let text = fs::read_to_string(path).expect("source is text");
        let path = path.strip_prefix(root()).expect("members stand in the root").to_path_buf();
        Self::new(path, text)
    }

    /// A file with this text.
    pub fn new(path: PathBuf, text: String) -> Self {
        let code = blank_literals(&text);
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let in_tests = path
            .components()
            .any(|part| part.as_os_str() == "tests" || part.as_os_str() == "benches");
        let is_test = in_tests || name == "tests.rs" || name.ends_with("_tests.rs");
        let shipped = if is_test { String::new() } else { blank_tests(&code) };
        let breaks = text.match_indices('\n').map(|(at, _)| at).collect();
        Self { path, text, code, shipped, breaks }
    }

    fn line_of(&self, at: usize) -> usize {
        self.breaks.partition_point(|end| *end < at) + 1
    }

    /// Uses of a word in shipped code: (line, rest of the line from the word on).
    pub fn shipped_uses(&self, word: &str) -> Vec<(usize, &str)> {
        let place = |at: usize| {
            let rest = self.shipped[at..].lines().next().unwrap_or_default();
            (self.line_of(at), rest)
        };
        words(&self.shipped, word).map(place).collect()
    }

    /// All paths in shipped code that start at the root of the crate: (line, first part). `use
    /// crate::{ids::Term, time::Now}` gives `ids` and `time`.
    pub fn crate_paths(&self) -> Vec<(usize, String)> {
        let mut paths = Vec::new();
        for at in words(&self.shipped, "crate") {
            let Some(rest) = self.shipped[at + 5..].strip_prefix("::") else { continue };
            let line = self.line_of(at);
            if let Some(partition) = rest.strip_prefix('{') {
                paths.extend(heads_in_braces(partition).into_iter().map(|head| (line, head)));
            } else {
                paths.push((line, head(rest)));
            }
        }
        paths
    }
}

/// The first parts of the paths in `a::b, c::{d, e}, f}...`.
fn heads_in_braces(list: &str) -> Vec<String> {
    let mut heads = Vec::new();
    let mut depth = 0_u32;
    let mut fresh = true;
    for (at, c) in list.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth == 0 => break,
            '}' => depth -= 1,
            ',' if depth == 0 => fresh = true,
            _ if fresh && !c.is_whitespace() => {
                heads.push(head(&list[at..]));
                fresh = false;
            }
            _ => {}
        }
    }
    heads
}

fn head(path: &str) -> String {
    path.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect()
}

/// Byte offsets of a whole word.
fn words<'a>(text: &'a str, word: &'a str) -> impl Iterator<Item = usize> + 'a {
    let part = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    let bytes = text.as_bytes();
    text.match_indices(word).map(|(at, _)| at).filter(move |&at| {
        let before = at == 0 || !part(bytes[at - 1]) || !part(word.as_bytes()[0]);
        let end = at + word.len();
        let after =
            end == bytes.len() || !part(bytes[end]) || !part(word.as_bytes()[word.len() - 1]);
        before && after
    })
}

fn matching_brace(bytes: &[u8], open: usize) -> usize {
    let mut depth = 0_u32;
    for (place, &byte) in bytes.iter().enumerate().skip(open) {
        match byte {
            b'{' => depth += 1,
            b'}' => depth -= 1,
            _ => {}
        }
        if depth == 0 {
            return place;
        }
    }
    panic!("source that compiles closes its braces");
}

/// Blanks each item after `#[cfg(test)]`.
fn blank_tests(code: &str) -> String {
    let mut bytes = code.as_bytes().to_vec();
    for (at, _) in code.match_indices("#[cfg(test)]") {
        let mut end = at;
        let stop = code[at..].find([';', '{']).map_or(code.len() - 1, |found| at + found);
        if bytes[stop] == b'{' {
            end = matching_brace(code.as_bytes(), stop);
        } else if stop > end {
            end = stop;
        }
        blank(&mut bytes, at, end + 1);
    }
    String::from_utf8(bytes).expect("blanking keeps whole characters")
}

/// Blanks comments and the contents of literals. Line breaks stay.
fn blank_literals(text: &str) -> String {
    let mut bytes = text.as_bytes().to_vec();
    let mut at = 0;
    while at < bytes.len() {
        let rest = &text.as_bytes()[at..];
        let end = at
            + match rest {
                [b'/', b'/', ..] => rest.iter().position(|&b| b == b'\n').unwrap_or(rest.len()),
                [b'/', b'*', ..] => block_comment(rest),
                [b'"', ..] => string(rest),
                [b'r', b'"' | b'#', ..] if !follows_word(text.as_bytes(), at) => raw_string(rest),
                [b'\'', ..] => character(rest),
                _ => {
                    at += 1;
                    continue;
                }
            };
        blank(&mut bytes, at, end);
        at = end;
    }
    String::from_utf8(bytes).expect("literals are blanked whole")
}

fn blank(bytes: &mut [u8], start: usize, end: usize) {
    for byte in &mut bytes[start..end] {
        if *byte != b'\n' {
            *byte = b' ';
        }
    }
}

fn follows_word(bytes: &[u8], at: usize) -> bool {
    // `br"..."` is a raw string too. After any other letter, the `r` belongs to a name.
    let part = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    match at.checked_sub(1).map(|before| bytes[before]) {
        Some(b'b') => at >= 2 && part(bytes[at - 2]),
        Some(byte) => part(byte),
        None => false,
    }
}

fn block_comment(rest: &[u8]) -> usize {
    let mut depth = 0_u32;
    let mut at = 0;
    while at < rest.len() {
        match &rest[at..] {
            [b'/', b'*', ..] => {
                depth += 1;
                at += 2;
            }
            [b'*', b'/', ..] => {
                depth -= 1;
                at += 2;
            }
            _ => at += 1,
        }
        if depth == 0 {
            return at;
        }
    }
    rest.len()
}

fn string(rest: &[u8]) -> usize {
    let mut at = 1;
    while at < rest.len() && rest[at] != b'"' {
        at += if rest[at] == b'\\' { 2 } else { 1 };
    }
    (at + 1).min(rest.len())
}

fn raw_string(rest: &[u8]) -> usize {
    let hashes = rest[1..].iter().take_while(|&&byte| byte == b'#').count();
    if rest.get(1 + hashes) != Some(&b'"') {
        // `r#name`.
        return 2;
    }
    let mut close = vec![b'"'];
    close.resize(1 + hashes, b'#');
    let body = 2 + hashes;
    let found = rest[body..].windows(close.len()).position(|window| window == close);
    found.map_or(rest.len(), |found| body + found + close.len())
}

/// The length of a character literal, or 1 for the quote of a lifetime.
fn character(rest: &[u8]) -> usize {
    if rest.get(1) == Some(&b'\\') {
        let close = rest[3..].iter().position(|&byte| byte == b'\'');
        return close.map_or(rest.len(), |found| found + 4);
    }
    let first = std::str::from_utf8(&rest[1..rest.len().min(5)]);
    let text = first.unwrap_or_else(|error| {
        std::str::from_utf8(&rest[1..=error.valid_up_to()]).unwrap_or_default()
    });
    let length = text.chars().next().map_or(1, char::len_utf8);
    if rest.get(1 + length) == Some(&b'\'') { length + 2 } else { 1 }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(text: &str) -> Source {
        Source::new(PathBuf::from("core/src/x.rs"), text.to_owned())
    }

    #[test]
    fn comments_and_literals_are_not_code() {
        let text =
            "a /* x /* y */ z */ b // c\n\"d\\\"e\" r#\"f\"g\"# 'h' '\\'' 'l: 'é' r#type br\"i\" j";
        let code = source(text).code;
        let left: Vec<&str> = code.split_whitespace().collect();
        assert_eq!(left, ["a", "b", "l:", "type", "b", "j"]);
        assert_eq!(code.lines().count(), 2, "lines stay where they are");
    }

    #[test]
    fn paths_are_found_in_braces_but_not_in_tests() {
        let text = "use crate::{ids::{A, B}, time::Now};\nfn f() { crate::wal::g() }\n\
                    #[cfg(test)]\nmod tests { use crate::raft::X; }\n#[cfg(test)]\nmod more;\nuse crate::bytes;";
        let found: Vec<String> =
            source(text).crate_paths().into_iter().map(|(_, head)| head).collect();
        assert_eq!(found, ["ids", "time", "wal", "bytes"]);
    }
}
