//! The inner loop. It runs instructions as long as they need no call, no memory and no error, and
//! leaves any other to the slow path.

use super::Machine;
use crate::builtins::Hidden;
use crate::error::Result;
use crate::heap::{Code, GLOBALS, Heap};
use crate::number::modulo;
use crate::program::{Binary, Op, Operand, Program, Register, WINDOW};
use crate::value::Value;

impl Machine {
    /// Runs the top frame up to and including its first slow instruction.
    #[inline]
    pub(super) fn execute(&mut self, program: &Program, closure: u32, code: Code) -> Result<()> {
        let prototype = &program.0.prototypes[code.prototype as usize];
        let frame = self.thread.frames.last_mut().expect("a call is in progress");
        let base = frame.base as usize;
        let registers = self.thread.stack[base..].first_chunk_mut().expect("the call made room");
        let (heap, constants) = (&mut self.heap, &prototype.constants[..]);
        let mut inner = Inner { registers, heap, constants, closure, pc: frame.pc as usize };
        let slow = inner.run(&prototype.code);
        frame.pc = inner.pc as u32;
        match slow {
            Some(op) => self.execute_slowly(*op, program, prototype, base),
            None => Ok(()),
        }
    }
}

struct Inner<'a> {
    registers: &'a mut [Value; WINDOW],
    heap: &'a mut Heap,
    constants: &'a [Value],
    closure: u32,
    pc: usize,
}

/// `None` means that the instruction has changed nothing and needs the slow path.
type Done = Option<()>;

// The helpers that cannot fail return `Done` too, so that each arm of `attempt` is one call.
#[allow(clippy::unnecessary_wraps)]
impl Inner<'_> {
    /// Returns the slow instruction, or `None` at the end of the turn.
    #[inline(always)]
    fn run<'a>(&mut self, code: &'a [Op]) -> Option<&'a Op> {
        while !self.heap.meter.turn_is_over() {
            self.heap.meter.charge(1);
            let op = &code[self.pc];
            self.pc += 1;
            if self.attempt(op).is_none() {
                return Some(op);
            }
        }
        None
    }

    #[inline(always)]
    fn attempt(&mut self, op: &Op) -> Done {
        match *op {
            Op::Move { to, from } => self.set(to, self.get(from)),
            Op::Constant { to, index } => self.set(to, self.constants[index as usize]),
            Op::Nil { to, count } => self.clear(to, count),
            Op::GetCell { to, cell } => self.set(to, self.heap.cells[self.get(cell).as_cell()?]),
            Op::SetCell { cell, from } => self.set_cell(self.get(cell).as_cell()?, from),
            Op::GetUpvalue { to, index } => self.set(to, self.heap.cells[self.upvalue(index)]),
            Op::SetUpvalue { index, from } => self.set_cell(self.upvalue(index), from),
            Op::GetGlobal { to, name } => {
                self.index(to, GLOBALS.into(), self.constants[name as usize])
            }
            Op::Get { to, table, key } => self.index(to, self.get(table), self.operand(key)),
            Op::Set { table, key, value } => self.replace(table, key, value),
            Op::Add(binary) => self.arithmetic(binary, |left, right| left + right),
            Op::Subtract(binary) => self.arithmetic(binary, |left, right| left - right),
            Op::Multiply(binary) => self.arithmetic(binary, |left, right| left * right),
            Op::Divide(binary) => self.arithmetic(binary, |left, right| left / right),
            Op::Modulo(binary) => self.arithmetic(binary, modulo),
            Op::Negate { to, from } => self.set(to, (-self.get(from).as_number()?).into()),
            Op::Not { to, from } => self.set(to, (!self.get(from).is_truthy()).into()),
            Op::Length { to, from } => self.length(to, self.get(from)),
            Op::Jump { target } => self.jump_if(true, target),
            Op::Test { value, when, target } => {
                self.jump_if(self.get(value).is_truthy() == when, target)
            }
            Op::Equal { left, right, when, target } => {
                self.jump_if(self.equal(left, right)? == when, target)
            }
            Op::Less { left, right, when, target } => {
                self.jump_if(self.less(left, right)? == when, target)
            }
            Op::LessOrEqual { left, right, when, target } => {
                self.jump_if(self.less(right, left)? != when, target)
            }
            Op::ForLoop { base, target } => self.count(base, target),
            Op::Iterate { base, count } => self.iterate(base, count),
            Op::IterateLoop { base, target } => self.repeat(base, target),
            _ => None,
        }
    }

    #[inline(always)]
    fn get(&self, register: Register) -> Value {
        self.registers[register as usize]
    }

    #[inline(always)]
    fn set(&mut self, register: Register, value: Value) -> Done {
        self.registers[register as usize] = value;
        Some(())
    }

    #[inline(always)]
    fn operand(&self, operand: Operand) -> Value {
        match operand.register() {
            Some(register) => self.get(register),
            None => self.constants[operand.0 as usize - WINDOW],
        }
    }

    #[inline(always)]
    fn clear(&mut self, first: Register, count: u8) -> Done {
        self.registers[first as usize..][..count as usize].fill(Value::NIL);
        Some(())
    }

    #[inline(always)]
    fn upvalue(&self, index: u8) -> u32 {
        self.heap.closures[self.closure].upvalues()[index as usize]
    }

    #[inline(always)]
    fn set_cell(&mut self, cell: u32, from: Register) -> Done {
        self.heap.cells[cell] = self.get(from);
        Some(())
    }

    #[inline(always)]
    fn index(&mut self, to: Register, object: Value, key: Value) -> Done {
        let contents = self.heap.contents(object.as_table()?);
        let value = self.heap.get_in(contents, key);
        if value.is_nil() && contents.metatable.is_some() { None } else { self.set(to, value) }
    }

    #[inline(always)]
    fn replace(&mut self, table: Register, key: Operand, value: Operand) -> Done {
        let (table, key, value) =
            (self.get(table).as_table()?, self.operand(key), self.operand(value));
        self.heap.replace(table, key, value).then_some(())
    }

    /// An operand of another type is a NaN, and so is the result then.
    #[inline(always)]
    fn arithmetic(&mut self, binary: Binary, apply: impl Fn(f64, f64) -> f64) -> Done {
        let result = apply(self.operand(binary.left).float(), self.operand(binary.right).float());
        if result.is_nan() { None } else { self.set(binary.to, result.into()) }
    }

    #[inline(always)]
    fn length(&mut self, to: Register, value: Value) -> Done {
        let length = match value.as_table() {
            Some(table) => self.heap.length(table),
            None => self.heap.bytes(value.as_string()?).len(),
        };
        self.set(to, length.into())
    }

    #[inline(always)]
    fn jump_if(&mut self, condition: bool, target: u32) -> Done {
        if condition {
            // Without this hint the compiler picks a conditional move, and the processor can then
            // not run ahead of the comparison.
            core::hint::cold_path();
            self.pc = target as usize;
        }
        Some(())
    }

    #[inline(always)]
    fn equal(&self, left: Operand, right: Operand) -> Option<bool> {
        let (left, right) = (self.operand(left), self.operand(right));
        let is_equal = self.heap.equal(left, right);
        (is_equal || left.as_table().is_none() || right.as_table().is_none()).then_some(is_equal)
    }

    #[inline(always)]
    fn less(&self, left: Operand, right: Operand) -> Option<bool> {
        let (left, right) = (self.operand(left).float(), self.operand(right).float());
        (!left.is_nan() && !right.is_nan()).then_some(left < right)
    }

    #[inline(always)]
    fn count(&mut self, base: Register, target: u32) -> Done {
        let [counter, limit, step] = [0, 1, 2].map(|at| self.get(base.wrapping_add(at)).float());
        let counter = counter + step;
        let (low, high) = if step > 0.0 { (counter, limit) } else { (limit, counter) };
        if low <= high {
            self.set(base, counter.into());
            self.set(base.wrapping_add(3), counter.into());
            self.pc = target as usize;
        }
        Some(())
    }

    /// The iterators of `pairs` and `ipairs` need no call.
    #[inline(always)]
    fn iterate(&mut self, base: Register, count: u8) -> Done {
        let (iterator, table) = (self.get(base).bits(), self.get(base + 1).as_table()?);
        let control = self.get(base + 2);
        let (key, value) = if iterator == Value::from(Hidden::Next).bits() {
            self.heap.next(table, control).ok()?.unwrap_or_default()
        } else if iterator == Value::from(Hidden::NextItem).bits() {
            let index = (f64::from(control.as_number()? as i32) + 1.0).into();
            let value = self.heap.get(table, index);
            (if value.is_nil() { value } else { index }, value)
        } else {
            return None;
        };
        if count > 2 {
            self.clear(base + 3, count);
        }
        self.set(base + 3, key);
        self.set(base + 4, value)
    }

    #[inline(always)]
    fn repeat(&mut self, base: Register, target: u32) -> Done {
        let control = self.get(base + 3);
        self.set(base + 2, control);
        self.jump_if(!control.is_nil(), target)
    }
}
