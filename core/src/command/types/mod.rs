//! The commands of each data type.
//!
//! A type that Redis has as a module also has a row here. Snapshots, backups and DUMP hold such a
//! value as one byte string, its *text*. Code that handles keys of every type asks the row for the
//! rest.

pub(super) mod bitmaps;
pub(super) mod comparisons;
pub(super) mod field_expiry;
pub(super) mod field_values;
pub(super) mod hashes;
pub(super) mod hyperloglog;
pub(super) mod json;
pub(super) mod lists;
pub(super) mod numbers;
pub(super) mod set_operations;
pub(super) mod sets;
pub(super) mod sorted_sets;
pub(super) mod stream_payload;
pub(super) mod streams;
pub(super) mod strings;
pub(super) mod substrings;

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::rdb::ModuleId;
use crate::ring::Level;
use crate::store::Type;

/// All rows.
pub const MODULE_TYPES: &[ModuleType] = &[json::TYPE];

/// A type of a module.
#[derive(Clone, Copy, Debug)]
pub struct ModuleType {
    /// The type in the store.
    pub value_type: Type,
    /// No key has the type below this level.
    pub(crate) level: Level,
    /// The encoding in which RDB files and DUMP hold the text, as one string.
    pub id: ModuleId,
    /// The size of the longest text.
    pub(crate) max_bytes: usize,
    /// The command that returns the text of a key. HTTP and lines show that text as JSON.
    pub reads: &'static str,
    /// Checks a text of unknown origin, and appends it in the form that the store has.
    pub normalize: fn(&[u8], &mut Vec<u8>) -> Result<(), Malformed>,
    /// The same, in a form that all copies of a value share, whichever server has kept them.
    pub comparable: Comparable,
    /// The encoding that later releases of the module write, also as one string, and its decoder.
    later: (u16, Decode),
}

/// Turns the string of an encoding into the text that the store has.
pub type Decode = fn(&[u8]) -> Result<Vec<u8>, Malformed>;

/// Takes a text, the buffer for its form, and the receiver of the numbers that the form leaves out
/// because their last digit may differ between servers.
pub type Comparable = fn(&[u8], &mut Vec<u8>, &mut dyn FnMut(f64)) -> Result<(), Malformed>;

impl ModuleType {
    /// The row of a type. `None` for the six types that need no module.
    pub fn of(value_type: Type) -> Option<&'static Self> {
        MODULE_TYPES.iter().find(|row| row.value_type == value_type)
    }

    /// The row that reads an encoding.
    pub fn of_id(id: ModuleId) -> Option<&'static Self> {
        MODULE_TYPES.iter().find(|row| row.id == id)
    }

    /// The row and the decoder of an encoding that is not the text itself.
    pub fn decoder_of(id: ModuleId) -> Option<(&'static Self, Decode)> {
        let row = Self::of_name_in(id)?;
        let (encoding, decode) = row.later;
        (encoding == id.encoding()).then_some((row, decode))
    }

    /// The row of the type that an id names, even if it cannot read that encoding.
    pub fn of_name_in(id: ModuleId) -> Option<&'static Self> {
        MODULE_TYPES.iter().find(|row| row.id.has_name_of(id))
    }
}
