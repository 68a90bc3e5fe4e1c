#![doc = include_str!("../README.md")]
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

mod colocation;
mod prefix;
mod slot;

pub use colocation::Colocation;
#[doc(hidden)]
pub use prefix::shared_prefix;
pub use slot::{SLOTS, partition_at, slot_of, tag_of};
