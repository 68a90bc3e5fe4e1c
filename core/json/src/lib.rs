#![doc = include_str!("../README.md")]
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

mod compact;
mod number;
mod string;

pub use compact::{DEPTH_MAX, Invalid, compact};
pub use number::Number;
