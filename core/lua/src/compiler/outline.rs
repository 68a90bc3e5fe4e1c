//! Tells from a text alone how it can call its host.
//!
//! **Invariant: an outline has every call that a run can make.** So any use of the host's table or
//! list that this file cannot follow leaves the text without one.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::{boxed::Box, vec::Vec};

use super::tree::{
    Action, Block, Expression, Field, Function, LocalId, Loop, Suffix, Unary, Variable,
};
use super::{MOST_SOURCE, parser};
use crate::value::Str;

/// Through these, a text can reach globals that it does not name.
const REFLECTIVE: [&[u8]; 3] = [b"_G", b"load", b"loadstring"];

/// A place at which a text calls a function of its host.
#[derive(Debug)]
pub struct HostCall<'a> {
    /// The name of the function in the host's table.
    pub function: &'a [u8],
    /// One for each expression between the parentheses.
    pub arguments: Vec<Argument<'a>>,
}

/// What an argument is in every run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Argument<'a> {
    /// This string.
    Literal(&'a [u8]),
    /// An item of the host's list, or nil. In the last place, it may be several of them.
    Item,
    /// Any one value.
    One,
    /// Any values. In the last place, they fill all further ones.
    Many,
}

/// Whether `allows` accepts each call that a text can make to the functions in the global `table`.
/// The global `list` holds strings. The answer is false whenever the text does not show it.
pub fn calls_only(
    source: &[u8],
    table: &str,
    list: &str,
    allows: impl FnMut(&HostCall<'_>) -> bool,
) -> bool {
    let Some(Ok(tree)) = (source.len() <= MOST_SOURCE).then(|| parser::parse(source)) else {
        return false;
    };
    let (table, list, strings) = (table.as_bytes(), list.as_bytes(), &tree.strings[..]);
    let walk = |assigned| {
        let mut outline = Outline { table, list, strings, assigned, ..Outline::default() };
        outline.function(&tree.main).map(|()| outline)
    };
    // In a loop or a closure, an assignment can precede a use that stands before it.
    let outline = walk(BTreeSet::new()).and_then(|first| walk(first.assigned));
    outline.is_some_and(|it| it.calls.iter().all(allows))
}

/// What an expression is in every run.
#[derive(Clone, Copy)]
enum Known<'a> {
    Table,
    HostFunction(&'a [u8]),
    List,
    /// Any other global.
    Global(&'a [u8]),
    Value(Argument<'a>),
}

const UNKNOWN: Known<'_> = Known::Value(Argument::One);

impl<'a> Known<'a> {
    /// It goes where the walk cannot follow. `None` if that could hide a call, or change the list.
    fn escape(self) -> Option<Argument<'a>> {
        match self {
            Self::Table | Self::HostFunction(_) | Self::List => None,
            Self::Global(_) => Some(Argument::One),
            Self::Value(value) => Some(value),
        }
    }
}

/// A walk of the tree. Its methods return `None` to give up.
#[derive(Default)]
struct Outline<'a> {
    table: &'a [u8],
    list: &'a [u8],
    strings: &'a [Box<[u8]>],
    /// The locals that change after their declaration, and the values of the others.
    assigned: BTreeSet<LocalId>,
    constants: BTreeMap<LocalId, Known<'a>>,
    /// The locals behind the upvalues of the current function.
    upvalues: Vec<LocalId>,
    calls: Vec<HostCall<'a>>,
}

impl<'a> Outline<'a> {
    fn function(&mut self, function: &Function) -> Option<()> {
        let inner = function.upvalues.iter().map(|it| self.local(*it)).collect::<Option<_>>()?;
        let outer = core::mem::replace(&mut self.upvalues, inner);
        self.block(&function.body)?;
        self.upvalues = outer;
        Some(())
    }

    fn block(&mut self, block: &Block) -> Option<()> {
        block.iter().try_for_each(|statement| self.action(&statement.action))
    }

    fn action(&mut self, action: &Action) -> Option<()> {
        match action {
            Action::Local(locals, values) => {
                for (local, value) in locals.iter().zip(values) {
                    let known = self.expression(value)?;
                    self.declare(*local, known)?;
                }
                self.escape(values.iter().skip(locals.len()))
            }
            Action::LocalFunction(_, function) => self.function(function),
            Action::Assign(targets, values) => {
                targets.iter().try_for_each(|target| self.assign(target))?;
                self.escape(values)
            }
            Action::Call(call) => self.escape([call]),
            Action::Do(body) => self.block(body),
            // The condition of `repeat` sees the locals of its body.
            Action::While(condition, body) | Action::Repeat(body, condition) => {
                self.block(body)?;
                self.escape([condition])
            }
            Action::If(branches, otherwise) => {
                for (condition, body) in branches {
                    self.escape([condition])?;
                    self.block(body)?;
                }
                self.block(otherwise)
            }
            Action::GenericFor(parts) if self.iterates_list(parts) => {
                if let Some(item) = parts.variables.get(1) {
                    self.declare(*item, Known::Value(Argument::Item))?;
                }
                self.block(&parts.body)
            }
            Action::NumericFor(parts) | Action::GenericFor(parts) => {
                self.escape(&parts.values)?;
                self.block(&parts.body)
            }
            Action::Return(values) => self.escape(values),
            Action::Break => Some(()),
        }
    }

    fn declare(&mut self, local: LocalId, known: Known<'a>) -> Option<()> {
        if self.assigned.contains(&local) {
            known.escape()?;
        } else if !matches!(known, Known::Value(Argument::Many)) {
            self.constants.insert(local, known);
        }
        Some(())
    }

    fn assign(&mut self, target: &Expression) -> Option<()> {
        match target {
            Expression::Variable(variable, _) => _ = self.assigned.insert(self.local(*variable)?),
            Expression::Suffixed(first, suffixes) => {
                self.escape([&**first])?;
                self.suffixes(UNKNOWN, suffixes)?;
            }
            _ => unreachable!("the parser allows no other target"),
        }
        Some(())
    }

    /// Whether a loop runs over `ipairs(list)` or `pairs(list)`.
    fn iterates_list(&self, parts: &Loop) -> bool {
        let [Expression::Suffixed(function, suffixes)] = &parts.values[..] else { return false };
        let [Suffix::Call { method: None, arguments, .. }] = &suffixes[..] else { return false };
        matches!(self.variable(function), Some(Known::Global(b"ipairs" | b"pairs")))
            && matches!(&arguments[..], [only] if self.is_list(only))
    }

    fn escape<'e>(&mut self, all: impl IntoIterator<Item = &'e Expression>) -> Option<()> {
        all.into_iter().try_for_each(|it| self.expression(it)?.escape().map(drop))
    }

    fn expression(&mut self, expression: &Expression) -> Option<Known<'a>> {
        match expression {
            Expression::Constant(value) => {
                let literal = value.as_string().map(|it| Argument::Literal(self.text(it)));
                return Some(literal.map_or(UNKNOWN, Known::Value));
            }
            Expression::Vararg => return Some(Known::Value(Argument::Many)),
            Expression::Variable(..) => return self.variable(expression),
            Expression::Parenthesized(inner) => return self.expression(inner),
            Expression::Suffixed(first, suffixes) => {
                let first = self.expression(first)?;
                return self.suffixes(first, suffixes);
            }
            Expression::Function(function) => self.function(function)?,
            Expression::Table(fields) => fields.iter().try_for_each(|field| match field {
                Field::Item(value) => self.escape([value]),
                Field::Keyed(key, value, _) => self.escape([key, value]),
            })?,
            Expression::Unary(Unary::Length, operand, _) if self.is_list(operand) => {}
            Expression::Unary(_, operand, _) => self.escape([&**operand])?,
            Expression::Chain(first, links) => {
                self.escape(links.iter().map(|link| &link.right).chain([&**first]))?;
            }
        }
        Some(UNKNOWN)
    }

    fn suffixes(&mut self, first: Known<'a>, suffixes: &[Suffix]) -> Option<Known<'a>> {
        suffixes.iter().try_fold(first, |known, suffix| match suffix {
            Suffix::Index { key, .. } => match (known, self.expression(key)?.escape()?) {
                (Known::Table, Argument::Literal(name)) => Some(Known::HostFunction(name)),
                (Known::List, _) => Some(Known::Value(Argument::Item)),
                _ => known.escape().and(Some(UNKNOWN)),
            },
            Suffix::Call { method: None, arguments, .. } => self.call(known, arguments),
            Suffix::Call { arguments, .. } => known.escape().and(self.call(UNKNOWN, arguments)),
        })
    }

    fn call(&mut self, callee: Known<'a>, arguments: &[Expression]) -> Option<Known<'a>> {
        match (callee, arguments) {
            (Known::Global(b"unpack"), [list, range @ ..]) if self.is_list(list) => {
                return self.escape(range).and(Some(Known::Value(Argument::Item)));
            }
            (Known::HostFunction(function), _) => {
                let arguments = arguments.iter().map(|it| self.expression(it)?.escape());
                let arguments = arguments.collect::<Option<_>>()?;
                self.calls.push(HostCall { function, arguments });
            }
            _ => callee.escape().and(self.escape(arguments))?,
        }
        Some(Known::Value(Argument::Many))
    }

    fn is_list(&self, expression: &Expression) -> bool {
        matches!(self.variable(expression), Some(Known::List))
    }

    fn variable(&self, expression: &Expression) -> Option<Known<'a>> {
        let &Expression::Variable(variable, _) = expression else { return None };
        let Variable::Global(name) = variable else {
            return Some(self.constants.get(&self.local(variable)?).copied().unwrap_or(UNKNOWN));
        };
        match self.text(name) {
            name if name == self.table => Some(Known::Table),
            name if name == self.list => Some(Known::List),
            name => (!REFLECTIVE.contains(&name)).then_some(Known::Global(name)),
        }
    }

    fn local(&self, variable: Variable) -> Option<LocalId> {
        match variable {
            Variable::Local(local) => Some(local),
            Variable::Upvalue(at, _) => Some(self.upvalues[usize::from(at)]),
            Variable::Global(_) => None,
        }
    }

    fn text(&self, string: Str) -> &'a [u8] {
        &self.strings[string.id() as usize]
    }
}
