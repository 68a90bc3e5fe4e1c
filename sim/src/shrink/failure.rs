//! What stays the same while a failing run shrinks.

use crate::check::as_modelled;
use crate::check::names::ASSERTION;
use crate::run::Finding;

/// A violation without its times, nodes, keys and values.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Failure<'f> {
    checker: &'f str,
    /// The fixed words of the checker's message, or the place of an assertion.
    rule: Vec<&'f str>,
    /// The name of the first command in the message.
    command: Option<&'f str>,
}

impl<'f> Failure<'f> {
    pub(crate) fn of(Finding { checker, what }: &'f Finding) -> Self {
        if checker == ASSERTION {
            return Self { checker, rule: what.rsplit('(').take(1).collect(), command: None };
        }
        let text = what.split_once(" us: ").map_or(what.as_str(), |(_, text)| text);
        let mut rule = fixed_words(text);
        if checker == as_modelled::NAME {
            // Its values have no quotes. The first word tells a reply from a stored key.
            rule.truncate(1);
        }
        let is_name = |word: &&str| {
            word.len() > 2 && word.bytes().all(|it| it.is_ascii_uppercase() || it == b'_')
        };
        let command =
            text.split('`').skip(1).step_by(2).filter_map(|it| it.split(' ').next()).find(is_name);
        Self { checker, rule, command }
    }

    /// Whether both break the same rule. The model has a rule for each command.
    pub(crate) fn has_rule_of(&self, other: &Failure<'_>) -> bool {
        (self.checker, &self.rule) == (other.checker, &other.rule)
            && (self.checker != as_modelled::NAME || self.command == other.command)
    }
}

/// The plain words up to the first semicolon, except those in quotes and brackets.
fn fixed_words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut rest = text;
    loop {
        let (plain, marked) = rest.split_at(rest.find(['`', '"', '[', ';']).unwrap_or(rest.len()));
        let all = plain.split(' ').map(|word| word.trim_end_matches([',', '.', ':']));
        words.extend(all.filter(|it| it.len() > 1 && it.bytes().all(|it| it.is_ascii_lowercase())));
        let end = match marked.chars().next() {
            None | Some(';') => return words,
            Some('[') => ']',
            Some(quote) => quote,
        };
        rest = marked[1..].split_once(end).map_or("", |(_, rest)| rest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn are_same(checker: &str, texts: [&str; 2]) -> bool {
        let [one, other] = texts.map(|what| Finding { checker: checker.into(), what: what.into() });
        Failure::of(&one) == Failure::of(&other)
    }

    #[test]
    fn a_failure_is_its_rule_and_its_command() {
        let stale = "X at 7 us: `GET s1` of client 2 gets the stale value `old;`; node 1 leads";
        for (other, is_same) in [
            ("X at 90 us: `GET key` of client 11 gets the stale value `a list`", true),
            ("X at 7 us: `GETSET s1 v` of client 2 gets the stale value `old;`", false),
            ("X at 7 us: `GET s1` of client 2 gets the uncommitted value `old;`", false),
        ] {
            assert_eq!(are_same("X", [stale, other]), is_same, "{other}");
        }
        assert!(!are_same("Liveness", ["partition 1 has no leader", "partition 1 is gone"]));
    }

    #[test]
    fn a_failed_assertion_is_its_place() {
        assert!(are_same(ASSERTION, ["no key (log.rs:7)", "no field (log.rs:7)"]));
        assert!(!are_same(ASSERTION, ["no key (log.rs:7)", "no key (log.rs:8)"]));
    }
}
