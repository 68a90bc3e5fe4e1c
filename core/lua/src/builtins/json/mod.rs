//! The library `cjson`, and its settings. A change of a setting lasts until the run ends.

mod decode;
mod encode;

use alloc::{format, vec, vec::Vec};

use super::{Call, FIRST_OF_JSON, Flow, Functions, MAX_DEPTH};
use crate::error::{Error, Result};
use crate::heap::{Closure, Heap};
use crate::library::LibraryBuilder;
use crate::value::{Table, Unpacked, Value};

pub(super) const FUNCTIONS: Functions = &[
    ("decode", decode::decode),
    ("decode_array_with_array_mt", |call| configure(call, &[Setting::MarksArrays])),
    ("decode_invalid_numbers", |call| configure(call, &[Setting::DecodesInvalidNumbers])),
    ("decode_max_depth", |call| configure(call, &[Setting::DecodeDepth])),
    ("encode", encode::encode),
    ("encode_invalid_numbers", |call| configure(call, &[Setting::EncodesInvalidNumbers])),
    ("encode_keep_buffer", |call| configure(call, &[Setting::KeepsBuffer])),
    ("encode_max_depth", |call| configure(call, &[Setting::EncodeDepth])),
    ("encode_number_precision", |call| configure(call, &[Setting::Precision])),
    ("encode_sparse_array", |call| {
        configure(call, &[Setting::ConvertsSparse, Setting::SparseRatio, Setting::SparseSafe])
    }),
    ("new", new),
];

const NAMES: [(&str, &str); 2] = [("_NAME", "cjson"), ("_VERSION", "2.1.0")];

pub(super) fn constants(builder: &mut LibraryBuilder) -> Vec<(&'static str, Value)> {
    let mut constants = vec![("null", Value::NULL)];
    constants.extend(NAMES.map(|(name, text)| (name, builder.string(text.as_bytes()))));
    constants
}

#[derive(Clone, Copy)]
enum Setting {
    MarksArrays,
    DecodesInvalidNumbers,
    DecodeDepth,
    EncodesInvalidNumbers,
    KeepsBuffer,
    EncodeDepth,
    Precision,
    ConvertsSparse,
    SparseRatio,
    SparseSafe,
}

/// The values that a setting takes.
enum Domain {
    /// The setting is the place of a word. `false` and `true` stand for the first two.
    Words(&'static [&'static str]),
    Between(i64, i64),
}

impl Setting {
    fn default_and_domain(self) -> (i64, Domain) {
        const SWITCH: Domain = Domain::Words(&["off", "on"]);
        let from = |min| Domain::Between(min, i32::MAX.into());
        match self {
            Self::MarksArrays | Self::ConvertsSparse => (0, SWITCH),
            Self::DecodesInvalidNumbers | Self::KeepsBuffer => (1, SWITCH),
            Self::EncodesInvalidNumbers => (0, Domain::Words(&["off", "on", "null"])),
            Self::DecodeDepth | Self::EncodeDepth => (MAX_DEPTH as i64, from(1)),
            Self::Precision => (14, Domain::Between(1, 14)),
            Self::SparseRatio => (2, from(0)),
            Self::SparseSafe => (10, from(0)),
        }
    }
}

/// The settings that differ from their defaults, in a table that no script can reach.
#[derive(Clone, Copy)]
struct Settings(Option<Table>);

impl Settings {
    fn of(call: &mut Call<'_>) -> Self {
        Self(Self::home(call).as_table())
    }

    /// A module from `cjson.new` has settings of its own.
    fn home(call: &mut Call<'_>) -> Value {
        call.bound().map_or_default(|state| state[0]).or(call.state.json_settings)
    }

    fn get(self, setting: Setting, heap: &Heap) -> i64 {
        let changed = self.0.and_then(|table| heap.item(table, setting as i64).as_number());
        changed.map_or(setting.default_and_domain().0, |number| number as i64)
    }

    fn depth(self, setting: Setting, heap: &Heap) -> usize {
        (self.get(setting, heap) as usize).min(MAX_DEPTH)
    }
}

/// Sets each setting that has an argument, and returns them all.
fn configure(call: &mut Call<'_>, settings: &[Setting]) -> Result<Flow> {
    if call.arguments.len() > settings.len() {
        return Err(Error::argument(settings.len() + 1, "found too many arguments"));
    }
    let table = Settings::of(call).0.unwrap_or_else(|| {
        let table = call.heap.new_table(0, 0);
        call.state.json_settings = table.into();
        table
    });
    for (number, &setting) in (1..).zip(settings) {
        let domain = setting.default_and_domain().1;
        if !call.value(number).is_nil() {
            let chosen = choice(call, number, &domain)?;
            call.heap.set_item(table, setting as i64, (chosen as f64).into())?;
        }
        let shown = match (domain, Settings(Some(table)).get(setting, call.heap)) {
            (Domain::Between(..), number) => (number as f64).into(),
            (Domain::Words(_), place @ (0 | 1)) => (place == 1).into(),
            (Domain::Words(words), place) => call.heap.string(words[place as usize].as_bytes()),
        };
        call.values.push(shown);
    }
    Ok(Flow::ReturnValues)
}

fn choice(call: &mut Call<'_>, number: usize, domain: &Domain) -> Result<i64> {
    match (domain, call.value(number).unpack()) {
        (Domain::Words(_), Unpacked::Boolean(truth)) => Ok(truth.into()),
        (Domain::Words(words), _) => call.option(number, words).map(|place| place as i64),
        (&Domain::Between(min, max), _) => Some(call.int(number)?)
            .filter(|chosen| (min..=max).contains(chosen))
            .ok_or_else(|| Error::argument(1, format!("expected integer between {min} and {max}"))),
    }
}

fn new(call: &mut Call<'_>) -> Result<Flow> {
    let heap = &mut *call.heap;
    let (module, state) =
        (heap.new_table(0, 16), [heap.new_table(0, 0).into(), Value::NIL, Value::NIL]);
    let mut fields = vec![("null", Value::NULL)];
    fields.extend(NAMES.map(|(name, text)| (name, heap.string(text.as_bytes()))));
    for (builtin, (name, _)) in (FIRST_OF_JSON..).zip(FUNCTIONS) {
        fields.push((name, heap.closure(Closure::Bound { builtin, state })));
    }
    for (name, value) in fields {
        let key = heap.string(name.as_bytes());
        heap.set(module, key, value)?;
    }
    Flow::one(module)
}

fn expect_one_argument(call: &Call<'_>) -> Result<()> {
    if call.arguments.len() == 1 { Ok(()) } else { Err(Error::argument(1, "expected 1 argument")) }
}
