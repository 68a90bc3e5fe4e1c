//! A value in 64 bits.
//!
//! A number is its own bits. Every other value is a NaN whose upper 16 bits name the type. Lua
//! itself has only one NaN here, so the NaNs that processors make, which differ, never show.

use core::fmt;

/// A Lua value. Strings, tables, functions and coroutines are handles into their [`Run`].
///
/// A handle is valid until the next [`Run::resume`]. After that, it is valid only if the script
/// can still reach it or if [`Run::keep`] was called for it. Handles of a [`Library`] are always
/// valid in its runs.
///
/// [`Library`]: crate::Library
/// [`Run`]: crate::Run
/// [`Run::keep`]: crate::Run::keep
/// [`Run::resume`]: crate::Run::resume
#[derive(Clone, Copy)]
pub struct Value(u64);

/// A [`Value`] in the form that `match` takes.
#[derive(Clone, Copy, Debug)]
pub enum Unpacked {
    /// `nil`.
    Nil,
    /// `true` or `false`.
    Boolean(bool),
    /// A number.
    Number(f64),
    /// A string.
    String(Str),
    /// A table.
    Table(Table),
    /// A function of the script, of a library or of the host.
    Function,
    /// A coroutine.
    Thread,
    /// `cjson.null`, which is the only userdata.
    Null,
}

/// The handle of a string. It carries 22 bits of the string's hash, so most comparisons and
/// look-ups do not read the bytes.
#[derive(Clone, Copy, Debug)]
pub struct Str(u64);

/// The handle of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Table(pub(crate) u32);

/// The three sorts of function.
#[derive(Clone, Copy)]
pub(crate) enum Function {
    /// A closure in the heap.
    Closure(u32),
    /// A function of the standard libraries, by its place among the builtins.
    Builtin(u16),
    /// A function of the host, by the host's number.
    Host(u16),
}

/// Where the bytes of a string are.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Home {
    Run,
    Library,
    Program,
}

const NAN: u64 = 0xFFF8 << 48;
const SIMPLE: u64 = 0xFFF9;
const STRING: u64 = 0xFFFA;
const TABLE: u64 = 0xFFFB;
const FUNCTION: u64 = 0xFFFC;
const THREAD: u64 = 0xFFFD;
const CELL: u64 = 0xFFFE;

impl Value {
    /// `nil`.
    pub const NIL: Self = Self::tagged(SIMPLE, 0);
    /// `false`.
    pub const FALSE: Self = Self::tagged(SIMPLE, 1);
    /// `true`.
    pub const TRUE: Self = Self::tagged(SIMPLE, 2);
    /// `cjson.null`.
    pub(crate) const NULL: Self = Self::tagged(SIMPLE, 3);

    /// The function of the host that has this number. A call of it stops the run with
    /// [`Stop::Host`](crate::Stop::Host).
    pub fn host_function(number: u16) -> Self {
        Function::Host(number).into()
    }

    /// The value in the form that `match` takes.
    #[inline]
    pub fn unpack(self) -> Unpacked {
        match (self.tag(), self.0 as u32) {
            (SIMPLE, 0) => Unpacked::Nil,
            (SIMPLE, 1) => Unpacked::Boolean(false),
            (SIMPLE, 2) => Unpacked::Boolean(true),
            (SIMPLE | CELL, _) => Unpacked::Null,
            (STRING, _) => Unpacked::String(Str(self.0)),
            (TABLE, id) => Unpacked::Table(Table(id)),
            (FUNCTION, _) => Unpacked::Function,
            (THREAD, _) => Unpacked::Thread,
            _ => Unpacked::Number(self.float()),
        }
    }

    /// What Lua's `type` returns.
    pub fn type_name(self) -> &'static str {
        match self.unpack() {
            Unpacked::Nil => "nil",
            Unpacked::Boolean(_) => "boolean",
            Unpacked::Number(_) => "number",
            Unpacked::String(_) => "string",
            Unpacked::Table(_) => "table",
            Unpacked::Function => "function",
            Unpacked::Thread => "thread",
            Unpacked::Null => "userdata",
        }
    }

    /// Whether this is `nil`.
    #[inline]
    pub fn is_nil(self) -> bool {
        self.0 == Self::NIL.0
    }

    /// Whether this is neither `nil` nor `false`.
    #[inline]
    pub(crate) fn is_truthy(self) -> bool {
        self.0 | 1 != Self::FALSE.0
    }

    /// Whether this is a function.
    #[inline]
    pub fn is_function(self) -> bool {
        self.tag() == FUNCTION
    }

    /// The number, if this is one. A string is not converted.
    #[inline]
    pub fn as_number(self) -> Option<f64> {
        (self.0 <= NAN).then(|| self.float())
    }

    /// The string, if this is one. A number is not converted.
    #[inline]
    pub fn as_string(self) -> Option<Str> {
        (self.tag() == STRING).then_some(Str(self.0))
    }

    /// The table, if this is one.
    #[inline]
    pub fn as_table(self) -> Option<Table> {
        (self.tag() == TABLE).then_some(Table(self.0 as u32))
    }

    #[inline]
    pub(crate) fn as_function(self) -> Option<Function> {
        self.is_function().then_some(match (self.0 >> 32) as u16 {
            0 => Function::Closure(self.0 as u32),
            1 => Function::Builtin(self.0 as u16),
            _ => Function::Host(self.0 as u16),
        })
    }

    pub(crate) fn thread(id: u32) -> Self {
        Self::tagged(THREAD, id as u64)
    }

    pub(crate) fn as_thread(self) -> Option<u32> {
        (self.tag() == THREAD).then_some(self.0 as u32)
    }

    /// The cell of a local variable that a closure captures. Only registers hold such a value.
    pub(crate) fn cell(id: u32) -> Self {
        Self::tagged(CELL, id as u64)
    }

    #[inline]
    pub(crate) fn as_cell(self) -> Option<u32> {
        (self.tag() == CELL).then_some(self.0 as u32)
    }

    /// The number, or a NaN for any other type. So one test of a result checks both operands.
    #[inline]
    pub(crate) fn float(self) -> f64 {
        f64::from_bits(self.0)
    }

    #[inline]
    pub(crate) fn bits(self) -> u64 {
        self.0
    }

    pub(crate) fn or(self, other: Self) -> Self {
        if self.is_nil() { other } else { self }
    }

    const fn tagged(tag: u64, payload: u64) -> Self {
        Self(tag << 48 | payload)
    }

    #[inline]
    fn tag(self) -> u64 {
        self.0 >> 48
    }
}

impl Str {
    pub(crate) fn new(home: Home, id: u32, bytes: &[u8]) -> Self {
        assert!(id < 1 << 24, "the limits on memory and on source text bound the strings");
        let hash = xxhash_rust::xxh3::xxh3_64(bytes) >> 42;
        Self(STRING << 48 | hash << 26 | (home as u64) << 24 | id as u64)
    }

    #[inline]
    pub(crate) fn home(self) -> Home {
        match self.0 >> 24 & 3 {
            0 => Home::Run,
            1 => Home::Library,
            _ => Home::Program,
        }
    }

    #[inline]
    pub(crate) fn id(self) -> u32 {
        self.0 as u32 & 0xFF_FFFF
    }

    #[inline]
    pub(crate) fn hash(self) -> u32 {
        (self.0 >> 26) as u32 & 0x3F_FFFF
    }

    /// Whether `value` is a string with the same hash.
    #[inline]
    pub(crate) fn resembles(self, value: Value) -> bool {
        (self.0 ^ value.0) >> 26 == 0
    }
}

impl Default for Value {
    fn default() -> Self {
        Self::NIL
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.unpack().fmt(formatter)
    }
}

impl From<bool> for Value {
    #[inline]
    fn from(truth: bool) -> Self {
        if truth { Self::TRUE } else { Self::FALSE }
    }
}

impl From<f64> for Value {
    #[inline]
    fn from(number: f64) -> Self {
        Self(if number.is_nan() { NAN } else { number.to_bits() })
    }
}

impl From<usize> for Value {
    #[inline]
    fn from(number: usize) -> Self {
        Self((number as f64).to_bits())
    }
}

impl From<Str> for Value {
    #[inline]
    fn from(string: Str) -> Self {
        Self(string.0)
    }
}

impl From<Table> for Value {
    #[inline]
    fn from(table: Table) -> Self {
        Self::tagged(TABLE, table.0 as u64)
    }
}

impl From<Function> for Value {
    fn from(function: Function) -> Self {
        let payload = match function {
            Function::Closure(id) => id as u64,
            Function::Builtin(id) => 1 << 32 | id as u64,
            Function::Host(number) => 2 << 32 | number as u64,
        };
        Self::tagged(FUNCTION, payload)
    }
}
