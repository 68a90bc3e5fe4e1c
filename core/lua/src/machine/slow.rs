//! The instructions that call, allocate or fail, and all cases that the inner loop has left.

use alloc::format;

use super::Machine;
use super::thread::{After, Kind};
use crate::cost::MATH_STEPS;
use crate::error::{Error, Result};
use crate::heap::{Closure, Code, Dispatch, Event, GLOBALS};
use crate::number::modulo;
use crate::program::{ALL, Binary, Capture, Op, Operand, Program, Prototype, Register, WINDOW};
use crate::value::Value;

/// An operand with the register that it came from, whose name an error shows.
type Named = (Value, Option<Register>);

/// The buffer of concatenations keeps at most this many bytes between two of them.
const KEPT_BUFFER: usize = 4096;

impl Machine {
    #[inline]
    pub(super) fn execute_slowly(
        &mut self,
        op: Op,
        program: &Program,
        prototype: &Prototype,
        base: usize,
    ) -> Result<()> {
        // The first slot of some values, and their number.
        let span = |first: usize, count: u8| match count {
            ALL => (base + first, self.thread.top - base - first),
            _ => (base + first, count as usize),
        };
        match op {
            Op::Call { function, arguments, results } => {
                let (first, count) = span(function as usize + 1, arguments);
                self.call(first - 1, count, After::Keep(results), self.thread.frame().nesting)
            }
            Op::TailCall { function, arguments } => {
                let (first, count) = span(function as usize + 1, arguments);
                self.tail_call(first - 1, count)
            }
            Op::Return { first, count } => {
                let (first, count) = span(first as usize, count);
                self.finish(first, count)
            }
            Op::SetItems { table, count, offset } => {
                let (first, count) = span(table as usize + 1, count);
                let table = self.register(table).as_table().expect("a constructor made it");
                self.heap.set_items(table, offset as usize, &self.thread.stack[first..][..count]);
                Ok(())
            }
            Op::Closure { to, prototype } => {
                self.close(to, &program.0.prototypes[prototype as usize], prototype);
                Ok(())
            }
            Op::Vararg { to, count } => {
                self.copy_varargs(base + to as usize, count, prototype.parameters);
                Ok(())
            }
            _ => self.operate(op, &prototype.constants, base),
        }
    }

    fn operate(&mut self, op: Op, constants: &[Value], base: usize) -> Result<()> {
        let named = |operand: Operand| match operand.register() {
            Some(register) => (self.thread.stack[base + register as usize], Some(register)),
            None => (constants[operand.0 as usize - WINDOW], None),
        };
        let both = |binary: Binary| (binary.to, [named(binary.left), named(binary.right)]);
        let values = |left, right| (named(left).0, named(right).0);
        let globals = (GLOBALS.into(), None);
        match op {
            Op::GetGlobal { to, name } => self.index(to, globals, constants[name as usize]),
            Op::SetGlobal { name, from } => {
                self.assign(globals, (constants[name as usize], self.register(from)))
            }
            Op::Get { to, table, key } => self.index(to, named(table.into()), named(key).0),
            Op::Set { table, key, value } => self.assign(named(table.into()), values(key, value)),
            Op::Method { to, object, key } => self.method(to, named(object.into()), named(key).0),
            Op::Add(binary) => self.arithmetic(both(binary), Event::Add, |a, b| a + b),
            Op::Subtract(binary) => self.arithmetic(both(binary), Event::Subtract, |a, b| a - b),
            Op::Multiply(binary) => self.arithmetic(both(binary), Event::Multiply, |a, b| a * b),
            Op::Divide(binary) => self.arithmetic(both(binary), Event::Divide, |a, b| a / b),
            Op::Modulo(binary) => self.arithmetic(both(binary), Event::Modulo, modulo),
            Op::Power(binary) => self.arithmetic(both(binary), Event::Power, libm::pow),
            Op::Negate { to, from } => {
                self.arithmetic((to, [named(from.into()); 2]), Event::Negate, |a, _| -a)
            }
            Op::Length { from, .. } => {
                Err(Error::operand("get length of", self.register(from), Some(from)))
            }
            Op::Concat { to, first, last } => self.concat(to, first, last),
            Op::Equal { left, right, when, target } => {
                self.equal(values(left, right), when, target)
            }
            Op::Less { left, right, when, target } => {
                self.order(values(left, right), false, when, target)
            }
            Op::LessOrEqual { left, right, when, target } => {
                self.order(values(left, right), true, when, target)
            }
            Op::ForPrepare { base, target } => self.prepare_loop(base, target),
            Op::Iterate { base: first, count } => self.iterate(base + first as usize, count),
            Op::CountItems(table) => self.count_items(table),
            Op::NewCell(register) => {
                let cell = self.heap.cell(self.register(register));
                self.set_register(register, cell);
                Ok(())
            }
            Op::NewTable { to, items, fields } => {
                let table = self.heap.new_table(constructor_size(items), fields as usize);
                self.set_register(to, table.into());
                Ok(())
            }
            _ => unreachable!("the inner loop always completes the other instructions"),
        }
    }

    fn register(&self, register: Register) -> Value {
        self.thread.stack[self.thread.frame().base as usize + register as usize]
    }

    pub(super) fn set_register(&mut self, register: Register, value: Value) {
        let base = self.thread.frame().base as usize;
        self.thread.stack[base + register as usize] = value;
    }

    pub(super) fn jump_if(&mut self, condition: bool, target: u32) {
        if condition {
            self.thread.frame_mut().pc = target;
        }
    }

    fn index(&mut self, to: Register, (object, register): Named, key: Value) -> Result<()> {
        match self.heap.index(object, key, register)? {
            Dispatch::Known(value) => self.set_register(to, value),
            Dispatch::Ask(method, object) => {
                self.call_above(&[method, object, key], After::Store(to))?;
            }
        }
        Ok(())
    }

    fn method(&mut self, to: Register, object: Named, key: Value) -> Result<()> {
        self.set_register(to + 1, object.0);
        self.index(to, object, key)
    }

    fn assign(&mut self, (object, register): Named, pair: (Value, Value)) -> Result<()> {
        match self.heap.assign(object, pair, register)? {
            Dispatch::Known(()) => Ok(()),
            Dispatch::Ask(method, object) => {
                self.call_above(&[method, object, pair.0, pair.1], After::Keep(0))
            }
        }
    }

    fn arithmetic(
        &mut self,
        (to, [left, right]): (Register, [Named; 2]),
        event: Event,
        apply: fn(f64, f64) -> f64,
    ) -> Result<()> {
        self.heap.meter.charge(MATH_STEPS);
        let numbers = (self.heap.to_number(left.0), self.heap.to_number(right.0));
        if let (Some(left), Some(right)) = numbers {
            self.set_register(to, apply(left, right).into());
            return Ok(());
        }
        let Some(method) = self.either_metamethod(left.0, right.0, event) else {
            let (value, register) = if numbers.0.is_none() { left } else { right };
            return Err(Error::operand("perform arithmetic on", value, register));
        };
        self.call_above(&[method, left.0, right.0], After::Store(to))
    }

    fn either_metamethod(&self, left: Value, right: Value, event: Event) -> Option<Value> {
        self.heap.metamethod(left, event).or_else(|| self.heap.metamethod(right, event))
    }

    /// Joins the registers from the right, as many at once as are strings or numbers.
    pub(super) fn concat(
        &mut self,
        to: Register,
        first: Register,
        mut last: Register,
    ) -> Result<()> {
        let is_text = |value: Value| value.as_string().is_some() || value.as_number().is_some();
        while last > first {
            let texts = (first..=last).rev().take_while(|&at| is_text(self.register(at))).count();
            if texts < 2 {
                let (left, right) = (self.register(last - 1), self.register(last));
                let Some(method) = self.either_metamethod(left, right, Event::Concat) else {
                    let culprit = if is_text(left) { last } else { last - 1 };
                    return Err(Error::operand(
                        "concatenate",
                        self.register(culprit),
                        Some(culprit),
                    ));
                };
                let after = After::Concat { to, first, last: last - 1 };
                return self.call_above(&[method, left, right], after);
            }
            let start = last - (texts - 1) as u8;
            let joined = self.join(start, last)?;
            self.set_register(start, joined);
            last = start;
        }
        self.set_register(to, self.register(first));
        Ok(())
    }

    fn join(&mut self, first: Register, last: Register) -> Result<Value> {
        let base = self.thread.frame().base as usize;
        let parts = &self.thread.stack[base + first as usize..=base + last as usize];
        let length = |part: &Value| part.as_string().map_or(24, |part| self.heap.bytes(part).len());
        let max: u64 = parts.iter().map(|part| length(part) as u64).sum();
        self.heap.meter.check(max)?;
        self.text.clear();
        self.text.reserve(max as usize);
        for &part in parts {
            self.heap.append(part, &mut self.text);
        }
        Ok(if self.text.len() > KEPT_BUFFER {
            self.heap.owned_string(core::mem::take(&mut self.text))
        } else {
            self.heap.string(&self.text)
        })
    }

    /// Compares two different tables.
    fn equal(&mut self, (left, right): (Value, Value), when: bool, target: u32) -> Result<()> {
        match self.heap.shared_metamethod(left, right, Event::Equal) {
            Some(method) => {
                self.call_above(&[method, left, right], After::Branch { when, target })?;
            }
            None => self.jump_if(!when, target),
        }
        Ok(())
    }

    fn order(
        &mut self,
        (left, right): (Value, Value),
        or_equal: bool,
        when: bool,
        target: u32,
    ) -> Result<()> {
        if let Some(holds) = self.heap.is_before(left, right, or_equal) {
            self.jump_if(holds == when, target);
            return Ok(());
        }
        let event = if or_equal { Event::LessOrEqual } else { Event::Less };
        if let Some(method) = self.heap.shared_metamethod(left, right, event) {
            return self.call_above(&[method, left, right], After::Branch { when, target });
        }
        // Without `__le`, `a <= b` means `not (b < a)`.
        let less = self.heap.shared_metamethod(right, left, Event::Less);
        let method = less.ok_or_else(|| Error::comparison(left, right))?;
        self.call_above(&[method, right, left], After::Branch { when: !when, target })
    }

    fn prepare_loop(&mut self, base: Register, target: u32) -> Result<()> {
        let number = |offset: u8, what: &str| {
            let number = self.heap.to_number(self.register(base + offset));
            number.ok_or_else(|| Error::runtime(format!("'for' {what} must be a number")))
        };
        let (start, limit, step) =
            (number(0, "initial value")?, number(1, "limit")?, number(2, "step")?);
        for (register, number) in (base..).zip([start - step, limit, step]) {
            self.set_register(register, number.into());
        }
        self.jump_if(true, target);
        Ok(())
    }

    fn iterate(&mut self, first: usize, count: u8) -> Result<()> {
        self.thread.stack.copy_within(first..first + 3, first + 3);
        self.call_nested(first + 3, 2, After::Keep(count))
    }

    fn count_items(&mut self, table: Register) -> Result<()> {
        let table = self.register(table).as_table().expect("a constructor made it");
        let (key, count) = (self.heap.string(b"n"), self.heap.contents(table).array.len());
        self.heap.set(table, key, count.into())
    }

    fn close(&mut self, to: Register, inner: &Prototype, prototype: u32) {
        let Kind::Lua { closure, code } = self.thread.frame().kind else {
            unreachable!("only functions of the script have instructions")
        };
        let upvalues = inner.captures.iter().map(|capture| match *capture {
            Capture::Cell(register) => self.register(register).as_cell().expect("it is captured"),
            Capture::Upvalue(index) => self.heap.closures[closure].upvalues()[index as usize],
        });
        let closure =
            Closure::Lua { code: Code { prototype, ..code }, upvalues: upvalues.collect() };
        let function = self.heap.closure(closure);
        self.set_register(to, function);
    }

    fn copy_varargs(&mut self, to: usize, count: u8, parameters: u8) {
        let frame = self.thread.frame();
        let first = frame.function as usize + 1 + parameters as usize;
        let available = frame.base as usize - first;
        let wanted = if count == ALL { available } else { count as usize };
        let given = wanted.min(available);
        self.thread.top = to + wanted;
        self.thread.reach(to + wanted, &mut self.heap.meter);
        self.heap.meter.charge_slots(wanted);
        self.thread.stack.copy_within(first..first + given, to);
        self.thread.stack[to + given..to + wanted].fill(Value::NIL);
    }
}

/// Lua rounds the size of a constructor's array up to four significant bits, and `#` can show it.
fn constructor_size(items: u32) -> usize {
    items.next_multiple_of(1 << items.bit_width().saturating_sub(4)) as usize
}
