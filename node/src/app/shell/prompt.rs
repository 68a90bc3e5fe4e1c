//! The prompt: an editor with history, completion and hints on a terminal, plain lines from a pipe.

use std::borrow::Cow;
use std::io::{self, BufRead as _, BufReader, IsTerminal as _};
use std::path::PathBuf;

use driftless::unicode;
use driftless_core::command::Spec;
use rustyline::completion::{Completer, Pair};
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::Validator;
use rustyline::{Config, Context, Editor, Helper};

/// Largest number of lines in the history.
const MAX_HISTORY: usize = 1_000;

/// A command for completion and hints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Word {
    /// In lower case.
    pub(crate) name: String,
    /// Its arguments, for a hint.
    pub(crate) usage: String,
}

impl Word {
    /// A row of the command table.
    pub(crate) fn of(spec: &Spec) -> Self {
        Self { name: spec.name.to_owned(), usage: super::help::usage(spec) }
    }
}

/// Finds keys that begin with the typed letters.
pub(crate) type Names = Box<dyn Fn(&str) -> Vec<String>>;

/// The source of lines.
pub(crate) enum Prompt {
    /// A terminal.
    Terminal { text: String, editor: Box<Editor<Assistant, FileHistory>>, history: Option<PathBuf> },
    /// A pipe or a file.
    Pipe(io::Split<BufReader<Box<dyn io::Read>>>),
    /// A pipe or a file that could not be read to its end.
    Failed,
}

/// Helps while a line is typed.
pub(crate) struct Assistant {
    words: Vec<Word>,
    names: Names,
}

impl Prompt {
    /// A prompt with this text. `words` and `names` complete lines.
    pub(crate) fn new(text: &str, words: Vec<Word>, names: Names) -> Self {
        if io::stdin().is_terminal()
            && let Ok(editor) = editor(words, names)
        {
            let history = history_file();
            let mut editor = Box::new(editor);
            if let Some(path) = &history {
                // The file does not exist at first.
                let _ = editor.load_history(path);
            }
            return Self::Terminal { text: text.to_owned(), editor, history };
        }
        let input: Box<dyn io::Read> = Box::new(unicode::reader(io::stdin().lock()));
        Self::Pipe(BufReader::new(input).split(b'\n'))
    }

    /// Changes the text before the next lines.
    pub(crate) fn set_text(&mut self, new: String) {
        if let Self::Terminal { text, .. } = self {
            *text = new;
        }
    }

    /// Whether lines are typed on a terminal.
    pub(crate) fn is_terminal(&self) -> bool {
        matches!(self, Self::Terminal { .. })
    }

    /// Whether the input has ended with an error.
    pub(crate) fn has_failed(&self) -> bool {
        matches!(self, Self::Failed)
    }

    /// The next line that is no comment; `None` at the end.
    pub(crate) fn line(&mut self) -> Option<Vec<u8>> {
        std::iter::from_fn(|| self.read()).find(|line| !line.trim_ascii_start().starts_with(b"#"))
    }

    fn read(&mut self) -> Option<Vec<u8>> {
        match self {
            Self::Failed => None,
            Self::Pipe(lines) => {
                let line = lines.next()?;
                line.inspect_err(|error| {
                    eprintln!("Error: {error}");
                    *self = Self::Failed;
                })
                .ok()
            }
            Self::Terminal { text, editor, history } => loop {
                match editor.readline(text) {
                    Ok(line) => {
                        // The history has no passwords.
                        if !tells_password(&line) {
                            let _ = editor.add_history_entry(&line);
                            if let Some(path) = history {
                                let _ = editor.save_history(path);
                            }
                        }
                        return Some(line.into_bytes());
                    }
                    // Ctrl-C drops the line.
                    Err(ReadlineError::Interrupted) => (),
                    Err(_) => return None,
                }
            },
        }
    }
}

fn editor(words: Vec<Word>, names: Names) -> rustyline::Result<Editor<Assistant, FileHistory>> {
    let config = Config::builder().max_history_size(MAX_HISTORY)?.auto_add_history(false).build();
    let mut editor = Editor::with_config(config)?;
    editor.set_helper(Some(Assistant { words, names }));
    Ok(editor)
}

fn history_file() -> Option<PathBuf> {
    let named = crate::app::process::arguments::variable(crate::app::process::arguments::HISTORY);
    named.or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".driftless_history")))
}

impl Helper for Assistant {}
impl Validator for Assistant {}

impl Completer for Assistant {
    type Candidate = Pair;

    fn complete(
        &self,
        line: &str,
        at: usize,
        _context: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        let typed = &line[..at];
        let start = typed.rfind(char::is_whitespace).map_or(0, |space| space + 1);
        let begun = &typed[start..];
        let found: Vec<String> = if typed[..start].trim().is_empty() {
            let begun = begun.to_ascii_lowercase();
            let known = self.words.iter().filter(|word| word.name.starts_with(&begun));
            known.map(|word| word.name.clone()).collect()
        } else {
            (self.names)(begun)
        };
        let pair = |name: String| Pair { display: name.clone(), replacement: name };
        Ok((start, found.into_iter().map(pair).collect()))
    }
}

impl Hinter for Assistant {
    type Hint = String;

    fn hint(&self, line: &str, at: usize, _context: &Context<'_>) -> Option<String> {
        hint(&self.words, &line[..at]).filter(|_| at == line.len())
    }
}

/// The arguments of the command that are not typed yet.
fn hint(words: &[Word], line: &str) -> Option<String> {
    if !line.ends_with(' ') {
        return None;
    }
    let mut typed = line.split_whitespace();
    let name = typed.next()?.to_ascii_lowercase();
    let word = words.iter().find(|word| word.name == name)?;
    let left: Vec<_> = word.usage.split_whitespace().skip(typed.count()).collect();
    (!left.is_empty()).then(|| left.join(" "))
}

impl Highlighter for Assistant {
    fn highlight_hint<'h>(&self, hint: &'h str) -> Cow<'h, str> {
        Cow::Owned(format!("\x1b[2m{hint}\x1b[0m"))
    }
}

/// Whether a line may hold a password.
fn tells_password(line: &str) -> bool {
    let lower = line.to_ascii_lowercase();
    let mut words = lower.split_whitespace().map(|word| word.trim_matches(['"', '\'']));
    match words.next() {
        Some("auth" | "hello") => true,
        Some("acl") => words.next() == Some("setuser"),
        Some("config") => words.any(|word| word == "requirepass"),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hint_shows_missing_arguments() {
        let usage = "key value [NX|XX]".to_owned();
        let words = [Word { name: "set".to_owned(), usage }];
        for (line, expected) in [
            ("set ", Some("key value [NX|XX]")),
            ("SET a ", Some("value [NX|XX]")),
            ("set a 1 NX ", None),
            ("set", None),
            ("fly ", None),
            (" ", None),
        ] {
            assert_eq!(hint(&words, line).as_deref(), expected, "{line:?}");
        }
    }

    #[test]
    fn lines_with_passwords_are_known() {
        for line in
            ["AUTH x", " auth a b", "HELLO 3 AUTH a b", "acl  SetUser bob >x", "\"acl\"\tsetuser"]
        {
            assert!(tells_password(line), "{line}");
        }
        assert!(tells_password("CONFIG SET requirepass x"));
        for line in ["", "GET auth", "ACL LIST", "author"] {
            assert!(!tells_password(line), "{line}");
        }
    }
}
