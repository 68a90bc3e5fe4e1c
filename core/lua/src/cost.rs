//! What a run pays, in steps and in bytes.
//!
//! Replicas must agree on whether a run passes a limit, also when they replay an old log. So these
//! prices are a format. No count depends on the width of pointers, on the allocator or on the
//! capacity of a vector.

use core::cell::Cell;

use crate::error::{Error, Result};

/// The most that a run may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Steps. One instruction is one step.
    pub steps: u64,
    /// Bytes that the script can still reach. More than 255 MiB count as 255 MiB.
    pub memory: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self { steps: 250_000_000, memory: 64 << 20 }
    }
}

/// One of the [`Limits`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// [`Limits::steps`].
    Steps,
    /// [`Limits::memory`].
    Memory,
}

/// Steps of a call, besides its instruction.
pub(crate) const CALL_STEPS: u64 = 4;
/// Steps to turn a fraction into text, or text into a number.
pub(crate) const CONVERSION_STEPS: u64 = 32;
/// Steps of a power, a logarithm, a sine and the like.
pub(crate) const MATH_STEPS: u64 = 16;
/// Steps for each byte of a text that `loadstring` compiles.
pub(crate) const COMPILE_STEPS: u64 = 16;
/// Bytes that one step allocates, copies, compares or searches.
pub(crate) const BYTES_PER_STEP: u64 = 16;
/// Keys that one look-up passes for free. Only keys made to collide form a longer chain.
pub(crate) const FREE_PROBES: u64 = 32;

/// Bytes of a string, besides its text.
pub(crate) const STRING_BYTES: u64 = 32;
/// Bytes of an empty table.
pub(crate) const TABLE_BYTES: u64 = 80;
/// Bytes of a value in an array, on a stack or among constants, and of an upvalue.
pub(crate) const SLOT_BYTES: u64 = 8;
/// Bytes of a slot in the hash part of a table.
pub(crate) const ENTRY_BYTES: u64 = 32;
/// Bytes of a closure, besides its upvalues.
pub(crate) const CLOSURE_BYTES: u64 = 48;
/// Bytes of a captured variable.
pub(crate) const CELL_BYTES: u64 = 16;
/// Bytes of a coroutine or a compiled function, besides its contents.
pub(crate) const HEADER_BYTES: u64 = 160;
/// Bytes of a call in progress, and of a compiled instruction with its line and names.
pub(crate) const FRAME_BYTES: u64 = 40;
/// Bytes that the compiler needs for each byte of a text, for a moment.
pub(crate) const COMPILE_BYTES: u64 = 64;

/// A run that stays below this never collects garbage.
const FIRST_COLLECTION: u64 = 1 << 20;
/// With twice this memory, the strings of a run still have ids of 24 bits.
const MAX_MEMORY: u64 = 255 << 20;

/// The counts of one run.
#[derive(Clone)]
pub(crate) struct Meter {
    limits: Limits,
    /// Steps left in this turn. It is a cell because reading a table can cost steps.
    fuel: Cell<i64>,
    /// The count of steps at which the fuel is zero.
    turn_end: u64,
    memory: u64,
    next_collection: u64,
}

impl Meter {
    pub(crate) fn new(limits: Limits) -> Self {
        let limits =
            Limits { steps: limits.steps.min(1 << 60), memory: limits.memory.min(MAX_MEMORY) };
        let next_collection = FIRST_COLLECTION.min(limits.memory);
        Self { limits, fuel: Cell::new(0), turn_end: 0, memory: 0, next_collection }
    }

    /// Counts the steps anew, beginning with those for a copy of the memory.
    pub(crate) fn restart(&mut self, limits: Limits) {
        let memory = core::mem::replace(self, Self::new(limits)).memory;
        self.next_collection = self.next_collection.max(2 * memory).min(self.limits.memory);
        self.allocate(memory);
    }

    /// Steps so far, at most the limit.
    #[inline]
    pub(crate) fn steps(&self) -> u64 {
        self.turn_end.saturating_add_signed(-self.fuel.get()).min(self.limits.steps)
    }

    pub(crate) fn memory(&self) -> u64 {
        self.memory
    }

    pub(crate) fn begin_turn(&mut self, steps: u64) {
        let taken = self.steps();
        self.turn_end = taken.saturating_add(steps.max(1)).min(self.limits.steps);
        self.fuel.set((self.turn_end - taken) as i64);
    }

    #[inline]
    pub(crate) fn turn_is_over(&self) -> bool {
        self.fuel.get() <= 0
    }

    pub(crate) fn is_out_of_steps(&self) -> bool {
        self.steps() == self.limits.steps
    }

    #[inline]
    pub(crate) fn charge(&self, steps: u64) {
        self.fuel.set(self.fuel.get() - steps as i64);
    }

    /// Counts the steps to copy, compare or search `bytes`.
    #[inline]
    pub(crate) fn charge_bytes(&self, bytes: usize) {
        self.charge(bytes as u64 / BYTES_PER_STEP);
    }

    /// Counts the steps to copy or pass `slots` values.
    #[inline]
    pub(crate) fn charge_slots(&self, slots: usize) {
        self.charge(slots as u64 * SLOT_BYTES / BYTES_PER_STEP);
    }

    #[inline]
    pub(crate) fn allocate(&mut self, bytes: u64) {
        self.memory += bytes;
        self.charge(bytes / BYTES_PER_STEP);
    }

    pub(crate) fn release(&mut self, bytes: u64) {
        self.memory = self.memory.saturating_sub(bytes);
    }

    /// Fails if a builtin may not go on with a buffer of `bytes`. No garbage is collected inside a
    /// builtin, so the count may reach twice the limit there.
    pub(crate) fn check(&self, bytes: u64) -> Result<()> {
        self.check_memory(bytes)?;
        if self.is_out_of_steps() { Err(Error::exceeded(Limit::Steps)) } else { Ok(()) }
    }

    pub(crate) fn check_memory(&self, bytes: u64) -> Result<()> {
        let fits = bytes <= self.limits.memory && self.memory + bytes <= 2 * self.limits.memory;
        if fits { Ok(()) } else { Err(Error::exceeded(Limit::Memory)) }
    }

    #[inline]
    pub(crate) fn wants_collection(&self) -> bool {
        self.memory > self.next_collection
    }

    pub(crate) fn ask_for_collection(&mut self) {
        self.next_collection = 0;
    }

    /// Notes a collection that left `live` bytes and swept `slots` places for objects.
    pub(crate) fn collected(&mut self, live: u64, slots: u64) -> Result<()> {
        self.memory = live;
        // The next collection sweeps these places again, so it waits until that pays.
        let next = (2 * live).max(SLOT_BYTES * slots).max(FIRST_COLLECTION);
        self.next_collection = next.min(self.limits.memory);
        self.charge(slots);
        self.check(live)
    }
}
