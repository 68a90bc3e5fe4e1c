//! Finds the error that `JSON.MSET` would give if its keys lay in one partition.
//!
//! That is the error of the first wrong argument, or else of the first value that finds no place.
//! An error does not tell its place among the arguments. So if those of several partitions differ,
//! a bisection finds the fewest keys with which the command fails.

use alloc::vec::Vec;

use crate::rope::Bytes;

/// How each error about the syntax of a path or a value begins.
const INVALID: &[u8] = b"-ERR invalid ";

/// The state of the bisection.
#[derive(Debug, Default)]
pub(in crate::command) struct FirstError {
    /// The command has no such error with this many of its first keys, and one with this many.
    passes: usize,
    fails: usize,
    error: Option<Bytes>,
}

impl FirstError {
    /// The number of keys for the next try.
    pub(in crate::command) fn middle(&self) -> usize {
        self.passes.midpoint(self.fails)
    }

    /// Takes the errors of all partitions for the first `keys` keys. Returns the first error of the
    /// whole command, once that is known.
    pub(in crate::command) fn narrow(
        &mut self,
        keys: usize,
        mut errors: Vec<Bytes>,
    ) -> Option<Bytes> {
        if errors.iter().chain(&self.error).any(|error| error.starts_with(INVALID)) {
            errors.retain(|error| error.starts_with(INVALID));
        }
        let is_clear = !errors.is_empty() && errors.iter().all(|error| error[..] == errors[0][..]);
        match errors.into_iter().next() {
            None => self.passes = keys,
            Some(error) => {
                self.fails = keys;
                self.error = Some(error);
            }
        }
        self.error.take_if(|_| is_clear || self.passes + 1 >= self.fails)
    }
}
