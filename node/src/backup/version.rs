//! The version in the header of an RDB file: the lowest that its contents allow, so that an old
//! Redis can start on it.
//!
//! The header leaves before the contents are known. So a file gets its version at the end. Bytes
//! that cannot be changed then have [`STREAMED`]. Redis takes each form that it knows from a file
//! of any version, and refuses a file with another form.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use driftless_core::rdb::{Version, checksum};

/// The first version with auxiliary fields, which every backup has.
pub(super) const LOWEST: Version = Version(7);
/// The first version with the values of modules.
pub(super) const MODULES: Version = Version(8);
/// The version of Redis 5 and 6.
pub(super) const STREAMED: Version = Version(9);
/// The first version with libraries of functions.
pub(super) const FUNCTIONS: Version = Version(10);
/// The last version that both Redis and Valkey read.
const HIGHEST: Version = Version(11);

pub(super) fn header(version: Version) -> Vec<u8> {
    format!("REDIS{:04}", version.min(HIGHEST).0).into_bytes()
}

/// Raises a file of `bytes` bytes from [`LOWEST`] to another version. Returns the bits that change
/// in its checksum.
///
/// A CRC is linear, so those bits are the checksum of the difference: that of the two headers, and
/// zeros for the rest.
pub(super) fn raise(file: &File, bytes: u64, version: Version) -> io::Result<u64> {
    static ZEROS: [u8; 4_096] = [0; _];
    let old = header(LOWEST);
    let new = header(version);
    if old == new {
        return Ok(0);
    }
    file.write_all_at(&new, 0)?;
    let difference: Vec<u8> = old.iter().zip(&new).map(|(old, new)| old ^ new).collect();
    let mut sum = checksum(0, &difference);
    let mut left = bytes - new.len() as u64;
    while left > 0 {
        let count = left.min(ZEROS.len() as u64);
        sum = checksum(sum, &ZEROS[..count as usize]);
        left -= count;
    }
    Ok(sum)
}
