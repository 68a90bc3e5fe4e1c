//! Counts what becomes of the old keys, and names some of each kind.

use std::collections::BTreeMap;

use super::plan::OldKey;

/// Keys of each fate that a summary names.
const EXAMPLES: usize = 5;
/// Bytes of a name that a summary shows.
const SHOWN_BYTES: usize = 60;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fate {
    ToCreate,
    ToReplace,
    Restored,
    Exists,
    Expired,
    /// Its keyspace has become eventual, where no command creates a key only if it is missing.
    Eventual,
    Failed,
}

/// A fate, and the error that has caused it.
#[derive(Debug)]
pub(super) struct Outcome(Fate, Option<String>);

#[derive(Debug)]
pub(super) struct Tally {
    /// Whether to print each key.
    lists: bool,
    fates: BTreeMap<Fate, (u64, Vec<String>)>,
}

impl Fate {
    fn text(self) -> &'static str {
        match self {
            Self::ToCreate => "to create",
            Self::ToReplace => "to overwrite",
            Self::Restored => "restored",
            Self::Exists => "skipped, exists",
            Self::Expired => "skipped, expired",
            Self::Eventual => "skipped, eventual",
            Self::Failed => "failed",
        }
    }
}

impl Outcome {
    pub(super) fn failed(error: String) -> Self {
        Self(Fate::Failed, Some(error))
    }
}

impl From<Fate> for Outcome {
    fn from(fate: Fate) -> Self {
        Self(fate, None)
    }
}

impl Tally {
    pub(super) fn new(lists: bool) -> Self {
        Self { lists, fates: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, key: &OldKey, Outcome(fate, error): &Outcome) {
        let shown = |max: usize| {
            let (name, rest) = key.name.split_at(key.name.len().min(max));
            let more = if rest.is_empty() { "" } else { "..." };
            let why = error.as_ref().map_or_default(|error| format!(" ({error})"));
            format!("{}/\"{}{more}\"{why}", key.keyspace, name.escape_ascii())
        };
        let (count, examples) = self.fates.entry(*fate).or_default();
        *count += 1;
        if self.lists {
            say!("{}: {}", fate.text(), shown(usize::MAX));
        } else if examples.len() < EXAMPLES {
            examples.push(shown(SHOWN_BYTES));
        }
    }

    pub(super) fn count(&self, fate: Fate) -> u64 {
        self.fates.get(&fate).map_or(0, |(count, _)| *count)
    }

    pub(super) fn total(&self) -> u64 {
        self.fates.values().map(|(count, _)| count).sum()
    }

    pub(super) fn show(&self, heading: &str) {
        say!("{heading}");
        for (fate, (count, examples)) in &self.fates {
            let more = if self.lists || *count == examples.len() as u64 { "" } else { " ..." };
            let line = format!("{count:>10} {:<17}  {}{more}", fate.text(), examples.join(" "));
            say!("{}", line.trim_end());
        }
    }
}
