//! Compiled code: instructions for a machine with registers.

use alloc::{boxed::Box, string::String, sync::Arc, vec::Vec};
use core::fmt;

use crate::compiler;
use crate::cost::{FRAME_BYTES, HEADER_BYTES, SLOT_BYTES, STRING_BYTES};
use crate::value::{Str, Value};

/// A compiled text. Clones share it, and any number of runs can use it at once.
#[derive(Clone)]
pub struct Program(pub(crate) Arc<Chunk>);

/// Why a text does not compile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyntaxError {
    /// Lua's message, such as `user_script:1: unexpected symbol near '+'`.
    pub message: Vec<u8>,
}

impl Program {
    /// Compiles `source`, which is always read as text. Errors show a `chunk_name` that begins
    /// with `@` or `=` without that sign, and any other as `[string "name"]`.
    pub fn compile(source: &[u8], chunk_name: &str) -> Result<Self, SyntaxError> {
        compiler::compile(source, chunk_name.as_bytes()).map(|chunk| Self(Arc::new(chunk)))
    }

    /// About the bytes that the program takes.
    pub fn memory(&self) -> u64 {
        let strings = self.0.strings.iter().map(|text| STRING_BYTES + text.len() as u64);
        let functions = self.0.prototypes.iter().map(|prototype| {
            let slots = prototype.constants.len() + prototype.captures.len();
            HEADER_BYTES + FRAME_BYTES * prototype.code.len() as u64 + SLOT_BYTES * slots as u64
        });
        HEADER_BYTES + self.0.name.len() as u64 + strings.chain(functions).sum::<u64>()
    }
}

impl fmt::Debug for Program {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Program {}", self.0.name.escape_ascii())
    }
}

impl fmt::Display for SyntaxError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&String::from_utf8_lossy(&self.message))
    }
}

impl core::error::Error for SyntaxError {}

pub(crate) struct Chunk {
    pub(crate) name: Box<[u8]>,
    /// The functions. The main one is the last.
    pub(crate) prototypes: Vec<Prototype>,
    /// The names and string literals, by their ids.
    pub(crate) strings: Vec<Box<[u8]>>,
}

/// A compiled function.
#[derive(Default)]
pub(crate) struct Prototype {
    pub(crate) code: Vec<Op>,
    /// The line of each instruction.
    pub(crate) lines: Vec<u32>,
    pub(crate) constants: Vec<Value>,
    /// Where a new closure finds each of its upvalues in the enclosing function.
    pub(crate) captures: Vec<Capture>,
    /// What errors call the operands of instructions, in the order of the code.
    pub(crate) names: Vec<(u32, Register, Name)>,
    pub(crate) parameters: u8,
    pub(crate) is_vararg: bool,
    pub(crate) registers: u8,
}

impl Prototype {
    pub(crate) fn name(&self, pc: u32, register: Register) -> Option<Name> {
        let from = self.names.partition_point(|&(at, ..)| at < pc);
        let mut names = self.names[from..].iter().take_while(|&&(at, ..)| at == pc);
        names.find(|&&(_, named, _)| named == register).map(|&(.., name)| name)
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Capture {
    Cell(Register),
    Upvalue(u8),
}

/// Where a value came from, such as the field `x`. A computed key has no text.
#[derive(Clone, Copy)]
pub(crate) struct Name {
    pub(crate) origin: Origin,
    pub(crate) text: Option<Str>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Local,
    Upvalue,
    Global,
    Field,
    Method,
}

impl Origin {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Local => "local",
            Self::Upvalue => "upvalue",
            Self::Global => "global",
            Self::Field => "field",
            Self::Method => "method",
        }
    }
}

pub(crate) type Register = u8;

/// A function sees this many slots of the stack, so no register needs a check of its bounds.
pub(crate) const WINDOW: usize = 1 << Register::BITS;

/// A count of values that means all of them, up to the top of the stack.
pub(crate) const ALL: u8 = u8::MAX;

/// A register, or a constant whose index is counted from `WINDOW`.
#[derive(Clone, Copy)]
pub(crate) struct Operand(pub(crate) u16);

impl Operand {
    #[inline]
    pub(crate) fn register(self) -> Option<Register> {
        Register::try_from(self.0).ok()
    }
}

impl From<Register> for Operand {
    fn from(register: Register) -> Self {
        Self(register.into())
    }
}

/// `to = left ∘ right`.
#[derive(Clone, Copy)]
pub(crate) struct Binary {
    pub(crate) to: Register,
    pub(crate) left: Operand,
    pub(crate) right: Operand,
}

/// An instruction. One with a `target` jumps there if its test gives `when`.
#[derive(Clone, Copy)]
pub(crate) enum Op {
    Move {
        to: Register,
        from: Register,
    },
    Constant {
        to: Register,
        index: u32,
    },
    Nil {
        to: Register,
        count: u8,
    },
    /// Moves a local variable into a new cell, because a closure captures it.
    NewCell(Register),
    GetCell {
        to: Register,
        cell: Register,
    },
    SetCell {
        cell: Register,
        from: Register,
    },
    GetUpvalue {
        to: Register,
        index: u8,
    },
    SetUpvalue {
        index: u8,
        from: Register,
    },
    GetGlobal {
        to: Register,
        name: u32,
    },
    SetGlobal {
        name: u32,
        from: Register,
    },
    Get {
        to: Register,
        table: Register,
        key: Operand,
    },
    Set {
        table: Register,
        key: Operand,
        value: Operand,
    },
    /// Puts `object[key]` into `to`, and `object` after it.
    Method {
        to: Register,
        object: Register,
        key: Operand,
    },
    NewTable {
        to: Register,
        items: u32,
        fields: u32,
    },
    /// Stores the registers after `table` in its array, after `offset` items.
    SetItems {
        table: Register,
        count: u8,
        offset: u32,
    },
    /// Sets the field `n` of the table `arg` that old vararg functions use.
    CountItems(Register),
    Add(Binary),
    Subtract(Binary),
    Multiply(Binary),
    Divide(Binary),
    Modulo(Binary),
    Power(Binary),
    Negate {
        to: Register,
        from: Register,
    },
    Not {
        to: Register,
        from: Register,
    },
    Length {
        to: Register,
        from: Register,
    },
    Concat {
        to: Register,
        first: Register,
        last: Register,
    },
    Jump {
        target: u32,
    },
    Test {
        value: Register,
        when: bool,
        target: u32,
    },
    Equal {
        left: Operand,
        right: Operand,
        when: bool,
        target: u32,
    },
    Less {
        left: Operand,
        right: Operand,
        when: bool,
        target: u32,
    },
    LessOrEqual {
        left: Operand,
        right: Operand,
        when: bool,
        target: u32,
    },
    /// The registers from `base` are counter, limit, step and the visible variable.
    ForPrepare {
        base: Register,
        target: u32,
    },
    ForLoop {
        base: Register,
        target: u32,
    },
    /// The registers from `base` are iterator, state, control and `count` variables.
    Iterate {
        base: Register,
        count: u8,
    },
    IterateLoop {
        base: Register,
        target: u32,
    },
    Call {
        function: Register,
        arguments: u8,
        results: u8,
    },
    TailCall {
        function: Register,
        arguments: u8,
    },
    Return {
        first: Register,
        count: u8,
    },
    Closure {
        to: Register,
        prototype: u32,
    },
    Vararg {
        to: Register,
        count: u8,
    },
}

/// The name of a chunk as messages show it, cut to fit a buffer of `width` bytes as Lua cuts it.
pub(crate) fn short_name(name: &[u8], width: usize) -> Vec<u8> {
    match name {
        [b'=', rest @ ..] => rest[..rest.len().min(width - 1)].to_vec(),
        [b'@', rest @ ..] if rest.len() <= width - 8 => rest.to_vec(),
        [b'@', rest @ ..] => [b"...", &rest[rest.len() - (width - 8)..]].concat(),
        _ => {
            let in_line = |byte: &&u8| !matches!(byte, b'\n' | b'\r');
            let shown = name.iter().take(width - 17).take_while(in_line).count();
            let dots: &[u8] = if shown < name.len() { b"..." } else { b"" };
            [b"[string \"", &name[..shown], dots, b"\"]"].concat()
        }
    }
}
