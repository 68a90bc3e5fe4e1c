//! Makes programs from the grammar in `grammar.txt`.

use std::collections::BTreeMap;

use driftless_core::rng::{Rng, Seed};

/// The rules that make whole programs.
pub(crate) const FAMILIES: [&str; 11] = [
    "statements",
    "errors",
    "metatables",
    "syntax",
    "patterns",
    "formats",
    "numbers",
    "tables",
    "json",
    "msgpack",
    "struct",
];

/// From this depth on, rules do not recurse.
const DEEP: usize = 5;
/// What the family `syntax` puts between two words.
const STRAY: [&str; 16] = [
    "\n", "\n", "end", "(", ")", "=", ",", "'", "[[", "--", "...", "1x", "{", "local", "break", ";",
];

pub(crate) struct Grammar(BTreeMap<&'static str, Vec<&'static str>>);

impl Grammar {
    pub(crate) fn new() -> Self {
        let mut rules = BTreeMap::<_, Vec<_>>::new();
        let mut heading = "";
        for line in include_str!("grammar.txt").lines().filter(|line| !line.starts_with('#')) {
            let Some(text) = line.strip_prefix("  ") else {
                heading = line;
                continue;
            };
            let alternatives = rules.entry(heading.trim_end_matches(':')).or_default();
            if heading.ends_with("::") {
                alternatives
                    .extend(text.split(' ').map(|word| if word == "<>" { "" } else { word }));
            } else {
                alternatives.push(text);
            }
        }
        Self(rules)
    }

    /// The program of a seed, with its family.
    pub(crate) fn program(&self, seed: u64) -> (&'static str, String) {
        let family = FAMILIES[(seed % FAMILIES.len() as u64) as usize];
        let mut rng = Rng::new(Seed::from_number(seed), 0);
        let mut text = String::new();
        self.expand(family, 0, &mut rng, &mut text);
        (family, if family == "syntax" { damaged(&text, &mut rng) } else { text })
    }

    fn expand(&self, rule: &str, depth: usize, rng: &mut Rng, out: &mut String) {
        let all = &self.0[rule][..];
        let is_cut = depth >= DEEP && all.iter().any(|text| self.reference(text).is_some());
        let mut rest = pick(if is_cut { &all[..all.len().min(2)] } else { all }, rng);
        while let Some((before, reference, after)) = self.reference(rest) {
            out.push_str(before);
            let name = reference.trim_end_matches(['*', ',']);
            let (count, separator) = match &reference[name.len()..] {
                "*" => (rng.up_to(4), if matches!(name, "statement" | "top") { " " } else { "" }),
                "," => (rng.between(1, 4), ", "),
                _ => (1, ""),
            };
            for index in 0..count {
                out.push_str(if index > 0 { separator } else { "" });
                self.expand(name, depth + 1, rng, out);
            }
            rest = after;
        }
        out.push_str(rest);
    }

    /// Splits `text` around its first reference to a rule.
    fn reference<'a>(&self, text: &'a str) -> Option<(&'a str, &'a str, &'a str)> {
        text.match_indices('<').find_map(|(at, _)| {
            let (reference, after) = text[at + 1..].split_once('>')?;
            let is_rule = self.0.contains_key(reference.trim_end_matches(['*', ',']));
            is_rule.then_some((&text[..at], reference, after))
        })
    }
}

/// A program that only compiles a damaged `text`, because that might never end.
fn damaged(text: &str, rng: &mut Rng) -> String {
    let mut words: Vec<&str> = text.split(' ').collect();
    for _ in 0..rng.between(1, 3) {
        let at = rng.up_to(words.len() as u64 - 1) as usize;
        if rng.chance(1, 3) {
            words[at] = "\n";
        } else {
            words.insert(at, pick(&STRAY, rng));
        }
    }
    format!("return loadstring([====[{} ]====], '=damaged')", words.join(" "))
}

fn pick(all: &[&'static str], rng: &mut Rng) -> &'static str {
    all[rng.up_to(all.len() as u64 - 1) as usize]
}
