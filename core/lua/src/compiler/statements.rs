//! The code of statements.

use alloc::vec::Vec;

use super::Result;
use super::generator::{Generator, Jump};
use super::tree::{
    Action, Block, Expression, Function, LocalId, Loop, Statement, Suffix, Variable,
};
use crate::program::{ALL, Name, Op, Operand, Register};

/// The left side of an assignment, with its table and key evaluated.
enum Place {
    Variable(Variable),
    Field { table: Register, name: Option<Name>, key: Operand },
}

impl Generator<'_> {
    pub(super) fn block(&mut self, block: &Block) -> Result<()> {
        let active = self.active;
        block.iter().try_for_each(|statement| self.statement(statement))?;
        self.end_scope(active);
        Ok(())
    }

    fn end_scope(&mut self, active: Register) {
        (self.active, self.free) = (active, active);
    }

    fn statement(&mut self, statement: &Statement) -> Result<()> {
        let line = statement.line;
        self.line = line;
        match &statement.action {
            Action::Local(locals, values) => self.local(locals, values),
            Action::LocalFunction(local, function) => self.local_function(*local, function),
            Action::Assign(targets, values) => self.assignment(targets, values, line),
            Action::Call(call) => self.push_many(call, 0),
            Action::Do(block) => self.block(block),
            Action::While(condition, body) => self.while_loop(condition, body),
            Action::Repeat(body, condition) => self.repeat_loop(body, condition),
            Action::If(branches, otherwise) => self.conditional(branches, otherwise),
            Action::NumericFor(parts) => self.numeric_for(parts, line),
            Action::GenericFor(parts) => self.generic_for(parts, line),
            Action::Return(values) => self.return_statement(values),
            Action::Break => {
                let jump = self.jump();
                self.breaks.push(jump);
                Ok(())
            }
        }?;
        self.free = self.active;
        Ok(())
    }

    fn local(&mut self, locals: &[LocalId], values: &[Expression]) -> Result<()> {
        self.push_exactly(values, locals.len())?;
        self.activate(locals);
        Ok(())
    }

    fn local_function(&mut self, local: LocalId, function: &Function) -> Result<()> {
        // The function can capture itself, so its cell must exist first.
        self.local(&[local], &[])?;
        let from = self.reserve(1)?;
        self.closure(function, from)?;
        self.store_variable(Variable::Local(local), from);
        Ok(())
    }

    fn assignment(
        &mut self,
        targets: &[Expression],
        values: &[Expression],
        line: u32,
    ) -> Result<()> {
        if let ([target], [value]) = (targets, values) {
            return self.single_assignment(target, value, line);
        }
        let places = targets.iter().map(|target| self.place(target, true));
        let places = places.collect::<Result<Vec<_>>>()?;
        let first = self.push_exactly(values, targets.len())?;
        self.line = line;
        for (offset, place) in places.iter().enumerate().rev() {
            self.store(place, (first + offset as u8).into());
        }
        Ok(())
    }

    fn single_assignment(
        &mut self,
        target: &Expression,
        value: &Expression,
        line: u32,
    ) -> Result<()> {
        if let Some(register) = self.plain_local(target) {
            return self.evaluate(value, register);
        }
        let place = self.place(target, false)?;
        let value = match place {
            Place::Variable(_) => self.register(value)?.into(),
            Place::Field { .. } => self.operand(value)?,
        };
        self.line = line;
        self.store(&place, value);
        Ok(())
    }

    /// With `copies`, table and key get registers of their own, because the same statement may
    /// assign to the variables that hold them.
    fn place(&mut self, target: &Expression, copies: bool) -> Result<Place> {
        let (primary, suffixes) = match target {
            Expression::Variable(variable, _) => return Ok(Place::Variable(*variable)),
            Expression::Suffixed(primary, suffixes) => (primary, suffixes),
            _ => unreachable!("the parser accepts only variables and fields"),
        };
        let [path @ .., Suffix::Index { key, .. }] = &suffixes[..] else {
            unreachable!("the parser accepts no call")
        };
        let work = self.reserve(1)?;
        let (mut table, name) = self.path(primary, path, work)?;
        if copies {
            self.copy(work, table);
            table = work;
        }
        let is_copied = copies && !matches!(key, Expression::Constant(_));
        let key = if is_copied { self.push(key)?.into() } else { self.operand(key)? };
        Ok(Place::Field { table, name, key })
    }

    fn store(&mut self, place: &Place, value: Operand) {
        match *place {
            Place::Variable(variable) => {
                self.store_variable(variable, value.register().expect("it was given a register"));
            }
            Place::Field { table, name, key } => {
                self.note(table, name);
                self.emit(Op::Set { table, key, value });
            }
        }
    }

    fn store_variable(&mut self, variable: Variable, from: Register) {
        let op = match variable {
            Variable::Local(id) if self.locals[id].is_captured => {
                Op::SetCell { cell: self.locals[id].register, from }
            }
            Variable::Local(id) => Op::Move { to: self.locals[id].register, from },
            Variable::Upvalue(index, _) => Op::SetUpvalue { index, from },
            Variable::Global(name) => Op::SetGlobal { name: self.constant(name.into()), from },
        };
        self.emit(op);
    }

    fn conditional(&mut self, branches: &[(Expression, Block)], otherwise: &Block) -> Result<()> {
        let mut exits = Vec::new();
        for (index, (condition, block)) in branches.iter().enumerate() {
            let skips = self.branch(condition, false)?;
            self.block(block)?;
            if index + 1 < branches.len() || !otherwise.is_empty() {
                exits.push(self.jump());
            }
            self.land(skips);
        }
        self.block(otherwise)?;
        self.land(exits);
        Ok(())
    }

    fn while_loop(&mut self, condition: &Expression, body: &Block) -> Result<()> {
        let (target, outer_breaks) = (self.here(), self.breaks.len());
        let exits = self.branch(condition, false)?;
        self.block(body)?;
        self.emit(Op::Jump { target });
        self.land(exits);
        self.end_loop(outer_breaks);
        Ok(())
    }

    fn repeat_loop(&mut self, body: &Block, condition: &Expression) -> Result<()> {
        let (start, outer_breaks, active) = (self.here(), self.breaks.len(), self.active);
        body.iter().try_for_each(|statement| self.statement(statement))?;
        let repeats = self.branch(condition, false)?;
        self.point(repeats, start);
        self.end_scope(active);
        self.end_loop(outer_breaks);
        Ok(())
    }

    fn numeric_for(&mut self, parts: &Loop, line: u32) -> Result<()> {
        let outer_breaks = self.breaks.len();
        let base = self.push_exactly(&parts.values, 3)?;
        let entry = self.emit_at(line, Op::ForPrepare { base, target: 0 });
        let target = self.for_body(parts, base, entry)?;
        self.emit_at(line, Op::ForLoop { base, target });
        self.end_loop(outer_breaks);
        Ok(())
    }

    fn generic_for(&mut self, parts: &Loop, line: u32) -> Result<()> {
        let outer_breaks = self.breaks.len();
        let base = self.push_exactly(&parts.values, 3)?;
        let entry = self.jump();
        let target = self.for_body(parts, base, entry)?;
        self.emit_at(line, Op::Iterate { base, count: parts.variables.len() as u8 });
        self.emit(Op::IterateLoop { base, target });
        self.end_loop(outer_breaks);
        Ok(())
    }

    /// Writes the body, points `entry` behind it, and returns its start.
    fn for_body(&mut self, parts: &Loop, base: Register, entry: Jump) -> Result<u32> {
        let start = self.here();
        self.active = self.free;
        self.reserve(parts.variables.len())?;
        self.activate(&parts.variables);
        self.block(&parts.body)?;
        self.end_scope(base);
        self.land([entry]);
        Ok(start)
    }

    fn end_loop(&mut self, outer_breaks: usize) {
        let breaks = self.breaks.split_off(outer_breaks);
        self.land(breaks);
    }

    fn return_statement(&mut self, values: &[Expression]) -> Result<()> {
        let (first, count) = match values {
            [value] if !value.has_many_values() => (self.register(value)?, 1),
            _ => (self.free, self.push_all(values)?),
        };
        if count == ALL && matches!(values, [value] if value.is_call()) {
            self.make_tail_call();
        }
        self.emit(Op::Return { first, count });
        Ok(())
    }
}
