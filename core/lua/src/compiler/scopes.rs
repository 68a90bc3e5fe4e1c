//! Which variable a name means.

use alloc::{collections::BTreeMap, format, vec::Vec};

use super::tree::{Function, Local, LocalId, Variable};
use super::{Mistake, Result};
use crate::value::Str;

/// The most local variables of a function at one time, as in Lua.
const MAX_LOCALS: usize = 200;
/// The most upvalues of a function, as in Lua.
const MAX_UPVALUES: usize = 60;

/// The functions that the parser is in, from the outermost.
#[derive(Default)]
pub(super) struct Scopes {
    open: Vec<Scope>,
    /// For the id of each name, its visible variables with the depths of their functions.
    bindings: BTreeMap<u32, Vec<(usize, LocalId)>>,
    pub(super) locals: Vec<Local>,
}

#[derive(Default)]
pub(super) struct Scope {
    pub(super) function: Function,
    /// The number of loops around the statement that is being parsed.
    pub(super) loops: u32,
    /// The line of the definition. It is 0 for the main function.
    line: u32,
    visible: Vec<LocalId>,
    /// The local variable behind each upvalue.
    captured: Vec<LocalId>,
}

impl Scopes {
    pub(super) fn open_function(&mut self, line: u32) {
        self.open.push(Scope { line, ..Scope::default() });
    }

    pub(super) fn close_function(&mut self) -> Function {
        self.close_block(0);
        self.open.pop().expect("a function is open").function
    }

    pub(super) fn current(&mut self) -> &mut Scope {
        self.open.last_mut().expect("a function is open")
    }

    /// The mark for `close_block`.
    pub(super) fn open_block(&mut self) -> usize {
        self.current().visible.len()
    }

    pub(super) fn close_block(&mut self, mark: usize) {
        for id in self.current().visible.split_off(mark) {
            self.locals[id].name.and_then(|name| self.bindings.get_mut(&name.id())?.pop());
        }
    }

    /// A variable that is not visible yet. Its statement has declared `earlier` ones before it.
    pub(super) fn declare(
        &mut self,
        name: Option<Str>,
        earlier: usize,
        line: u32,
    ) -> Result<LocalId> {
        let scope = self.current();
        if scope.visible.len() + earlier >= MAX_LOCALS {
            return Err(scope.too_many(MAX_LOCALS, "local variables", line));
        }
        self.locals.push(Local { name, is_used: false, is_captured: false, register: 0 });
        Ok(self.locals.len() - 1)
    }

    pub(super) fn show(&mut self, locals: &[LocalId]) {
        self.current().visible.extend(locals);
        for &id in locals {
            if let Some(name) = self.locals[id].name {
                self.bindings.entry(name.id()).or_default().push((self.open.len() - 1, id));
            }
        }
    }

    pub(super) fn resolve(&mut self, name: Str, line: u32) -> Result<Variable> {
        let found = self.bindings.get(&name.id()).and_then(|all| all.last().copied());
        let Some((depth, id)) = found else { return Ok(Variable::Global(name)) };
        self.locals[id].is_used = true;
        if let Some(index) = self.current().captured.iter().position(|&known| known == id) {
            return Ok(Variable::Upvalue(index as u8, name));
        }
        let mut variable = Variable::Local(id);
        for scope in &mut self.open[depth + 1..] {
            self.locals[id].is_captured = true;
            variable = Variable::Upvalue(scope.capture(id, variable, line)?, name);
        }
        Ok(variable)
    }
}

impl Scope {
    fn capture(&mut self, id: LocalId, outer: Variable, line: u32) -> Result<u8> {
        if let Some(index) = self.captured.iter().position(|&known| known == id) {
            return Ok(index as u8);
        }
        if self.captured.len() == MAX_UPVALUES {
            return Err(self.too_many(MAX_UPVALUES, "upvalues", line));
        }
        self.captured.push(id);
        self.function.upvalues.push(outer);
        Ok(self.captured.len() as u8 - 1)
    }

    pub(super) fn too_many(&self, max: usize, what: &str, line: u32) -> Mistake {
        let text = match self.line {
            0 => format!("main function has more than {max} {what}"),
            start => format!("function at line {start} has more than {max} {what}"),
        };
        Mistake::new(line, text)
    }
}
