//! The syntax tree.
//!
//! Chains such as `a + b + c` and `a.b.c()` are lists. So the tree is only as deep as the parser
//! has recursed, and neither the generator nor `Drop` can overflow the stack.

use alloc::{boxed::Box, vec::Vec};

use crate::program::Register;
use crate::value::{Str, Value};

pub(super) struct Tree {
    pub(super) main: Function,
    pub(super) locals: Vec<Local>,
    pub(super) strings: Vec<Box<[u8]>>,
}

/// An index into the locals of the whole chunk.
pub(super) type LocalId = usize;

pub(super) struct Local {
    /// The hidden variables of a loop have no name.
    pub(super) name: Option<Str>,
    pub(super) is_used: bool,
    pub(super) is_captured: bool,
    /// The generator sets this at the declaration.
    pub(super) register: Register,
}

#[derive(Default)]
pub(super) struct Function {
    pub(super) parameters: Vec<LocalId>,
    pub(super) is_vararg: bool,
    pub(super) uses_dots: bool,
    /// The implicit variable `arg` of a vararg function.
    pub(super) arg: Option<LocalId>,
    /// Each upvalue, as the enclosing function sees it.
    pub(super) upvalues: Vec<Variable>,
    pub(super) body: Block,
}

pub(super) type Block = Vec<Statement>;

pub(super) struct Statement {
    pub(super) action: Action,
    /// The line that an error of the statement itself names.
    pub(super) line: u32,
}

pub(super) enum Action {
    Local(Vec<LocalId>, Vec<Expression>),
    LocalFunction(LocalId, Box<Function>),
    Assign(Vec<Expression>, Vec<Expression>),
    Call(Expression),
    Do(Block),
    While(Expression, Block),
    Repeat(Block, Expression),
    If(Vec<(Expression, Block)>, Block),
    NumericFor(Box<Loop>),
    GenericFor(Box<Loop>),
    Return(Vec<Expression>),
    Break,
}

pub(super) struct Loop {
    pub(super) variables: Vec<LocalId>,
    pub(super) values: Vec<Expression>,
    pub(super) body: Block,
}

pub(super) enum Expression {
    Constant(Value),
    Vararg,
    Variable(Variable, u32),
    Function(Box<Function>),
    Table(Vec<Field>),
    Unary(Unary, Box<Expression>, u32),
    /// Operators that apply from left to right. Their precedence never rises along the list.
    Chain(Box<Expression>, Vec<Link>),
    Suffixed(Box<Expression>, Vec<Suffix>),
    Parenthesized(Box<Expression>),
}

impl Expression {
    pub(super) fn is_call(&self) -> bool {
        matches!(self, Self::Suffixed(_, all) if matches!(all.last(), Some(Suffix::Call { .. })))
    }

    pub(super) fn has_many_values(&self) -> bool {
        self.is_call() || matches!(self, Self::Vararg)
    }

    pub(super) fn without_parentheses(&self) -> &Self {
        match self {
            Self::Parenthesized(inner) => inner.without_parentheses(),
            _ => self,
        }
    }
}

#[derive(Clone, Copy)]
pub(super) enum Variable {
    Local(LocalId),
    Upvalue(u8, Str),
    Global(Str),
}

pub(super) enum Field {
    Item(Expression),
    Keyed(Expression, Expression, u32),
}

pub(super) struct Link {
    pub(super) operator: Operator,
    pub(super) right: Expression,
    pub(super) line: u32,
}

pub(super) enum Suffix {
    Index { key: Expression, line: u32 },
    Call { method: Option<Str>, arguments: Vec<Expression>, line: u32 },
}

#[derive(Clone, Copy)]
pub(super) enum Unary {
    Negate,
    Not,
    Length,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Operator {
    Or,
    And,
    Compare(Comparison),
    Concat,
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
    Power,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Comparison {
    Equal,
    Unequal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}
