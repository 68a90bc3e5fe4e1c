//! Values that `init.toml` only names: `{ env = "NAME" }`, `{ file = "PATH" }`, and for a previous
//! secret `{ from = "machines" }`.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;

use crate::app::deploy::init::choices::Choices;
use crate::app::deploy::init::secrets::PREVIOUS;
use crate::app::process::secret_files::secret_in;

/// The values of sources, by names such as `env SHOP_PASSWORD`.
pub(crate) type Values = BTreeMap<String, String>;

/// The table `[secrets]`. Unlike in other tables, a number is no text: TOML may respell it.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct WrittenSecrets(BTreeMap<String, Written>);

#[derive(Clone, Debug, Deserialize)]
#[serde(untagged, expecting = "put the value in double quotes")]
enum Written {
    Text(String),
    Source(BTreeMap<String, String>),
}

#[derive(Debug)]
pub(super) struct Sources<'a> {
    pub(super) values: Values,
    /// The place from which paths start. Without one, no source is read.
    pub(super) folder: Option<&'a Path>,
}

impl WrittenSecrets {
    /// A source stands under a key such as `password.env`, as in any table of choices.
    pub(super) fn choices(&self) -> Choices {
        let pairs = |(key, written): (&String, &Written)| match written {
            Written::Text(text) => vec![(key.clone(), text.clone())],
            Written::Source(all) => {
                all.iter().map(|(how, what)| (format!("{key}.{how}"), what.clone())).collect()
            }
        };
        Choices(self.0.iter().flat_map(pairs).collect())
    }

    pub(super) fn has_source(&self, key: &str) -> bool {
        matches!(self.0.get(key), Some(Written::Source(_)))
    }
}

impl Sources<'_> {
    /// Replaces each source by its value. One that only the machines have may be left out.
    pub(super) fn resolve(&mut self, written: &Choices) -> Result<Choices, String> {
        let mut resolved = BTreeMap::new();
        for (key, text) in &written.0 {
            let (key, value) = match key.split_once('.') {
                None => (key.as_str(), Some(text.clone())),
                Some((key, "from")) if text == "machines" && key.starts_with(PREVIOUS) => {
                    (key, self.values.get(&on_machines(key)).cloned())
                }
                Some((key, how)) => {
                    let value = self.read(how, text).map_err(|it| format!("{key}: {it}"))?;
                    (key, Some(value))
                }
            };
            if value.and_then(|it| resolved.insert(key.to_owned(), it)).is_some() {
                return Err(format!("{key} has two sources"));
            }
        }
        Ok(Choices(resolved))
    }

    fn read(&mut self, how: &str, what: &str) -> Result<String, String> {
        let name = format!("{how} {what}");
        let value = match (self.values.get(&name), self.folder, how) {
            (Some(known), ..) => known.clone(),
            (None, Some(_), "env") => std::env::var(what)
                .ok()
                .filter(|it| !it.is_empty() && !it.contains(char::is_control))
                .ok_or_else(|| format!("the variable {what} is not set to one line of text"))?,
            (None, Some(folder), "file") => {
                let path = folder.join(what);
                secret_in(&path).map_err(|problem| format!("{}: {problem}", path.display()))?
            }
            _ => return Err(r#"write a text, { env = "NAME" } or { file = "PATH" }"#.to_owned()),
        };
        self.values.insert(name, value.clone());
        Ok(value)
    }
}

/// The name of the value that the machines keep for a key.
pub(super) fn on_machines(key: &str) -> String {
    format!("machines {key}")
}
