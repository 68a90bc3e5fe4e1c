//! The standard libraries, as Redis has them.
//!
//! A builtin never calls a function itself. It returns a `Flow` that asks the machine to. If it has
//! more to do after that call, or if it can run for long, it keeps its state in a `Task`.

mod base;
mod bit;
mod call;
mod coroutine;
mod format;
mod json;
mod matcher;
mod math;
mod msgpack;
mod patterns;
mod sort;
mod string;
mod structs;
mod table;

use alloc::vec::Vec;

pub(crate) use self::call::{Call, Flow, Task};
use crate::error::Result;
use crate::library::LibraryBuilder;
use crate::run::Inputs;
use crate::value::{Function, Value};

type Builtin = fn(&mut Call<'_>) -> Result<Flow>;
type Functions = &'static [(&'static str, Builtin)];
type Constants = fn(&mut LibraryBuilder) -> Vec<(&'static str, Value)>;

/// The most values that a builtin takes and returns together, as in Lua.
const MAX_VALUES: usize = 8000;
/// The deepest nesting of JSON and MessagePack. Their readers and writers recurse.
const MAX_DEPTH: usize = 1000;

/// Builtins that no table holds, in the order of `HIDDEN`.
#[derive(Clone, Copy)]
pub(crate) enum Hidden {
    Next,
    NextItem,
    NextMatch,
    Wrapped,
    MissingGlobal,
}

const HIDDEN: Functions = &[
    ("", base::next),
    ("", base::next_item),
    ("", patterns::next_match),
    ("", coroutine::wrapped),
    ("", base::missing_global),
];

/// The id of a builtin is its row here, times 256, plus its place in that row. `tostring` shows the
/// id, so new builtins go to the end.
const MODULES: [(&str, Functions, Constants); 11] = [
    ("", HIDDEN, no_constants),
    ("_G", base::FUNCTIONS, base::constants),
    ("cjson", json::FUNCTIONS, json::constants),
    ("string", string::FUNCTIONS, no_constants),
    ("table", table::FUNCTIONS, no_constants),
    ("math", math::FUNCTIONS, math::constants),
    ("coroutine", coroutine::FUNCTIONS, no_constants),
    ("os", &[("clock", clock)], no_constants),
    ("bit", bit::FUNCTIONS, no_constants),
    ("struct", structs::FUNCTIONS, no_constants),
    ("cmsgpack", msgpack::FUNCTIONS, msgpack::constants),
];

/// The id of the first function of `cjson`.
const FIRST_OF_JSON: u16 = 2 << 8;

/// What builtins remember during a run.
pub(crate) struct State {
    /// The 48 bits of `math.random`.
    random: u64,
    clock: f64,
    /// The table with the settings of `cjson`, once the script has changed one.
    json_settings: Value,
    /// The running coroutine, after those that wait for it.
    pub(crate) coroutines: Vec<u32>,
}

impl State {
    pub(crate) fn new(inputs: Inputs) -> Self {
        // Hashed, so that seeds that are close give unrelated numbers.
        let random = xxhash_rust::xxh3::xxh3_64(&inputs.seed.to_le_bytes());
        Self { random, clock: inputs.clock, json_settings: Value::NIL, coroutines: Vec::new() }
    }

    /// The same settings with other inputs.
    pub(crate) fn fork(&self, inputs: Inputs) -> Self {
        Self { json_settings: self.json_settings, ..Self::new(inputs) }
    }

    pub(crate) fn roots(&self) -> impl Iterator<Item = Value> {
        self.coroutines.iter().map(|&id| Value::thread(id)).chain([self.json_settings])
    }
}

impl From<Hidden> for Value {
    #[inline]
    fn from(hidden: Hidden) -> Self {
        Function::Builtin(hidden as u16).into()
    }
}

#[inline]
pub(crate) fn by_id(id: u16) -> Builtin {
    static ROWS: [(&str, Functions, Constants); MODULES.len()] = MODULES;
    ROWS[id as usize >> 8].1[id as usize & 0xFF].1
}

pub(crate) fn install(builder: &mut LibraryBuilder) {
    for (row, (module, functions, constants)) in (0..).zip(MODULES).skip(1) {
        let mut fields = constants(builder);
        let ids = (row << 8..).map(|id| Value::from(Function::Builtin(id)));
        fields.extend(functions.iter().map(|&(name, _)| name).zip(ids));
        if module != "_G" {
            fields = Vec::from([(module, builder.table(&fields).into())]);
        }
        for (name, value) in fields {
            builder.set_global(name, value);
        }
    }
}

fn no_constants(_: &mut LibraryBuilder) -> Vec<(&'static str, Value)> {
    Vec::new()
}

/// A step counts as ten nanoseconds. So a loop that waits for the clock ends.
fn clock(call: &mut Call<'_>) -> Result<Flow> {
    Flow::one(call.state.clock + call.heap.meter.steps() as f64 / 1e8)
}
