//! The code of expressions.

use alloc::{vec, vec::Vec};

use super::Result;
use super::generator::{Generator, Jump, generate};
use super::tree::{
    Comparison, Expression, Field, Function, Link, Operator, Suffix, Unary, Variable,
};
use crate::program::{ALL, Binary, Name, Op, Operand, Origin, Register};
use crate::value::{Str, Value};

/// Items of a constructor that wait in registers before one instruction stores them.
const ITEMS_AT_ONCE: u8 = 50;

// Values into registers.
impl Generator<'_> {
    /// Puts the first value of `expression` into `to`.
    pub(super) fn evaluate(&mut self, expression: &Expression, to: Register) -> Result<()> {
        let free = self.free;
        match expression {
            Expression::Constant(value) => self.load(to, *value),
            Expression::Vararg => _ = self.emit(Op::Vararg { to, count: 1 }),
            Expression::Variable(variable, line) => self.read(*variable, to, *line),
            Expression::Function(function) => self.closure(function, to)?,
            Expression::Table(fields) => self.table(fields, to)?,
            Expression::Unary(operator, operand, line) => {
                self.unary(*operator, operand, to, *line)?;
            }
            Expression::Chain(first, links) => self.chain(first, links, to)?,
            Expression::Suffixed(primary, suffixes) => self.suffixed(primary, suffixes, to, 1)?,
            Expression::Parenthesized(inner) => self.evaluate(inner, to)?,
        }
        self.free = free;
        Ok(())
    }

    pub(super) fn push(&mut self, expression: &Expression) -> Result<Register> {
        let to = self.reserve(1)?;
        self.evaluate(expression, to)?;
        Ok(to)
    }

    /// Puts `count` values of a call or of `...` into the free registers, without reserving them.
    pub(super) fn push_many(&mut self, expression: &Expression, count: u8) -> Result<()> {
        let to = self.reserve(1)?;
        match expression {
            Expression::Suffixed(primary, suffixes) => {
                self.suffixed(primary, suffixes, to, count)?;
            }
            _ => _ = self.emit(Op::Vararg { to, count }),
        }
        self.free = to;
        Ok(())
    }

    /// Pushes all values of a list. Returns their number, or `ALL` if only the run will know it.
    pub(super) fn push_all(&mut self, values: &[Expression]) -> Result<u8> {
        for (index, value) in values.iter().enumerate() {
            if index + 1 == values.len() && value.has_many_values() {
                self.push_many(value, ALL)?;
                return Ok(ALL);
            }
            self.push(value)?;
        }
        Ok(values.len() as u8)
    }

    /// Pushes a list that is cut or filled up to `count` values, and returns the first register.
    pub(super) fn push_exactly(&mut self, values: &[Expression], count: usize) -> Result<Register> {
        let first = self.free;
        let open = values.last().filter(|last| last.has_many_values());
        let closed = &values[..values.len() - usize::from(open.is_some())];
        for value in closed {
            self.push(value)?;
        }
        let missing = count.saturating_sub(closed.len()) as u8;
        match open {
            Some(last) => self.push_many(last, missing)?,
            None if missing > 0 => _ = self.emit(Op::Nil { to: self.free, count: missing }),
            None => {}
        }
        self.free = first;
        self.reserve(count)
    }

    /// The register of a local variable that no closure captures.
    pub(super) fn plain_local(&self, expression: &Expression) -> Option<Register> {
        match expression.without_parentheses() {
            Expression::Variable(Variable::Local(id), _) if !self.locals[*id].is_captured => {
                Some(self.locals[*id].register)
            }
            _ => None,
        }
    }

    pub(super) fn register(&mut self, expression: &Expression) -> Result<Register> {
        self.plain_local(expression).map_or_else(|| self.push(expression), Ok)
    }

    pub(super) fn operand(&mut self, expression: &Expression) -> Result<Operand> {
        self.ready_operand(expression).map_or_else(|| self.push(expression).map(Operand::from), Ok)
    }

    /// An operand that needs no instruction.
    fn ready_operand(&mut self, expression: &Expression) -> Option<Operand> {
        match expression.without_parentheses() {
            Expression::Constant(value) => self.constant_operand(*value),
            other => self.plain_local(other).map(Operand::from),
        }
    }

    fn read(&mut self, variable: Variable, to: Register, line: u32) {
        let op = match variable {
            Variable::Local(id) if self.locals[id].is_captured => {
                Op::GetCell { to, cell: self.locals[id].register }
            }
            Variable::Local(id) => Op::Move { to, from: self.locals[id].register },
            Variable::Upvalue(index, _) => Op::GetUpvalue { to, index },
            Variable::Global(name) => Op::GetGlobal { to, name: self.constant(name.into()) },
        };
        self.emit_at(line, op);
    }

    pub(super) fn closure(&mut self, function: &Function, to: Register) -> Result<()> {
        let prototype = generate(function, self.locals, self.prototypes)?;
        self.emit(Op::Closure { to, prototype });
        Ok(())
    }

    fn table(&mut self, fields: &[Field], to: Register) -> Result<()> {
        let table = self.workplace(to)?;
        let (closed, open) = match fields {
            [closed @ .., Field::Item(last)] if last.has_many_values() => (closed, Some(last)),
            _ => (fields, None),
        };
        let items = closed.iter().filter(|field| matches!(field, Field::Item(_))).count() as u32;
        self.emit(Op::NewTable { to: table, items, fields: closed.len() as u32 - items });
        let (mut offset, mut count) = (0, 0);
        for field in closed {
            match field {
                Field::Item(item) => {
                    self.push(item)?;
                    count += 1;
                }
                Field::Keyed(key, value, line) => {
                    let (key, value) = (self.operand(key)?, self.operand(value)?);
                    self.emit_at(*line, Op::Set { table, key, value });
                }
            }
            if count == ITEMS_AT_ONCE {
                self.emit(Op::SetItems { table, count, offset });
                (offset, count) = (offset + count as u32, 0);
            }
            self.free = table + 1 + count;
        }
        if let Some(last) = open {
            self.push_many(last, ALL)?;
            count = ALL;
        }
        if count > 0 {
            self.emit(Op::SetItems { table, count, offset });
        }
        self.copy(to, table);
        Ok(())
    }

    fn name_of(&self, expression: &Expression) -> Option<Name> {
        let (origin, text) = match expression.without_parentheses() {
            Expression::Variable(Variable::Local(id), _) => (Origin::Local, self.locals[*id].name),
            Expression::Variable(Variable::Upvalue(_, name), _) => (Origin::Upvalue, Some(*name)),
            Expression::Variable(Variable::Global(name), _) => (Origin::Global, Some(*name)),
            Expression::Suffixed(_, suffixes) => return suffixes.last().and_then(name_of_suffix),
            _ => return None,
        };
        Some(Name { origin, text })
    }
}

// Fields and calls.
impl Generator<'_> {
    fn suffixed(
        &mut self,
        primary: &Expression,
        suffixes: &[Suffix],
        to: Register,
        results: u8,
    ) -> Result<()> {
        let (last, path) = suffixes.split_last().expect("the parser found a suffix");
        let work = self.workplace(to)?;
        let object = self.path(primary, path, work)?;
        self.suffix(object, last, work, to, results)
    }

    /// Evaluates `primary` with `suffixes`, in `work` if it needs a register.
    pub(super) fn path(
        &mut self,
        primary: &Expression,
        suffixes: &[Suffix],
        work: Register,
    ) -> Result<(Register, Option<Name>)> {
        let local = self.plain_local(primary);
        if local.is_none() {
            self.evaluate(primary, work)?;
        }
        let mut object = (local.unwrap_or(work), self.name_of(primary));
        for suffix in suffixes {
            self.suffix(object, suffix, work, work, 1)?;
            object = (work, name_of_suffix(suffix));
        }
        Ok(object)
    }

    fn suffix(
        &mut self,
        (object, mut name): (Register, Option<Name>),
        suffix: &Suffix,
        work: Register,
        to: Register,
        results: u8,
    ) -> Result<()> {
        match suffix {
            Suffix::Index { key, line } => {
                let key = self.operand(key)?;
                self.note(object, name);
                self.emit_at(*line, Op::Get { to, table: object, key });
            }
            Suffix::Call { method, arguments, line } => {
                match *method {
                    Some(method) => {
                        name = Some(self.method((object, name), method, work, *line)?);
                    }
                    None => self.copy(work, object),
                }
                let arguments = self.push_all(arguments)?.saturating_add(method.is_some().into());
                self.note(work, name);
                self.emit_at(*line, Op::Call { function: work, arguments, results });
                self.copy(to, work);
            }
        }
        self.free = work + 1;
        Ok(())
    }

    fn method(
        &mut self,
        (object, name): (Register, Option<Name>),
        method: Str,
        to: Register,
        line: u32,
    ) -> Result<Name> {
        self.reserve(1)?;
        let key = self.operand(&Expression::Constant(method.into()))?;
        self.note(object, name);
        self.emit_at(line, Op::Method { to, object, key });
        self.free = to + 2;
        Ok(Name { origin: Origin::Method, text: Some(method) })
    }
}

fn name_of_suffix(suffix: &Suffix) -> Option<Name> {
    let Suffix::Index { key, .. } = suffix else { return None };
    let text = match key.without_parentheses() {
        Expression::Constant(value) => value.as_string(),
        _ => None,
    };
    Some(Name { origin: Origin::Field, text })
}

// Operators. Their left operand is an expression, or `None` if its value is in `work` already.
impl Generator<'_> {
    fn unary(
        &mut self,
        operator: Unary,
        operand: &Expression,
        to: Register,
        line: u32,
    ) -> Result<()> {
        let work = self.workplace(to)?;
        let (from, name) = self.path(operand, &[], work)?;
        self.note(from, name);
        let op = match operator {
            Unary::Negate => Op::Negate { to, from },
            Unary::Not => Op::Not { to, from },
            Unary::Length => Op::Length { to, from },
        };
        self.emit_at(line, op);
        Ok(())
    }

    fn chain(&mut self, first: &Expression, links: &[Link], to: Register) -> Result<()> {
        if links.is_empty() {
            return self.evaluate(first, to);
        }
        let work = self.workplace(to)?;
        for (index, link) in links.iter().enumerate() {
            let left = (index == 0).then_some(first);
            let to = if index + 1 == links.len() { to } else { work };
            match link.operator {
                Operator::And | Operator::Or => self.logical(left, link, work, to),
                Operator::Compare(comparison) => self.truth(comparison, left, link, work, to),
                Operator::Concat => self.concat(left, link, work, to),
                Operator::Add => self.arithmetic(Op::Add, left, link, work, to),
                Operator::Subtract => self.arithmetic(Op::Subtract, left, link, work, to),
                Operator::Multiply => self.arithmetic(Op::Multiply, left, link, work, to),
                Operator::Divide => self.arithmetic(Op::Divide, left, link, work, to),
                Operator::Modulo => self.arithmetic(Op::Modulo, left, link, work, to),
                Operator::Power => self.arithmetic(Op::Power, left, link, work, to),
            }?;
            self.free = work + 1;
        }
        Ok(())
    }

    fn operands(
        &mut self,
        left: Option<&Expression>,
        right: &Expression,
        work: Register,
    ) -> Result<(Operand, Operand)> {
        let Some(left) = left else { return Ok((work.into(), self.operand(right)?)) };
        if let Some(ready) = self.ready_operand(left) {
            self.free = work;
            return Ok((ready, self.operand(right)?));
        }
        if let Expression::Variable(Variable::Local(_), _) = left.without_parentheses() {
            // Lua reads a local variable after the right operand, which may have changed it.
            let right = self.operand(right)?;
            self.evaluate(left, work)?;
            return Ok((work.into(), right));
        }
        self.evaluate(left, work)?;
        Ok((work.into(), self.operand(right)?))
    }

    fn arithmetic(
        &mut self,
        op: fn(Binary) -> Op,
        first: Option<&Expression>,
        link: &Link,
        work: Register,
        to: Register,
    ) -> Result<()> {
        let (left, right) = self.operands(first, &link.right, work)?;
        self.note(left, first.and_then(|first| self.name_of(first)));
        self.note(right, self.name_of(&link.right));
        self.emit_at(link.line, op(Binary { to, left, right }));
        Ok(())
    }

    fn logical(
        &mut self,
        left: Option<&Expression>,
        link: &Link,
        work: Register,
        to: Register,
    ) -> Result<()> {
        left.map_or(Ok(()), |left| self.evaluate(left, work))?;
        let when = link.operator == Operator::Or;
        let decided = self.emit(Op::Test { value: work, when, target: 0 });
        self.evaluate(&link.right, work)?;
        self.land([decided]);
        self.copy(to, work);
        Ok(())
    }

    /// One instruction joins all parts of `a .. b .. c`, which the tree nests to the right.
    fn concat(
        &mut self,
        left: Option<&Expression>,
        link: &Link,
        first: Register,
        to: Register,
    ) -> Result<()> {
        left.map_or(Ok(()), |left| self.evaluate(left, first))?;
        let mut names = vec![left.and_then(|left| self.name_of(left))];
        let mut rest = &link.right;
        while let Expression::Chain(head, links) = rest.without_parentheses()
            && let [links @ .., Link { operator: Operator::Concat, right, .. }] = &links[..]
        {
            let part = self.reserve(1)?;
            self.chain(head, links, part)?;
            names.push(self.name_of(head).filter(|_| links.is_empty()));
            rest = right;
        }
        let last = self.push(rest)?;
        names.push(self.name_of(rest));
        for (register, name) in (first..=last).zip(names) {
            self.note(register, name);
        }
        self.emit_at(link.line, Op::Concat { to, first, last });
        Ok(())
    }

    /// A comparison as a value.
    fn truth(
        &mut self,
        comparison: Comparison,
        left: Option<&Expression>,
        link: &Link,
        work: Register,
        to: Register,
    ) -> Result<()> {
        let holds = self.compare(comparison, left, link, work, true)?;
        self.load(to, Value::FALSE);
        let done = self.jump();
        self.land([holds]);
        self.load(to, Value::TRUE);
        self.land([done]);
        Ok(())
    }

    fn compare(
        &mut self,
        comparison: Comparison,
        left: Option<&Expression>,
        link: &Link,
        work: Register,
        when: bool,
    ) -> Result<Jump> {
        let ((left, right), target) = (self.operands(left, &link.right, work)?, 0);
        let op = match comparison {
            Comparison::Equal => Op::Equal { left, right, when, target },
            Comparison::Unequal => Op::Equal { left, right, when: !when, target },
            Comparison::Less => Op::Less { left, right, when, target },
            Comparison::LessOrEqual => Op::LessOrEqual { left, right, when, target },
            Comparison::Greater => Op::Less { left: right, right: left, when, target },
            Comparison::GreaterOrEqual => {
                Op::LessOrEqual { left: right, right: left, when, target }
            }
        };
        Ok(self.emit_at(link.line, op))
    }
}

// Conditions.
impl Generator<'_> {
    /// Returns the jumps that are taken if the truth of `condition` is `when`.
    pub(super) fn branch(&mut self, condition: &Expression, when: bool) -> Result<Vec<Jump>> {
        match condition.without_parentheses() {
            Expression::Constant(value) if value.is_truthy() == when => Ok(vec![self.jump()]),
            Expression::Constant(_) => Ok(Vec::new()),
            Expression::Unary(Unary::Not, operand, _) => self.branch(operand, !when),
            Expression::Chain(first, links) => self.branch_on_chain(first, links, when),
            _ => {
                let free = self.free;
                let value = self.register(condition)?;
                self.free = free;
                Ok(vec![self.emit(Op::Test { value, when, target: 0 })])
            }
        }
    }

    fn branch_on_chain(
        &mut self,
        first: &Expression,
        links: &[Link],
        when: bool,
    ) -> Result<Vec<Jump>> {
        let Some((last, before)) = links.split_last() else { return self.branch(first, when) };
        if matches!(last.operator, Operator::And | Operator::Or) {
            return self.branch_on_logic(first, before, last, when);
        }
        let work = self.reserve(1)?;
        let jump = if let Operator::Compare(comparison) = last.operator {
            if !before.is_empty() {
                self.chain(first, before, work)?;
            }
            self.compare(comparison, before.is_empty().then_some(first), last, work, when)?
        } else {
            self.chain(first, links, work)?;
            self.emit(Op::Test { value: work, when, target: 0 })
        };
        self.free = work;
        Ok(vec![jump])
    }

    /// A row of `and`, or a row of `or`. Each operand but the last can decide the row early.
    fn branch_on_logic(
        &mut self,
        first: &Expression,
        before: &[Link],
        last: &Link,
        when: bool,
    ) -> Result<Vec<Jump>> {
        let deciding = last.operator == Operator::Or;
        let row = before.iter().rev().take_while(|link| link.operator == last.operator).count();
        let (head, middle) = before.split_at(before.len() - row);
        let mut early = self.branch_on_chain(first, head, deciding)?;
        for link in middle {
            early.extend(self.branch(&link.right, deciding)?);
        }
        let mut jumps = self.branch(&last.right, when)?;
        if when == deciding {
            jumps.extend(early);
        } else {
            self.land(early);
        }
        Ok(jumps)
    }
}
