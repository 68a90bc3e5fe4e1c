//! The modules that come with Redis 8, Redis Stack and Valkey, and their arguments.
//!
//! Their packages load them for everybody, so such a line does not show that a client needs one. A
//! key of a type that Driftless lacks ends the start.

use std::path::Path;

use super::directives;

/// By the name of its file, without `lib` and the extension.
const BUNDLED: [(&str, Kind); 9] = [
    ("json", Kind::Json),
    ("redisbloom", Kind::Missing),
    ("rediscompat", Kind::Missing),
    ("redisearch", Kind::Search("search-")),
    ("redisgears", Kind::Missing),
    ("redistimeseries", Kind::Missing),
    ("rejson", Kind::Json),
    ("search", Kind::Search("search.")),
    ("valkey_bloom", Kind::Missing),
];

/// The arguments of search that are not spelt like a directive, and one with the same effect.
const OLDER_NAMES: [(&str, &str); 11] = [
    ("clustertimeout", "search-connect-timeout"),
    ("concurrentwritemode", "search-workers"),
    ("forkgccleannumericemptynodes", "search-no-gc"),
    ("gcpolicy", "search-no-gc"),
    ("indexthreads", "search-workers"),
    ("maxexpansions", "search-max-prefix-expansions"),
    ("mtmode", "search-workers"),
    ("partitions", "search-workers"),
    ("privilegedthreadsnum", "search-workers"),
    ("safemode", "search-workers"),
    ("workerthreads", "search-workers"),
];

/// A bundled module that a line loads.
#[derive(Clone, Copy, Debug)]
pub(super) struct Module {
    name: &'static str,
    kind: Kind,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Json,
    /// With the beginning of its directives.
    Search(&'static str),
    Missing,
}

impl Module {
    pub(super) fn at(path: &str) -> Result<Self, &'static str> {
        let file = Path::new(path).file_stem().unwrap_or_default().to_string_lossy();
        let file = file.strip_prefix("lib").unwrap_or(&file);
        let found = BUNDLED.into_iter().find(|(name, _)| file == *name);
        let way_out =
            "Driftless does not support modules: remove the line if no client needs this one";
        found.map(|(name, kind)| Self { name, kind }).ok_or(way_out)
    }

    pub(super) fn log(&self) {
        let Self { name, kind } = self;
        if let Kind::Missing = kind {
            tracing::warn!("ignores loadmodule: the commands of {name} are missing");
        } else {
            tracing::info!("ignores loadmodule: the commands of {name} are built in");
        }
    }

    /// Each argument of search, with the name and the value of its directive. Those of the other
    /// modules change nothing that Driftless has.
    pub(super) fn directives(
        self,
        words: &[String],
    ) -> Result<Vec<(&str, String, String)>, String> {
        let Kind::Search(start) = self.kind else { return Ok(Vec::new()) };
        let mut words = words.iter().flat_map(|word| word.splitn(2, '=')).peekable();
        let mut found = Vec::new();
        while let Some(argument) = words.next() {
            let name = directive_of(argument, start).ok_or_else(|| {
                format!("Driftless does not know the argument {argument:?}: remove it")
            })?;
            // A switch has no value.
            let value = words.next_if(|word| directive_of(word, start).is_none());
            found.push((argument, name, value.unwrap_or("yes").to_owned()));
        }
        Ok(found)
    }
}

/// `MINPREFIX` is `search-min-prefix`, `SEARCH_THREADS` is `search-threads`, and `--log-level` is
/// `search.log-level`.
fn directive_of(argument: &str, start: &str) -> Option<String> {
    if let Some(flag) = argument.strip_prefix("--") {
        return Some(format!("{start}{flag}"));
    }
    let letters = |name: &str| name.replace(['-', '_'], "").to_ascii_lowercase();
    let wanted = letters(argument);
    let is_meant = |name: &&str| {
        name.strip_prefix(start).is_some_and(|end| [letters(end), letters(name)].contains(&wanted))
    };
    let older = OLDER_NAMES.iter().find(|(older, _)| *older == wanted).map(|(_, name)| *name);
    older.or_else(|| directives::all().map(|(name, _)| name).find(is_meant)).map(str::to_owned)
}
