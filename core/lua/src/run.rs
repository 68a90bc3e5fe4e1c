//! A run of a program, as the host sees it.

use alloc::{borrow::Cow, boxed::Box, string::String, vec::Vec};

use crate::cost::{Limit, Limits};
use crate::heap::GLOBALS;
use crate::library::Library;
use crate::machine::Machine;
use crate::program::Program;
use crate::value::{Str, Table, Value};

/// All that a run takes from outside. Equal inputs and equal replies of the host give equal runs.
#[derive(Clone, Copy, Debug, Default)]
pub struct Inputs {
    /// The most steps and memory.
    pub limits: Limits,
    /// The first state of `math.random`.
    pub seed: u64,
    /// What `os.clock` returns at the start, in seconds. The clock then advances with the steps.
    pub clock: f64,
}

/// Why [`Run::resume`] returned.
#[derive(Clone, Debug)]
pub enum Stop {
    /// The steps of this turn are used up. Resume the run later.
    Paused,
    /// The script calls the [`Value::host_function`] with this number. Read [`Run::arguments`],
    /// call [`Run::reply`] or [`Run::raise`], now or in a later turn, and resume. To abort the
    /// script in a way that `pcall` cannot catch, drop the run.
    Host(u16),
    /// The function has returned. [`Run::results`] has its values.
    Returned,
    /// The script raised an error and did not catch it.
    Failed(Failure),
    /// The run has passed a limit. `pcall` cannot catch this, and the run cannot go on.
    Exceeded(Limit),
}

/// An error that the script did not catch.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The error. The machine's own errors are strings such as `user_script:1: attempt to ...`.
    pub value: Value,
    /// The place of the function that failed, or of its caller if that function is not written in
    /// Lua. Redis adds this place to its reply.
    pub position: Option<Position>,
}

/// A place in a script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// The name of the chunk as it was given, such as `@user_script`. It is `=[C]` for a builtin.
    pub source: String,
    /// The line, from 1. It is -1 for a builtin.
    pub line: i64,
}

/// One run of a [`Program`]. It owns all its values and frees them when it is dropped.
///
/// The methods that build values never fail. Their memory counts, and the next
/// [`resume`](Self::resume) checks the limit.
pub struct Run {
    program: Program,
    machine: Box<Machine>,
}

impl Run {
    /// A run that will call the main chunk of `program`, with the globals of `library`.
    pub fn new(library: &Library, program: &Program, inputs: Inputs) -> Self {
        Self { program: program.clone(), machine: Box::new(Machine::new(library, program, inputs)) }
    }

    /// Goes on for about `steps` steps. A builtin may overrun them by work that is linear in its
    /// arguments and results. How a run is cut into turns changes neither results nor counts.
    #[inline]
    pub fn resume(&mut self, steps: u64) -> Stop {
        self.machine.resume(&self.program, steps)
    }

    /// After [`Stop::Returned`] or [`Stop::Failed`]: makes the next `resume` call `function`.
    /// Steps and memory count on.
    pub fn call(&mut self, function: Value, arguments: &[Value]) {
        self.machine.start(function, arguments);
    }

    /// After [`Stop::Returned`]: a copy with other inputs, in which the same values are valid. Its
    /// steps count anew, beginning with those for the copy.
    #[must_use]
    pub fn fork(&self, inputs: Inputs) -> Self {
        Self { program: self.program.clone(), machine: Box::new(self.machine.fork(inputs)) }
    }

    /// After [`Stop::Returned`]: frees all that no global, result or kept value reaches.
    pub fn collect_garbage(&mut self) {
        // If this passes a limit, the next `resume` finds that too.
        _ = self.machine.collect();
    }

    /// After [`Stop::Returned`]: the values that the function returned.
    pub fn results(&self) -> &[Value] {
        self.machine.results()
    }

    /// After [`Stop::Host`]: the arguments of the call.
    #[inline]
    pub fn arguments(&self) -> &[Value] {
        self.machine.arguments()
    }

    /// After [`Stop::Host`]: returns `results` to the script.
    pub fn reply(&mut self, results: &[Value]) {
        self.machine.reply(results);
    }

    /// After [`Stop::Host`]: raises `error` in the script as it is. `pcall` can catch it. As in
    /// Redis, `pcall` returns only the field `err` of a table that has such a string.
    pub fn raise(&mut self, error: Value) {
        self.machine.raise(error);
    }

    /// After [`Stop::Host`]: the place of the function that calls the host. After
    /// [`Stop::Paused`] or [`Stop::Exceeded`]: the place that the script has reached.
    pub fn position(&self) -> Option<Position> {
        self.machine.position()
    }

    /// Steps taken so far.
    #[inline]
    pub fn steps(&self) -> u64 {
        self.machine.heap.meter.steps()
    }

    /// Bytes counted now, with garbage that has not been collected yet.
    pub fn memory(&self) -> u64 {
        self.machine.heap.meter.memory()
    }

    /// Counts `steps` for work of the host.
    #[inline]
    pub fn charge(&mut self, steps: u64) {
        self.machine.heap.meter.charge(steps);
    }

    /// Sets a global of this run, such as `KEYS`. Scripts cannot set globals.
    pub fn set_global(&mut self, name: &str, value: Value) {
        self.set_field(GLOBALS, name, value);
    }

    /// Keeps `value` valid until the run ends, even if the script drops it.
    pub fn keep(&mut self, value: Value) {
        self.machine.keep(value);
    }

    /// A new string. Far beyond the limit on memory it is empty, and the next
    /// [`resume`](Self::resume) ends the run.
    pub fn string(&mut self, bytes: &[u8]) -> Value {
        self.machine.string_of_host(bytes)
    }

    /// The bytes of a string.
    #[inline]
    pub fn bytes(&self, string: Str) -> &[u8] {
        self.machine.heap.bytes(string)
    }

    /// The bytes of a string, or a number as `%.14g`. Other types have no text.
    pub fn text(&self, value: Value) -> Option<Cow<'_, [u8]>> {
        self.machine.heap.text(value)
    }

    /// What `tostring` returns for a value without `__tostring`.
    pub fn display(&self, value: Value) -> Vec<u8> {
        self.machine.heap.display(value)
    }

    /// A new, empty table.
    pub fn table(&mut self) -> Table {
        self.machine.heap.new_table(0, 0)
    }

    /// A new table that has `items` at the keys from 1.
    pub fn list(&mut self, items: Vec<Value>) -> Table {
        self.machine.heap.list(items)
    }

    /// `table[key]`, without metamethods.
    pub fn get(&self, table: Table, key: Value) -> Value {
        self.machine.heap.get(table, key)
    }

    /// `table[index]`, without metamethods. The first item has the index 1.
    #[inline]
    pub fn item(&self, table: Table, index: usize) -> Value {
        self.get(table, index.into())
    }

    /// `table.name`, without metamethods.
    pub fn field(&self, table: Table, name: &str) -> Value {
        self.machine.heap.field(table, name)
    }

    /// `#table`.
    pub fn length(&self, table: Table) -> usize {
        self.machine.heap.length(table)
    }

    /// The keys and values of a table, in the order of `pairs`.
    pub fn pairs(&self, table: Table) -> impl Iterator<Item = (Value, Value)> {
        self.machine.heap.pairs(table)
    }

    /// `table[key] = value`, without metamethods. Returns false and does nothing if the key is
    /// `nil` or NaN, or if the table belongs to the library.
    pub fn set(&mut self, table: Table, key: Value, value: Value) -> bool {
        self.machine.heap.set_for_host(table, key, value)
    }

    /// `table.name = value`, without metamethods. A table of the library stays as it is.
    pub fn set_field(&mut self, table: Table, name: &str, value: Value) {
        let key = self.string(name.as_bytes());
        self.set(table, key, value);
    }

    /// Makes a table of this run read-only for the script.
    pub fn freeze(&mut self, table: Table) {
        self.machine.heap.freeze(table);
    }
}

impl core::fmt::Debug for Run {
    fn fmt(&self, formatter: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(formatter, "Run after {} steps", self.steps())
    }
}
