//! Settings in a TOML file.

use std::collections::BTreeMap;
use std::path::Path;

use toml::{Spanned, Value};

use super::hints::{nearest, other_format};
use super::table::{Flags, ROWS, find};
use crate::error::NodeError;
use crate::unicode;

impl Flags {
    /// Takes from the file that `config` names all settings that are not given otherwise.
    pub fn with_file(self) -> Result<Self, NodeError> {
        let Some(path) = &self.config else { return Ok(self) };
        let text = unicode::read_file(path)
            .map_err(|error| NodeError::File { path: path.into(), problem: error.to_string() })?;
        let of_file = Self::from_toml(path, &text)?;
        Ok(self.or(of_file))
    }

    /// Reads the settings from variables. `value` looks one up by its usual name.
    pub fn from_variables(value: impl Fn(&str) -> Option<String>) -> Result<Self, String> {
        let mut flags = Self::default();
        for row in ROWS.iter() {
            if let Some(text) = value(row.variable) {
                flags.set(row.name, &text)?;
            }
        }
        Ok(flags)
    }

    /// Reads the text of the file at `path`.
    pub fn from_toml(path: &Path, text: &str) -> Result<Self, NodeError> {
        let problem = |at: usize, problem: &str| {
            let line = 1 + text[..at].matches('\n').count();
            let problem = format!("line {line}: {}", problem.replace('\n', " "));
            NodeError::File { path: path.to_owned(), problem }
        };
        let values: BTreeMap<Spanned<String>, Spanned<Value>> =
            toml::from_str(text).map_err(|error| {
                let at = error.span().map_or(0, |span| span.start);
                let start = text[..at].rfind('\n').map_or(0, |end| end + 1);
                let line = text[start..].lines().next().unwrap_or_default();
                // A line that is right by itself repeats a name.
                let hint = line.parse::<toml::Table>().err().and_then(|_| other_format(line));
                problem(at, hint.as_deref().unwrap_or(error.message()))
            })?;
        let mut file = Self::default();
        for (name, value) in values {
            let at = name.span().start;
            let name = name.into_inner();
            file.take(&name, value.get_ref()).map_err(|error| problem(at, &error))?;
        }
        Ok(file)
    }

    fn take(&mut self, name: &str, value: &Value) -> Result<(), String> {
        if name == find("config").name {
            return Err("a file of settings cannot name another one".to_owned());
        }
        if value.is_table() || value.get(0).is_some_and(Value::is_table) {
            return Err(format!(
                "the file has no sections: remove [{name}], and keep its settings"
            ));
        }
        let text = text_of(value).ok_or_else(|| format!("{name}: no setting has such a value"))?;
        self.set(name, &text)
    }

    fn set(&mut self, name: &str, text: &str) -> Result<(), String> {
        let is_named = name == "advertise" && super::is_host_name(text);
        let name = if is_named { "advertise-name" } else { name };
        match self.put(name, text) {
            Ok(true) => Ok(()),
            Ok(false) => Err(match nearest(name) {
                Some(known) => format!("unknown setting {name}: did you mean {known}?"),
                None => format!("unknown setting {name}: see `driftless config list`"),
            }),
            Err(error) => Err(format!("{name}: {error}")),
        }
    }
}

/// A value as a flag would give it.
fn text_of(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Integer(number) => Some(number.to_string()),
        Value::Boolean(switch) => Some(switch.to_string()),
        Value::Array(items) => {
            let items: Option<Vec<_>> = items.iter().map(text_of).collect();
            Some(items?.join(","))
        }
        Value::Float(_) | Value::Datetime(_) | Value::Table(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Flags, String> {
        Flags::from_toml(Path::new("f.toml"), text).map_err(|error| error.to_string())
    }

    #[test]
    fn flags_override_the_file() {
        let file = read("partitions = 4\nengines = 2\npeers = [\"a:1\", \"b:2\"]").unwrap();
        let flags = Flags { partitions: Some(8), ..Flags::default() }.or(file);
        assert_eq!((flags.partitions, flags.engines), (Some(8), Some(2)));
        assert_eq!(flags.peers, Some(vec!["a:1".to_owned(), "b:2".to_owned()]));
    }

    #[test]
    fn errors_name_the_line() {
        let cases = [
            (
                "partitions = 4\nengine = 2\n",
                "line 2: unknown setting engine: did you mean engines?",
            ),
            (
                "\n\nfsync = \"often\"",
                "line 3: fsync: \"often\" is not always or interval or never",
            ),
            ("port = 70000", "line 1: port: \"70000\" is not a number from 0 to 65535"),
            ("port = 1.5", "line 1: port: no setting has such a value"),
            ("config = \"g\"", "line 1: a file of settings cannot name another one"),
        ];
        for (text, problem) in cases {
            assert_eq!(read(text), Err(format!("settings file f.toml: {problem}")));
        }
        let error = read("port = 1\nport = 2").unwrap_err();
        assert!(error.starts_with("settings file f.toml: line 2: "), "{error}");
    }
}
