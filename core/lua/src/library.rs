//! The globals and library tables that all runs share.

use alloc::{boxed::Box, collections::BTreeMap, sync::Arc, vec::Vec};
use core::fmt;

use crate::builtins;
use crate::heap::{Contents, Event, GLOBALS, IN_LIBRARY};
use crate::value::{Home, Str, Table, Value};

/// The standard libraries and the host's own tables. They are read-only, so all runs share them,
/// and a run copies only the table of globals. Clones share the library too.
#[derive(Clone)]
pub struct Library(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    pub(crate) strings: Vec<Box<[u8]>>,
    pub(crate) tables: Vec<Contents>,
    pub(crate) globals: Contents,
    /// The name of each `Event`.
    pub(crate) events: [Value; Event::NAMES.len()],
    /// What `type` returns, by the names of the types.
    pub(crate) type_names: [(&'static str, Value); 8],
    pub(crate) empty_string: Value,
    pub(crate) string_metatable: Table,
    /// The metatable that marks a table as an array for `cjson`.
    pub(crate) json_array: Table,
}

/// Builds a [`Library`]. Its values are valid in every run of that library.
pub struct LibraryBuilder {
    ids: BTreeMap<Box<[u8]>, Str>,
    strings: Vec<Box<[u8]>>,
    tables: Vec<Contents>,
    globals: Vec<(Value, Value)>,
}

impl Library {
    /// A builder that has the standard libraries already.
    pub fn builder() -> LibraryBuilder {
        let mut builder = LibraryBuilder {
            ids: BTreeMap::new(),
            strings: Vec::new(),
            tables: Vec::new(),
            globals: Vec::new(),
        };
        builder.set_global("_G", GLOBALS.into());
        builtins::install(&mut builder);
        builder
    }
}

impl LibraryBuilder {
    /// A string.
    pub fn string(&mut self, bytes: &[u8]) -> Value {
        let string = self.ids.entry(bytes.into()).or_insert_with(|| {
            self.strings.push(bytes.into());
            Str::new(Home::Library, self.strings.len() as u32 - 1, bytes)
        });
        (*string).into()
    }

    /// A read-only table. The names of its fields must differ.
    pub fn table(&mut self, fields: &[(&str, Value)]) -> Table {
        self.table_with(fields, None)
    }

    /// A read-only table in which a missing field is an error, as a missing global is.
    pub fn strict_table(&mut self, fields: &[(&str, Value)]) -> Table {
        let metatable = self.strict_metatable();
        self.table_with(fields, Some(metatable))
    }

    /// The value of a global, or `nil`.
    pub fn global(&self, name: &str) -> Value {
        self.place_of(name).map_or(Value::NIL, |at| self.globals[at].1)
    }

    /// Sets a global. `nil` removes it.
    pub fn set_global(&mut self, name: &str, value: Value) {
        if let Some(at) = self.place_of(name) {
            self.globals[at].1 = value;
        } else {
            let name = self.string(name.as_bytes());
            self.globals.push((name, value));
        }
    }

    /// The library.
    pub fn build(mut self) -> Library {
        let types =
            ["nil", "boolean", "number", "string", "table", "function", "thread", "userdata"];
        let strict = self.strict_metatable();
        Library(Arc::new(Shared {
            events: Event::NAMES.map(|name| self.string(name.as_bytes())),
            type_names: types.map(|name| (name, self.string(name.as_bytes()))),
            empty_string: self.string(b""),
            string_metatable: self.table(&[("__index", self.global("string"))]),
            json_array: self.table(&[(Event::NAMES[Event::JsonArray as usize], Value::TRUE)]),
            globals: frozen(&self.globals, Some(strict)),
            strings: self.strings,
            tables: self.tables,
        }))
    }

    fn place_of(&self, name: &str) -> Option<usize> {
        let name = Value::from(*self.ids.get(name.as_bytes())?);
        self.globals.iter().position(|(key, _)| key.bits() == name.bits())
    }

    fn strict_metatable(&mut self) -> Table {
        self.table(&[("__index", builtins::Hidden::MissingGlobal.into())])
    }

    fn table_with(&mut self, fields: &[(&str, Value)], metatable: Option<Table>) -> Table {
        let named = fields.iter().map(|&(name, value)| (self.string(name.as_bytes()), value));
        let contents = frozen(&named.collect::<Vec<_>>(), metatable);
        self.tables.push(contents);
        Table(IN_LIBRARY | (self.tables.len() as u32 - 1))
    }
}

fn frozen(pairs: &[(Value, Value)], metatable: Option<Table>) -> Contents {
    let mut contents = Contents::new(Vec::new(), pairs.len());
    for &(key, value) in pairs {
        contents.add(key, value);
    }
    contents.metatable = metatable;
    contents.is_frozen = true;
    contents
}

impl fmt::Debug for Library {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Library").finish_non_exhaustive()
    }
}

impl fmt::Debug for LibraryBuilder {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("LibraryBuilder").finish_non_exhaustive()
    }
}
