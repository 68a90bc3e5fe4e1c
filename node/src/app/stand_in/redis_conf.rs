//! Reads the directives of a command line, of its file and of the standard input, as Redis does.

use std::env;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use driftless::unicode;
use driftless_core::resp::{ArgsBuffer, Parsed, parse};
use glob::{MatchOptions, Pattern, glob_with};
use serde::{Deserialize, Serialize};

/// Files that include each other end at this depth.
const MAX_DEPTH: usize = 8;
const COMMAND_LINE: &str = "the command line";

/// One line of a file, or one flag with its values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Directive {
    /// Where it stands, for errors.
    pub(crate) place: String,
    /// In small letters.
    pub(crate) name: String,
    pub(crate) values: Vec<String>,
}

/// All directives in their order: the file, the standard input, and then the flags. Includes are
/// replaced by their contents, and each `dir` is absolute.
pub(crate) fn read(mut words: &[OsString]) -> Result<Vec<Directive>, String> {
    let dir = env::current_dir().map_err(|error| format!("the working directory: {error}"))?;
    let mut reader = Reader { dir, enters_dirs: true, ..Reader::default() };
    let mut reads_input = false;
    if let [first, rest @ ..] = words
        && (first == "-" || !first.as_bytes().starts_with(b"-"))
    {
        words = rest;
        reads_input = first == "-";
        if !reads_input {
            reader.files(first.to_str().ok_or("the name of a file is not UTF-8")?, 0)?;
        }
    }
    if let [rest @ .., last] = words
        && last == "-"
    {
        words = rest;
        reads_input = true;
    }
    if reads_input {
        reader.text("the standard input", io::stdin(), 0)?;
    }
    for flag in flags(words).map_err(|problem| format!("{COMMAND_LINE}: {problem}"))? {
        reader.add(COMMAND_LINE.to_owned(), flag, 0)?;
    }
    Ok(reader.directives)
}

/// The directives of a file that may be from another machine, and the wildcards that match no file.
/// Relative includes begin at its folder, and each `dir` stays as it is written.
pub(crate) fn read_copy(path: &Path) -> Result<(Vec<Directive>, Vec<String>), String> {
    let mut reader = Reader { dir: path.with_file_name(""), ..Reader::default() };
    reader.file(path, 0)?;
    Ok((reader.directives, reader.unmatched))
}

/// The words of a line. The rules are those of inline commands: a quote may begin within a word,
/// as in `>"two words"`.
pub(crate) fn split(line: &[u8]) -> Result<Vec<String>, &'static str> {
    // The space keeps a line with `*` from being taken for an array.
    let line = [b" ", line, b"\n"].concat();
    let mut buffer = ArgsBuffer::default();
    match parse(&line, &mut buffer, usize::MAX) {
        Ok(Parsed::Command { used }) if used == line.len() => {
            buffer.args(&line).iter().map(text_of).collect()
        }
        _ => Err("unbalanced quotes"),
    }
}

fn text_of(word: &[u8]) -> Result<String, &'static str> {
    String::from_utf8(word.to_vec()).map_err(|_| "a value is not UTF-8")
}

/// The words of each flag. The argument behind a name is its value, even if it begins with `--`.
fn flags(words: &[OsString]) -> Result<Vec<Vec<String>>, &'static str> {
    let mut flags = Vec::<Vec<String>>::new();
    let mut needs_value = false;
    for word in words {
        let name = word.as_bytes().strip_prefix(b"--").filter(|_| !needs_value);
        if let Some(name) = name {
            let flag = split(name)?;
            needs_value = flag.len() == 1 && !flag[0].eq_ignore_ascii_case("save");
            flags.push(flag);
        } else {
            let flag = flags.last_mut().ok_or("only the first argument may be a file")?;
            flag.push(text_of(word.as_bytes())?);
            needs_value = false;
        }
    }
    for flag in &mut flags {
        if matches!(&flag[..], [name] if name.eq_ignore_ascii_case("save")) {
            flag.push(String::new());
        }
    }
    Ok(flags)
}

#[derive(Default)]
struct Reader {
    /// Relative paths begin here.
    dir: PathBuf,
    /// Whether each `dir` changes that directory, as it does in Redis.
    enters_dirs: bool,
    directives: Vec<Directive>,
    unmatched: Vec<String>,
}

impl Reader {
    /// Reads the files of a name, which may have wildcards, in the order of Redis.
    fn files(&mut self, name: &str, depth: usize) -> Result<(), String> {
        if !name.contains(['*', '?', '[']) {
            return self.file(&self.dir.join(name), depth);
        }
        let pattern = Path::new(&Pattern::escape(&self.dir.to_string_lossy())).join(name);
        let options = MatchOptions { require_literal_leading_dot: true, ..MatchOptions::new() };
        let found = glob_with(&pattern.to_string_lossy(), options);
        let mut found = found.map_err(|error| format!("{name}: {}", error.msg))?.peekable();
        if found.peek().is_none() {
            self.unmatched.push(name.to_owned());
        }
        for path in found {
            self.file(&path.map_err(|error| format!("{name}: {error}"))?, depth)?;
        }
        Ok(())
    }

    fn file(&mut self, path: &Path, depth: usize) -> Result<(), String> {
        let place = path.display().to_string();
        // Docker makes a folder in place of a missing file that it mounts, and Redis takes that.
        if path.is_dir() && self.enters_dirs {
            eprintln!("driftless: {place} is a folder, and so has no directives");
            return Ok(());
        }
        let file = File::open(path).map_err(|error| format!("cannot open {place}: {error}"))?;
        self.text(&place, file, depth)
    }

    /// Comments may have any encoding.
    fn text(&mut self, source: &str, input: impl Read, depth: usize) -> Result<(), String> {
        let text = unicode::read_bytes(input).map_err(|error| format!("{source}: {error}"))?;
        let lines = text
            .split(|byte| *byte == b'\n')
            .flat_map(|line| line.strip_suffix(b"\r").unwrap_or(line).split(|byte| *byte == b'\r'));
        for (number, line) in (1..).zip(lines) {
            if !line.trim_ascii_start().starts_with(b"#") {
                let place = format!("{source}, line {number}");
                let words = split(line).map_err(|problem| format!("{place}: {problem}"))?;
                self.add(place, words, depth)?;
            }
        }
        Ok(())
    }

    fn add(&mut self, place: String, words: Vec<String>, depth: usize) -> Result<(), String> {
        let mut words = words.into_iter();
        let Some(name) = words.next().map(|name| name.to_ascii_lowercase()) else { return Ok(()) };
        let mut values: Vec<_> = words.collect();
        match (name.as_str(), &mut values[..]) {
            ("include", [_]) if depth == MAX_DEPTH => {
                return Err(format!("{place}: the files include each other"));
            }
            ("include", [path]) => return self.files(path, depth + 1),
            ("dir", [path]) if self.enters_dirs => {
                let found = fs::canonicalize(self.dir.join(&*path));
                self.dir = found.map_err(|error| format!("{place}: dir {path}: {error}"))?;
                *path = text_of(self.dir.as_os_str().as_bytes())?;
            }
            _ => (),
        }
        self.directives.push(Directive { place, name, values });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_grouped_as_in_redis() {
        let cases: [(&[&str], &str); _] = [
            (&["--port", "1", "--bind", "a", "b"], "port|1 bind|a|b"),
            (&["--save 60 1", "--port", "1"], "save|60|1 port|1"),
            (&["--save", "--port", "1", "--save"], "save| port|1 save|"),
            (&["--requirepass", "--port", "1"], "requirepass|--port|1"),
            (&["--requirepass", "a \"b"], "requirepass|a \"b"),
        ];
        for (words, wanted) in cases {
            let flags = flags(&words.iter().map(OsString::from).collect::<Vec<_>>()).unwrap();
            assert_eq!(flags.iter().map(|it| it.join("|")).collect::<Vec<_>>().join(" "), wanted);
        }
    }

    #[test]
    fn a_quote_may_begin_within_a_word() {
        assert_eq!(split(br#"user a >"b c" ~'*'"#).unwrap(), ["user", "a", ">b c", "~*"]);
        assert_eq!(split(b"requirepass a\"b"), Err("unbalanced quotes"));
        assert_eq!(split(b"*1").unwrap(), ["*1"]);
    }
}
