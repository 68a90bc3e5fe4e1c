#![doc = include_str!("../README.md")]
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

mod aggregate;
mod analysis;
mod definition;
mod error;
mod field;
pub mod globe;
mod index;
pub mod limits;
mod query;
mod ranking;
mod request;
mod sketch;
mod stem;
mod text;
mod vector;
mod words;

pub use aggregate::{Aggregation, Cell, Paging, Partial, Table};
pub use definition::Definition;
pub use error::Error;
pub use field::Field;
pub use index::{Content, Counts, Document, Failure, Index, Moment, Reader, Records};
pub use index::{FieldFailures, Size};
pub use query::Query;
pub use ranking::{Hit, Ranking, Statistics};
pub use request::Request;
pub use stem::stem;
pub use vector::Shape;
