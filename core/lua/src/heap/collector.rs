//! Frees what the script cannot reach: mark and sweep, between two instructions.
//!
//! Only the counts decide when a collection happens, so all replicas collect at the same step.
//! Most runs end before their first collection.

use alloc::vec::Vec;

use super::{Closure, Event, GLOBALS, Heap, IN_LIBRARY};
use crate::cost::{CELL_BYTES, STRING_BYTES};
use crate::error::{Result, until_nul};
use crate::machine::Thread;
use crate::value::{Function, Home, Table, Value};

impl Heap {
    /// Keeps what the globals, `roots` and the `running` threads reach. Fails if that is more than
    /// the limit.
    pub(crate) fn collect<'a>(
        &mut self,
        roots: impl Iterator<Item = Value>,
        running: impl Iterator<Item = &'a mut Thread>,
    ) -> Result<()> {
        let mut marks = Marks::new(self);
        marks.reach_all(roots.chain([GLOBALS.into()]));
        running.for_each(|thread| marks.trace_thread(thread));
        while let Some(object) = marks.waiting.pop() {
            marks.trace(object, self);
        }
        for &(table, weakness) in &marks.weak {
            marks.clear_weak(table, weakness, self);
        }
        let slots = self.strings.sweep(&marks.strings)
            + self.tables.sweep(&marks.tables)
            + self.closures.sweep(&marks.closures)
            + self.cells.sweep(&marks.cells)
            + self.threads.sweep(&marks.threads)
            + self.loaded.sweep(&marks.loaded);
        self.meter.charge(marks.references);
        self.meter.collected(marks.live, slots)
    }
}

/// Which side of its pairs a table does not keep alive.
#[derive(Clone, Copy, Default)]
struct Weakness {
    keys: bool,
    values: bool,
}

struct Marks {
    strings: Vec<bool>,
    tables: Vec<bool>,
    closures: Vec<bool>,
    cells: Vec<bool>,
    threads: Vec<bool>,
    loaded: Vec<bool>,
    /// Marked objects whose references have not been followed yet.
    waiting: Vec<Value>,
    weak: Vec<(Table, Weakness)>,
    /// The bytes of the marked objects.
    live: u64,
    references: u64,
}

impl Marks {
    fn new(heap: &Heap) -> Self {
        Self {
            strings: heap.strings.marks(),
            tables: heap.tables.marks(),
            closures: heap.closures.marks(),
            cells: heap.cells.marks(),
            threads: heap.threads.marks(),
            loaded: heap.loaded.marks(),
            waiting: Vec::new(),
            weak: Vec::new(),
            live: 0,
            references: 0,
        }
    }

    /// The mark of `value`, if it is an object of the run.
    fn mark_of(&mut self, value: Value) -> Option<&mut bool> {
        let (marks, id) = if let Some(string) = value.as_string() {
            (&mut self.strings, (string.home() == Home::Run).then(|| string.id())?)
        } else if let Some(table) = value.as_table() {
            (&mut self.tables, (table.0 & IN_LIBRARY == 0).then_some(table.0)?)
        } else if let Some(Function::Closure(id)) = value.as_function() {
            (&mut self.closures, id)
        } else if let Some(id) = value.as_cell() {
            (&mut self.cells, id)
        } else {
            (&mut self.threads, value.as_thread()?)
        };
        Some(&mut marks[id as usize])
    }

    fn reach_all(&mut self, values: impl IntoIterator<Item = Value>) {
        for value in values {
            self.references += 1;
            if self.mark_of(value).is_some_and(|mark| !core::mem::replace(mark, true)) {
                self.waiting.push(value);
            }
        }
    }

    fn trace(&mut self, object: Value, heap: &mut Heap) {
        if let Some(string) = object.as_string() {
            self.live += STRING_BYTES + heap.bytes(string).len() as u64;
        } else if let Some(table) = object.as_table() {
            self.trace_table(table, heap);
        } else if let Some(Function::Closure(id)) = object.as_function() {
            self.trace_closure(&heap.closures[id], heap);
        } else if let Some(id) = object.as_cell() {
            self.live += CELL_BYTES;
            self.reach_all([heap.cells[id]]);
        } else if let Some(id) = object.as_thread() {
            self.trace_thread(&mut heap.threads[id]);
        }
    }

    fn trace_table(&mut self, table: Table, heap: &Heap) {
        let contents = heap.contents(table);
        self.live += contents.memory();
        self.reach_all(contents.metatable.map(Value::from));
        let mode = heap.metamethod(table.into(), Event::Mode).and_then(Value::as_string);
        // A mode has two letters that matter. A long one must not slow down every collection.
        let weakness = mode.map_or_else(Weakness::default, |mode| {
            let mode = heap.bytes(mode);
            let mode = until_nul(&mode[..mode.len().min(16)]);
            Weakness { keys: mode.contains(&b'k'), values: mode.contains(&b'v') }
        });
        if weakness.keys || weakness.values {
            self.weak.push((table, weakness));
        }
        // Strings are values, so a weak table keeps them.
        let kept = |is_weak: bool| {
            move |value: Value| {
                if is_weak && value.as_string().is_none() { Value::NIL } else { value }
            }
        };
        self.reach_all(contents.array.iter().copied().map(kept(weakness.values)));
        for entry in &contents.entries {
            // A removed key is only a place for `next`, whose caller holds it too.
            let key = kept(weakness.keys || entry.value.is_nil())(entry.key);
            self.reach_all([key, kept(weakness.values)(entry.value)]);
        }
    }

    fn trace_closure(&mut self, closure: &Closure, heap: &Heap) {
        self.live += closure.memory();
        match closure {
            Closure::Bound { state, .. } => self.reach_all(*state),
            Closure::Lua { code, upvalues } => {
                self.reach_all(upvalues.iter().map(|&id| Value::cell(id)));
                if let Some(id) = code.loaded
                    && !core::mem::replace(&mut self.loaded[id as usize], true)
                {
                    let program = heap.program(code.loaded);
                    self.live += program.memory();
                    self.references += program.0.strings.len() as u64;
                    for prototype in &program.0.prototypes {
                        self.reach_all(prototype.constants.iter().copied());
                    }
                }
            }
        }
    }

    fn trace_thread(&mut self, thread: &mut Thread) {
        self.live += thread.memory();
        self.reach_all(thread.roots());
    }

    fn clear_weak(&self, table: Table, weakness: Weakness, heap: &mut Heap) {
        let contents = &mut heap.tables[table.0];
        for value in contents.array.iter_mut().filter(|value| self.is_dead(**value)) {
            *value = Value::NIL;
        }
        for entry in &mut contents.entries {
            if (weakness.keys && self.is_dead(entry.key)) || self.is_dead(entry.value) {
                entry.value = Value::NIL;
            }
        }
    }

    fn is_dead(&self, value: Value) -> bool {
        let (marks, id) = match (value.as_table(), value.as_function(), value.as_thread()) {
            (Some(table), ..) => (&self.tables, table.0),
            (_, Some(Function::Closure(id)), _) => (&self.closures, id),
            (.., Some(id)) => (&self.threads, id),
            _ => return false,
        };
        marks.get(id as usize) == Some(&false)
    }
}
