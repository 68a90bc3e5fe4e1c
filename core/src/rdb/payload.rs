//! The payload of DUMP and RESTORE.
//!
//! | bytes | content |
//! |---|---|
//! | 1 | the form |
//! | n | the body of the value |
//! | 2 | the version |
//! | 8 | the CRC-64 of all bytes before it |

use alloc::vec::Vec;

use crc::{CRC_64_REDIS, Crc, Table};

use crate::bytes::{Malformed, put_u16, put_u64};
use crate::rdb::{Form, Sink, Source, Version, ensure};

static CRC: Crc<u64, Table<16>> = Crc::<u64, Table<16>>::new(&CRC_64_REDIS);

/// Continues a CRC-64 as Redis computes it. The first `sum` is 0.
pub fn checksum(sum: u64, bytes: &[u8]) -> u64 {
    // The crate takes the initial value with its bits in the order of the polynomial.
    let mut digest = CRC.digest_with_initial(sum.reverse_bits());
    digest.update(bytes);
    digest.finalize()
}

/// Appends a payload to `out`. `put_body` appends the body of the value, and returns its form.
pub fn put_payload(out: &mut Vec<u8>, put_body: impl FnOnce(&mut Vec<u8>) -> Form) {
    let start = out.len();
    out.push(0);
    let form = put_body(out);
    out[start] = form.byte();
    end_payload(out, start, form.version());
}

/// Appends the footer of the payload that begins at `start`.
pub(super) fn end_payload(out: &mut Vec<u8>, start: usize, version: Version) {
    put_u16(out, version.0);
    let sum = checksum(0, &out[start..]);
    put_u64(out, sum);
}

/// A payload with a known version and the right checksum.
#[derive(Clone, Copy, Debug)]
pub struct Payload<'a> {
    version: Version,
    pub(super) value: &'a [u8],
}

impl<'a> Payload<'a> {
    /// Checks the version and the checksum.
    pub fn open(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let (summed, sum) = bytes.split_last_chunk().ok_or(Malformed)?;
        let (value, version) = summed.split_last_chunk().ok_or(Malformed)?;
        let version = Version(u16::from_le_bytes(*version));
        ensure(version.is_known() && checksum(0, summed) == u64::from_le_bytes(*sum))?;
        Ok(Self { version, value })
    }

    /// The form of the value, and its body.
    pub fn body(self) -> Result<(Form, &'a [u8]), Malformed> {
        let (byte, body) = self.value.split_first().ok_or(Malformed)?;
        Ok((Form::of(*byte, self.version).ok_or(Malformed)?, body))
    }

    /// Passes the pieces of the value to a sink. No byte may follow the value.
    pub fn read<S: Sink>(self, sink: &mut S) -> Result<(), S::Error> {
        let (form, body) = self.body()?;
        let mut source = Source::new(body);
        source.value(form, sink)?;
        Ok(ensure(source.rest().is_empty())?)
    }
}
