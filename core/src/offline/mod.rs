//! Work on the files of stopped nodes, without a cluster: to export their keys, or to migrate them
//! from format 1.
//!
//! A driver reads the files of each engine twice. The first [`Reading`] only surveys the copies of
//! partitions. [`choose`] then names the best ones, and the second reading builds their keys.

mod choice;
mod first_keys;
pub mod format1;
mod install;
mod reading;
mod until;
mod write_sets;

pub use choice::{Choice, Verdict, choose, choose_in_format_1, nodes_in_format_1};
pub use first_keys::FirstKeys;
pub use install::{Installation, Perform};
pub use reading::{Content, Extent, Format, Keys, Reading, Survey, Wanted};
pub use until::{Cut, Fetch, FlushHistory, History, NoUndo, OutOfReach, Rescue, Undo, WhichFlush};
