//! The settings of a run, by name. Scenarios set them, a run prints those that its seed has drawn,
//! and shrinking moves them back to their defaults. All three use the rows of `table.rs`.

mod table;
mod value;

use std::fmt;

pub(crate) use value::Value;

use crate::options::Options;
use table::TABLE;

/// A setting and its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// Its name in scenarios.
    pub name: &'static str,
    /// Its value, as scenarios write it.
    pub value: String,
    /// Whether it describes the generated clients.
    pub is_of_workload: bool,
}

impl fmt::Display for Setting {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}={}", self.name, self.value)
    }
}

/// The options of a scenario that has no settings.
pub fn defaults() -> Options {
    Options::quiet(1, 3)
}

/// The settings that turn the [`defaults`] into these options, in that order. The trace is no
/// setting.
pub fn changed(options: &Options) -> Vec<Setting> {
    let mut so_far = defaults();
    let mut settings = Vec::new();
    for row in TABLE.iter() {
        let wanted = (row.get)(options).filter(|value| (row.get)(&so_far).as_ref() != Some(value));
        if let Some(value) = wanted {
            // Some settings change the defaults of later ones.
            _ = (row.set)(&mut so_far, &value);
            settings.push(Setting { name: row.name, value, is_of_workload: row.is_of_workload });
        }
    }
    settings
}

/// Changes one setting. The error says what is wrong with the name or the value.
pub fn set(options: &mut Options, name: &str, value: &str) -> Result<(), String> {
    let row = TABLE.iter().find(|row| row.name == name);
    (row.ok_or_else(|| format!("unknown setting `{name}`"))?.set)(options, value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::draw::draw;

    #[test]
    fn all_that_seeds_draw_has_a_name() {
        for drawn in (0..1_000).map(draw) {
            let mut rebuilt = defaults();
            for Setting { name, value, .. } in changed(&drawn) {
                assert_eq!(set(&mut rebuilt, name, &value), Ok(()), "{name}={value}");
            }
            let drawn = format!("{drawn:#?}");
            let rebuilt = format!("{rebuilt:#?}");
            let differs = drawn.lines().zip(rebuilt.lines()).find(|(one, other)| one != other);
            assert_eq!(differs, None, "this field needs a row in src/settings/table.rs");
        }
    }

    #[test]
    fn names_are_unique() {
        let names: std::collections::BTreeSet<_> = TABLE.iter().map(|row| row.name).collect();
        assert_eq!(names.len(), TABLE.len());
    }

    #[test]
    fn errors_name_the_mistake() {
        let check = |name, value, error: &str| {
            assert_eq!(set(&mut defaults(), name, value), Err(error.into()));
        };
        check("size", "3", "unknown setting `size`");
        check("limits_last", "2s", "`eviction` must come before `limits_last`");
        check("keys", "0", "`keys` is at least 1");
        check("tearing", "2", "expected on or off instead of `2`");
    }
}
