//! The loads of `loads.txt`, and the commands that they stand for.

use std::iter::repeat;

use driftless_core::rng::{Rng, Seed};

/// The name of a command and its arguments.
pub(super) type Command = Vec<Vec<u8>>;

const DIMENSIONS: usize = 384;

/// Commands of one family, at one size.
#[derive(Clone, Debug)]
pub(super) struct Load {
    pub(super) name: &'static str,
    pub(super) size: u64,
    /// Whether the other protocols take its commands too.
    pub(super) is_for_all_protocols: bool,
    /// The commands that prepare it, each with its repetitions.
    fills: Vec<(&'static str, u64)>,
    timed: Vec<&'static str>,
}

impl Load {
    /// All loads, at both sizes.
    pub(super) fn all() -> Vec<Self> {
        let texts = include_str!("loads.txt").split("\n= ").skip(1);
        texts.flat_map(|text| [1, 10].map(|factor| Self::parse(text, factor))).collect()
    }

    fn parse(text: &'static str, factor: u64) -> Self {
        let mut lines = text.lines().filter_map(|line| line.split_once(' '));
        let (size, name) = lines.next().expect("a load begins with its size and name");
        let mut load = Self {
            name: name.trim_end_matches('*'),
            size: factor * size.parse::<u64>().expect("a size is a number"),
            is_for_all_protocols: !name.ends_with('*'),
            fills: Vec::new(),
            timed: Vec::new(),
        };
        for (kind, command) in lines {
            match kind {
                "once" => load.fills.push((command, 1)),
                "each" => load.fills.push((command, load.size)),
                "time" => load.timed.push(command),
                _ => panic!("{name} has a line that begins with `{kind}`"),
            }
        }
        load
    }

    /// The commands that prepare the load.
    pub(super) fn fill(&self) -> impl Iterator<Item = Command> {
        let mut maker = Maker::new(self.size, 0);
        let lines = self.fills.iter().flat_map(|&(line, times)| (0..times).zip(repeat(line)));
        lines.map(move |(number, line)| maker.command(line, number))
    }

    /// The commands to measure, without end.
    pub(super) fn commands(&self) -> impl Iterator<Item = Command> {
        let mut maker = Maker::new(self.size, 1);
        (0..).zip(self.timed.iter().cycle()).map(move |(number, line)| maker.command(line, number))
    }
}

/// Replaces the names in a command.
struct Maker {
    size: u64,
    rng: Rng,
}

impl Maker {
    fn new(size: u64, purpose: u64) -> Self {
        Self { size, rng: Rng::new(Seed::from_number(size), purpose) }
    }

    fn command(&mut self, line: &str, number: u64) -> Command {
        let mut command = Vec::new();
        for word in line.split(' ') {
            match word {
                "<many>" => command.extend((0..self.size).map(|at| format!("key:{at}").into())),
                "<vector>" => command.push(self.vector()),
                _ => command.push(self.argument(word, number).into()),
            }
        }
        command
    }

    fn argument(&mut self, word: &str, number: u64) -> String {
        let word = word.replace('~', " ");
        let mut parts = word.split('<');
        let mut argument = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, rest) = part.split_once('>').expect("each name has an end");
            argument += &self.text(name, number);
            argument += rest;
        }
        argument
    }

    fn text(&mut self, name: &str, number: u64) -> String {
        match name {
            "n" => self.size.to_string(),
            "i" => number.to_string(),
            "r" => self.rng.up_to(self.size - 1).to_string(),
            "few" => self.rng.up_to(99).to_string(),
            "new" => self.rng.up_to(1 << 40).to_string(),
            "degrees" => format!("{:.5}", self.rng.up_to(999_999) as f64 / 1e5),
            "tilde" => "~".to_owned(),
            "bytes" => "0123456789".repeat(self.size as usize / 10).replacen('0', "x", 1),
            "words" => [(); 20].map(|()| self.word()).join(" "),
            "document" => self.document(),
            _ => panic!("no load may name <{name}>"),
        }
    }

    /// A word is about half as common as the word with half its number.
    fn word(&mut self) -> String {
        let bits = self.rng.up_to(12);
        format!("w{}", self.rng.up_to((1 << bits) - 1))
    }

    /// An item takes about 60 bytes.
    fn document(&self) -> String {
        let item = |id| format!(r#"{{"id":{id},"name":"item {id}","count":7,"tags":["a","b"]}}"#);
        let items: Vec<String> = (0..self.size).map(item).collect();
        format!(r#"{{"title":"An order","items":[{}]}}"#, items.join(","))
    }

    fn vector(&mut self) -> Vec<u8> {
        let element = |_| f32::from(self.rng.bits() as i16).to_le_bytes();
        (0..DIMENSIONS).flat_map(element).collect()
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::command::resolve;
    use driftless_core::resp::ArgsBuffer;

    use super::*;

    #[test]
    fn each_load_has_known_commands() {
        for load in Load::all().iter().step_by(2) {
            assert!(!load.timed.is_empty(), "{} times nothing", load.name);
            for command in load.fill().take(3).chain(load.commands().take(4)) {
                let words: Vec<&[u8]> = command.iter().map(Vec::as_slice).collect();
                let mut buffer = ArgsBuffer::default();
                let mut bytes = Vec::new();
                assert!(resolve(&buffer.compose(&mut bytes, &words)).is_ok(), "{}", load.name);
            }
        }
    }
}
