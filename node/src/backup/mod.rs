//! Backups, and the files in which Redis keeps its data.
//!
//! A [`Writer`] writes a backup as commands or as an RDB file. [`Input`] reads both, and also an
//! AOF, an ACL file or typed lines, and turns each into commands.
//!
//! **Invariant: a backup with a cut or a changed bit is refused.** A checksum covers every byte
//! before it, also in a compressed file. A beginning that is nearly a header counts as damaged.
//! Only an empty file loads with a warning, because it is a valid backup of 0.1.0.
//! This module knows no node. A path that begins with `s3://` names an object in a bucket.

mod frame;
mod gzip;
mod marks;
mod moment;
mod older;
mod parts;
mod portable;
mod read;
mod script;
mod sink;
mod spool;
mod stores;
mod stream_parts;
mod temp_file;
#[cfg(test)]
mod tests;
mod version;
mod writer;

pub use moment::Moment;
pub use parts::each_part;
#[doc(hidden)]
pub use portable::portable;
pub use read::{Contents, Input, Place, Skipped, Target, User, Wanted, read, split};
pub use script::is_stream;
#[doc(hidden)]
pub use spool::Spool;
pub(crate) use spool::spool_in;
pub use writer::{Form, Format, Writer};

use std::io;

/// The error for a file that is damaged, or of no known kind.
fn invalid(problem: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem.into())
}

/// Whether the first bytes of a file differ from `magic` in one byte at most, as far as both go.
fn resembles(head: &[u8], magic: &[u8]) -> bool {
    head.iter().zip(magic).filter(|(found, wanted)| found != wanted).count() <= 1
}
