#![doc = include_str!("../README.md")]
#![no_std]
#![forbid(unsafe_code)]
// Lua has one type of number, so lengths and indexes become `f64` and back all the time. They stay
// far below 2^53. Lua compares numbers exactly.
#![allow(clippy::cast_precision_loss, clippy::cast_possible_wrap, clippy::cast_sign_loss)]
#![allow(clippy::float_cmp)]

extern crate alloc;

mod builtins;
mod compiler;
mod cost;
mod error;
mod heap;
mod library;
mod machine;
mod number;
mod program;
mod run;
mod value;

pub use cost::{Limit, Limits};
pub use library::{Library, LibraryBuilder};
pub use number::parse_number;
pub use program::{Program, SyntaxError};
pub use run::{Failure, Inputs, Position, Run, Stop};
pub use value::{Str, Table, Unpacked, Value};
