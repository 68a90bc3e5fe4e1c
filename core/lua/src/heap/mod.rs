//! The objects of a run. Values refer to them by number, so dropping a run never recurses.

mod arena;
mod collector;
mod metamethods;
mod table;
mod tables;

use alloc::{borrow::Cow, boxed::Box, format, sync::Arc, vec::Vec};

use self::arena::Arena;
pub(crate) use self::metamethods::{Dispatch, Event};
pub(crate) use self::table::Contents;
pub(crate) use self::tables::{GLOBALS, IN_LIBRARY};
use crate::cost::{
    CELL_BYTES, CLOSURE_BYTES, CONVERSION_STEPS, Limits, Meter, SLOT_BYTES, STRING_BYTES,
};
use crate::library::Library;
use crate::machine::Thread;
use crate::number::{format_number, is_plain_integer, parse_number};
use crate::program::{Chunk, Program};
use crate::value::{Function, Home, Str, Unpacked, Value};

#[derive(Clone)]
pub(crate) struct Heap {
    pub(crate) meter: Meter,
    pub(crate) library: Library,
    program: Program,
    strings: Arena<Text>,
    tables: Arena<Contents>,
    pub(crate) closures: Arena<Closure>,
    pub(crate) cells: Arena<Value>,
    pub(crate) threads: Arena<Thread>,
    /// What `loadstring` has compiled. The constants of these programs are strings of the run.
    loaded: Arena<Option<Program>>,
}

/// Most strings are short, and need no allocation of their own.
#[derive(Clone)]
enum Text {
    Short { length: u8, bytes: [u8; SHORT] },
    Long(Box<[u8]>),
}

const SHORT: usize = 22;

impl Default for Text {
    fn default() -> Self {
        Self::Short { length: 0, bytes: [0; SHORT] }
    }
}

#[derive(Clone)]
pub(crate) enum Closure {
    /// A function of the script, with the cells of its upvalues.
    Lua { code: Code, upvalues: Box<[u32]> },
    /// A builtin with values of its own, such as the iterator that `gmatch` returns.
    Bound { builtin: u16, state: [Value; 3] },
}

impl Default for Closure {
    fn default() -> Self {
        Self::Bound { builtin: 0, state: [Value::NIL; 3] }
    }
}

impl Closure {
    #[inline]
    pub(crate) fn upvalues(&self) -> &[u32] {
        match self {
            Self::Lua { upvalues, .. } => upvalues,
            Self::Bound { .. } => &[],
        }
    }

    fn memory(&self) -> u64 {
        CLOSURE_BYTES + SLOT_BYTES * self.upvalues().len() as u64
    }
}

/// A compiled function of the run's program, or of a loaded one.
#[derive(Clone, Copy)]
pub(crate) struct Code {
    pub(crate) loaded: Option<u32>,
    pub(crate) prototype: u32,
}

impl Heap {
    pub(crate) fn new(library: &Library, program: &Program, limits: Limits) -> Self {
        let mut heap = Self {
            meter: Meter::new(limits),
            library: library.clone(),
            program: program.clone(),
            strings: Arena::with_capacity(32),
            tables: Arena::with_capacity(8),
            closures: Arena::default(),
            cells: Arena::default(),
            threads: Arena::default(),
            loaded: Arena::default(),
        };
        let globals = heap.insert_table(library.0.globals.copy());
        assert_eq!(globals, GLOBALS, "the library has this number as `_G`");
        heap
    }

    pub(crate) fn string(&mut self, bytes: &[u8]) -> Value {
        self.insert_string(bytes.into()).into()
    }

    pub(crate) fn owned_string(&mut self, bytes: Vec<u8>) -> Value {
        self.insert_string(bytes.into()).into()
    }

    /// A new string from a part of `string`.
    pub(crate) fn substring(&mut self, string: Str, range: core::ops::Range<usize>) -> Value {
        let part = &self.bytes(string)[range];
        let text = Text::new(part.into());
        self.insert_text(text).into()
    }

    pub(crate) fn insert_string(&mut self, bytes: Cow<'_, [u8]>) -> Str {
        self.insert_text(Text::new(bytes))
    }

    #[inline]
    fn insert_text(&mut self, text: Text) -> Str {
        self.meter.allocate(text.memory());
        let id = self.strings.insert(text);
        Str::new(Home::Run, id, self.strings[id].bytes())
    }

    #[inline(always)]
    pub(crate) fn bytes(&self, string: Str) -> &[u8] {
        match string.home() {
            Home::Run => self.strings[string.id()].bytes(),
            Home::Library => &self.library.0.strings[string.id() as usize],
            Home::Program => &self.program.0.strings[string.id() as usize],
        }
    }

    /// Equality without metamethods.
    #[inline]
    pub(crate) fn equal(&self, left: Value, right: Value) -> bool {
        match left.as_string() {
            Some(string) => self.is_string(string, right),
            None if left.as_number().is_some() => left.float() == right.float(),
            None => left.bits() == right.bits(),
        }
    }

    #[inline]
    fn is_string(&self, string: Str, value: Value) -> bool {
        string.resembles(value)
            && (Value::from(string).bits() == value.bits() || self.has_bytes_of(string, value))
    }

    fn has_bytes_of(&self, string: Str, value: Value) -> bool {
        let bytes = self.bytes(string);
        self.meter.charge_bytes(bytes.len());
        value.as_string().is_some_and(|other| self.bytes(other) == bytes)
    }

    /// The bytes of a string, or the text of a number.
    pub(crate) fn text(&self, value: Value) -> Option<Cow<'_, [u8]>> {
        if let Some(string) = value.as_string() {
            return Some(self.bytes(string).into());
        }
        let mut text = Vec::new();
        format_number(value.as_number()?, &mut text);
        Some(text.into())
    }

    /// Appends a string or a number, and counts the steps. Returns false for other types.
    pub(crate) fn append(&self, value: Value, out: &mut Vec<u8>) -> bool {
        match value.unpack() {
            Unpacked::String(string) => out.extend_from_slice(self.bytes(string)),
            Unpacked::Number(number) => {
                self.meter.charge(if is_plain_integer(number) { 2 } else { CONVERSION_STEPS });
                format_number(number, out);
            }
            _ => return false,
        }
        true
    }

    /// A number, or the number that a string spells.
    #[inline]
    pub(crate) fn to_number(&self, value: Value) -> Option<f64> {
        value.as_number().or_else(|| {
            let text = self.bytes(value.as_string()?);
            self.meter.charge(2 + text.len() as u64);
            parse_number(text)
        })
    }

    /// What `tostring` returns without a metamethod. An object shows its number as its address.
    pub(crate) fn display(&self, value: Value) -> Vec<u8> {
        match value.unpack() {
            Unpacked::Nil => b"nil".into(),
            Unpacked::Boolean(truth) => format!("{truth}").into(),
            Unpacked::Null => b"userdata: (nil)".into(),
            Unpacked::Number(_) | Unpacked::String(_) => {
                self.text(value).unwrap_or_default().into()
            }
            Unpacked::Table(_) | Unpacked::Function | Unpacked::Thread => {
                format!("{}: 0x{:012x}", value.type_name(), value.bits() << 16 >> 16).into()
            }
        }
    }

    pub(crate) fn closure(&mut self, closure: Closure) -> Value {
        self.meter.allocate(closure.memory());
        Function::Closure(self.closures.insert(closure)).into()
    }

    pub(crate) fn cell(&mut self, value: Value) -> Value {
        self.meter.allocate(CELL_BYTES);
        Value::cell(self.cells.insert(value))
    }

    pub(crate) fn thread(&mut self, thread: Thread) -> Value {
        self.meter.allocate(thread.memory());
        Value::thread(self.threads.insert(thread))
    }

    #[inline]
    pub(crate) fn program(&self, loaded: Option<u32>) -> &Program {
        match loaded {
            None => &self.program,
            Some(id) => self.loaded[id].as_ref().expect("a closure keeps its program"),
        }
    }

    /// The main function of a program.
    pub(crate) fn main_function(&mut self, loaded: Option<u32>) -> Value {
        let prototype = self.program(loaded).0.prototypes.len() as u32 - 1;
        self.closure(Closure::Lua { code: Code { loaded, prototype }, upvalues: Box::default() })
    }

    /// Takes a chunk that the script has compiled, and returns its main function.
    pub(crate) fn load(&mut self, mut chunk: Chunk) -> Value {
        let strings: Vec<Value> = chunk.strings.iter().map(|text| self.string(text)).collect();
        for constant in chunk.prototypes.iter_mut().flat_map(|prototype| &mut prototype.constants) {
            if let Some(string) = constant.as_string() {
                *constant = strings[string.id() as usize];
            }
        }
        let program = Program(Arc::new(chunk));
        self.meter.allocate(program.memory());
        let id = self.loaded.insert(Some(program));
        self.main_function(Some(id))
    }
}

impl Text {
    #[inline]
    fn new(text: Cow<'_, [u8]>) -> Self {
        if text.len() > SHORT {
            return Self::Long(text.into());
        }
        let mut bytes = [0; SHORT];
        bytes[..text.len()].copy_from_slice(&text);
        Self::Short { length: text.len() as u8, bytes }
    }

    #[inline]
    fn bytes(&self) -> &[u8] {
        match self {
            Self::Short { length, bytes } => &bytes[..*length as usize],
            Self::Long(bytes) => bytes,
        }
    }

    fn memory(&self) -> u64 {
        STRING_BYTES + self.bytes().len() as u64
    }
}
