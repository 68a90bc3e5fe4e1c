//! Reads `commands.grammar`, which has the arguments of each row of the command table.
//!
//! | notation | meaning |
//! |---|---|
//! | `name = ...` | a rule |
//! | `zadd*4: ...` | a row, which is drawn four times as often as others |
//! | `@last` and the like, after the colon | who sends the row: see [`Sender`] |
//! | `NX`, `-1`, `'any text'` | these bytes |
//! | `name` | a rule, or a word that the generator makes up |
//! | `1..9` | a number |
//! | `a+b` | two words, joined to one |
//! | `(a\|b c)`, `[a]` | one of several; something or nothing |
//! | `{a}`, `@{a}` | one to three times; now and then many times |
//! | `#{a}`, `={a}` | with the count in front; as often as the last repetition |
//!
//! In a run with documents, a rule `name_of_documents` often takes the place of `name`.
//! With `goes_on`, a rule `name_going_on` sometimes does.
//!
//! A line that begins with a space continues the one before, and `;` begins a comment.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use driftless_core::command::{self, Spec};

/// The grammar of all commands.
pub static GRAMMAR: LazyLock<Grammar> =
    LazyLock::new(|| Grammar::parse(include_str!("commands.grammar")));

/// Rules and rows.
#[derive(Debug, Default)]
pub struct Grammar {
    pub(super) rules: BTreeMap<&'static str, Part>,
    /// The rows, by their names in the command table.
    pub rows: BTreeMap<&'static str, Row>,
}

/// What the grammar says about a row of the command table.
#[derive(Debug)]
pub struct Row {
    /// That row.
    pub spec: &'static Spec,
    /// Who sends it.
    pub sender: Sender,
    pub(super) weight: usize,
    pub(super) arguments: Part,
}

/// Who sends a command, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sender {
    /// The generator, at any time.
    Any,
    /// `@fails`: the same, but the simulator has only errors for it.
    Fails,
    /// `@last`: the generator, as the last command of a connection.
    Last,
    /// `@wraps`: the generator, around other commands.
    Wraps,
    /// `@others`: other clients, whose checkers have to know of it.
    Others,
    /// `@internal`: engines, which put it into a log.
    Internal,
    /// `@node`: no one, because only a real process can carry it out.
    Node,
}

#[derive(Debug)]
pub(super) enum Part {
    Literal(&'static str),
    Name(&'static str),
    Number(i64, i64),
    Joined(Box<[Part; 2]>),
    Sequence(Vec<Part>),
    Choice(Vec<Part>),
    Repeated(Repeat, Box<Part>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeat {
    Few,
    Many,
    Counted,
    AsBefore,
}

impl Grammar {
    /// Panics at a mistake, since the text is a part of the program.
    fn parse(text: &'static str) -> Self {
        let mut grammar = Self::default();
        let mut rest = text;
        while !rest.is_empty() {
            let ends = |at: &usize| !rest[*at..].starts_with(' ');
            let end = rest.match_indices('\n').map(|(at, _)| at + 1).find(ends);
            let line;
            (line, rest) = rest.split_at(end.unwrap_or(rest.len()));
            match line.split_once(' ') {
                None | Some((";", _)) => {}
                Some((name, body)) => grammar.add(name, body.trim_end()),
            }
        }
        grammar
    }

    fn add(&mut self, name: &'static str, body: &'static str) {
        let Some(name) = name.strip_suffix(':') else {
            self.rules.insert(name, Reader(body.trim_start_matches('=')).sequence());
            return;
        };
        let (name, weight) = name.split_once('*').unwrap_or((name, "1"));
        let (first, rest) = body.split_once(' ').unwrap_or((body, ""));
        let (sender, body) = match first {
            "@fails" => (Sender::Fails, rest),
            "@last" => (Sender::Last, rest),
            "@wraps" => (Sender::Wraps, rest),
            "@others" => (Sender::Others, rest),
            "@internal" => (Sender::Internal, rest),
            "@node" => (Sender::Node, rest),
            _ => (Sender::Any, body),
        };
        let Some(spec) = command::every().find(|spec| spec.name == name) else {
            panic!("the command table has no row {name}");
        };
        let weight = weight.parse().expect("a weight");
        let arguments = Reader(body).sequence();
        self.rows.insert(name, Row { spec, sender, weight, arguments });
    }
}

/// The rest of a line.
struct Reader(&'static str);

impl Reader {
    fn take(&mut self, start: &str) -> bool {
        self.0.strip_prefix(start).map(|rest| self.0 = rest).is_some()
    }

    fn sequence(&mut self) -> Part {
        let mut parts = Vec::new();
        loop {
            self.0 = self.0.trim_start();
            if self.0.is_empty() || self.0.starts_with(['|', ')', ']', '}']) {
                return Part::Sequence(parts);
            }
            let mut part = self.part();
            while self.take("+") {
                part = Part::Joined(Box::new([part, self.part()]));
            }
            parts.push(part);
        }
    }

    /// The sequences between bars, up to a closing bracket.
    fn within(&mut self, bracket: &str) -> Part {
        let mut choices = vec![self.sequence()];
        while self.take("|") {
            choices.push(self.sequence());
        }
        assert!(self.take(bracket), "{bracket} is missing before {:?}", self.0);
        Part::Choice(choices)
    }

    fn part(&mut self) -> Part {
        use Repeat::{AsBefore, Counted, Few, Many};
        for (start, repeat) in [("{", Few), ("@{", Many), ("#{", Counted), ("={", AsBefore)] {
            if self.take(start) {
                return Part::Repeated(repeat, Box::new(self.within("}")));
            }
        }
        if self.take("(") {
            return self.within(")");
        }
        if self.take("[") {
            return Part::Choice(vec![self.within("]"), Part::Sequence(Vec::new())]);
        }
        let word;
        if self.take("'") {
            (word, self.0) = self.0.split_once('\'').expect("a quotation ends");
            return Part::Literal(word);
        }
        let end = self.0.find([' ', '\n', '+', '|', ')', ']', '}']);
        (word, self.0) = self.0.split_at(end.unwrap_or(self.0.len()));
        match word.split_once("..").map(|(min, max)| (min.parse(), max.parse())) {
            Some((Ok(min), Ok(max))) => Part::Number(min, max),
            _ if word.starts_with(char::is_lowercase) => Part::Name(word),
            _ => Part::Literal(word),
        }
    }
}
