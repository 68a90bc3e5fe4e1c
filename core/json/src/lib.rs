#![doc = include_str!("../README.md")]
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

mod cbor;
mod children;
mod compact;
mod compare;
mod edit;
mod layout;
mod limit;
mod matches;
mod merge;
mod number;
mod path;
mod pattern;
mod select;
mod sorted;
mod string;
mod tree;
mod value;
mod varint;

pub use cbor::from_cbor;
pub use children::Children;
pub use compact::{Document, Invalid, compact};
pub use edit::Edit;
pub use layout::Layout;
pub use limit::{Limit, PATH_BYTES_MAX, Steps};
pub use matches::Matches;
pub use number::Number;
pub use path::{Path, Place, PlainStep, Rules};
pub use select::position;
pub use sorted::sorted;
pub use string::quote;
pub use tree::{Bin, Checksum, Cutting, Tree};
pub use value::{Kind, Value};
