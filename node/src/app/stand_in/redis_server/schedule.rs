//! Which files of Redis are written on which occasion.

use driftless::standalone::{Occasion, Save};
use rustix::process::Signal;

use super::config::Config;

/// The save rules of Redis if the line has none.
pub(super) const USUAL_RULES: &str = "3600 1 300 100 60 10000";

#[derive(Debug)]
pub(super) struct Schedule {
    /// The present value of `save`.
    pub(super) rules: String,
    /// That of `appendonly`.
    pub(super) appendonly: bool,
    /// Whether the files may lack writes of an earlier run.
    pub(super) is_behind: bool,
    /// The signal that stops the server.
    pub(super) signal: Signal,
}

impl Schedule {
    pub(super) fn of(config: &Config) -> Self {
        Self {
            rules: config.text("save").to_owned(),
            appendonly: config.is_on("appendonly"),
            is_behind: false,
            signal: Signal::TERM,
        }
    }

    /// Redis always has current append-only files, so each save and each stop writes them.
    pub(super) fn plan(&self, occasion: Occasion, config: &Config) -> Option<Save> {
        let has_rules = !self.rules.is_empty();
        let wants_dump = match occasion {
            Occasion::Request => true,
            Occasion::Rules { seconds, changes } if self.is_due(seconds, changes) => has_rules,
            Occasion::Rules { .. } => return None,
            Occasion::Shutdown { dump } => dump,
            Occasion::Signal => self.saves_on_signal(config).unwrap_or(has_rules),
        };
        // The rules have no file to write then, and must not fail every stop.
        let is_nameless = has_rules && config.optional("dbfilename").is_none();
        let dump = wants_dump && (occasion == Occasion::Request || !is_nameless);
        let is_final = matches!(occasion, Occasion::Shutdown { .. } | Occasion::Signal);
        (dump || self.appendonly).then_some(Save { dump, aof: self.appendonly, is_final })
    }

    /// Without rules, the append-only files follow the usual ones.
    fn is_due(&self, seconds: u64, changes: u64) -> bool {
        let rules = if self.rules.is_empty() { USUAL_RULES } else { &self.rules };
        let numbers: Vec<u64> = rules.split(' ').flat_map(str::parse).collect();
        let changes = if self.is_behind { u64::MAX } else { changes };
        numbers.as_chunks::<2>().0.iter().any(|rule| seconds >= rule[0] && changes >= rule[1])
    }

    /// `None` if the line leaves that to the rules.
    fn saves_on_signal(&self, config: &Config) -> Option<bool> {
        let name =
            if self.signal == Signal::INT { "shutdown-on-sigint" } else { "shutdown-on-sigterm" };
        config.text(name).split(' ').find_map(|word| match word.to_ascii_lowercase().as_str() {
            "save" => Some(true),
            "nosave" => Some(false),
            _ => None,
        })
    }
}
