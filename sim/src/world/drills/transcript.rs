//! Plays a drill that is written down. Its connections have one letter as their names.
//!
//! | line | meaning |
//! |---|---|
//! | `open a b` | Connects to any engines of the drill's node |
//! | `open-anywhere a` | Connects to any node |
//! | `a: PING -> +PONG` | The answer must fit this [pattern](super::said::Said::fits) |
//! | `a: CLIENT ID -> :$id` | In later lines, `$id` stands for the rest of this answer |
//! | `a: PING` | Does not wait for the answer |
//! | `a gets +PONG` | The next answer or message |
//! | `a waits` | Nothing arrives |
//! | `a is closed`, `close a` | The node has ended the connection; the client does |
//! | `pass 1500` | Milliseconds pass |
//!
//! `\n` is the end of a line, a line that begins with a space continues the one before, and `#`
//! begins a comment.

use std::collections::BTreeMap;

use super::Outcome;
use super::conversation::{Conversation, Line};
use crate::queue::MS;

/// The state of a transcript under way.
#[derive(Debug)]
struct Player<'c, 'w> {
    talk: &'c mut Conversation<'w>,
    node: usize,
    lines: BTreeMap<String, Line>,
    variables: BTreeMap<String, String>,
}

pub(super) fn play(text: &str, talk: &mut Conversation<'_>) -> Outcome {
    let (node, _) = talk.any_place();
    let variables = BTreeMap::from([("$node".into(), (node + 1).to_string())]);
    let mut player = Player { talk, node, lines: BTreeMap::new(), variables };
    let text = text.replace("\n    ", " ");
    let mut lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.try_for_each(|line| player.play(&line.replace("\\n", "\n")))
}

impl Player<'_, '_> {
    fn play(&mut self, line: &str) -> Outcome {
        let fill = |line: String, (name, value): (&String, &String)| line.replace(name, value);
        let line = self.variables.iter().fold(line.to_owned(), fill);
        let (first, rest) = line.split_once(' ').expect("a line has several words");
        match first {
            "open" | "open-anywhere" => {
                for name in rest.split(' ') {
                    let (here, anywhere) = (self.talk.place_at(self.node), self.talk.any_place());
                    let opened = self.talk.open(if first == "open" { here } else { anywhere });
                    self.lines.insert(name.into(), opened);
                }
            }
            "close" => self.talk.close(self.lines[rest]),
            "pass" => self.talk.pass(rest.parse::<u64>().expect("milliseconds") * MS),
            name if name.ends_with(':') => return self.send(self.lines[&name[..1]], rest),
            name => return self.observe(self.lines[name], rest).map_err(|it| line + ": " + &it),
        }
        Ok(())
    }

    fn send(&mut self, line: Line, text: &str) -> Outcome {
        let Some((command, pattern)) = text.rsplit_once(" -> ") else {
            self.talk.send(line, text);
            return Ok(());
        };
        let Some(name) = pattern.strip_prefix(':').filter(|name| name.starts_with('$')) else {
            return self.talk.expect(line, command, pattern);
        };
        let got = self.talk.ask(line, command)?;
        let number = got.number().ok_or_else(|| format!("`{command}` gets {got}"))?;
        self.variables.insert(name.into(), number.to_string());
        Ok(())
    }

    fn observe(&mut self, line: Line, what: &str) -> Outcome {
        let wrong = match (what, what.strip_prefix("gets ")) {
            (_, Some(pattern)) => Some(self.talk.next(line)?).filter(|got| !got.fits(pattern)),
            ("waits", _) => {
                self.talk.rest();
                self.talk.arrived(line).pop()
            }
            ("is closed", _) => return self.talk.is_closed(line).then_some(()).ok_or("no".into()),
            _ => panic!("a transcript has no line `{what}`"),
        };
        wrong.map_or(Ok(()), |got| Err(format!("it gets {got}")))
    }
}
