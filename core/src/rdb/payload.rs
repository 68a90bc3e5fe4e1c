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
use crate::rdb::{Form, MODULE, Sink, Source, Version, ensure};

/// Stands before what modules have attached to the key. That comes before the form.
const ATTACHMENTS: u8 = 0xF3;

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

/// A payload with the right checksum.
#[derive(Clone, Copy, Debug)]
pub struct Payload<'a> {
    version: Version,
    /// Whether hashes with a template count as a form.
    has_templates: bool,
    pub(super) value: &'a [u8],
}

impl<'a> Payload<'a> {
    /// Checks the checksum. The version only tells the forms of Redis from those of Valkey.
    pub fn open(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let (mut payload, summed, sum) = Self::split(bytes)?;
        // Redis 8.10 computes none for the payloads that it propagates.
        let is_unsummed = sum == 0 && payload.has_later_version();
        ensure(is_unsummed || checksum(0, summed) == sum)?;
        if let [ATTACHMENTS, rest @ ..] = payload.value {
            let mut source = Source::new(rest);
            source.skip_attachments()?;
            payload.value = source.rest();
        }
        Ok(Self { has_templates: true, ..payload })
    }

    /// Takes only what release 0.7 took. Its logs replay by that.
    pub fn open_as_0_7(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let (payload, summed, sum) = Self::split(bytes)?;
        ensure(!payload.has_later_version() && checksum(0, summed) == sum).map(|()| payload)
    }

    /// Whether a server after Redis 8.8 and Valkey 9.1 has written it.
    pub fn has_later_version(self) -> bool {
        self.version > Version::REDIS_8_8 && self.version != Version::VALKEY
    }

    /// Whether its first byte names neither a form nor the value of a module.
    pub fn has_unknown_type(self) -> bool {
        self.value.first().is_some_and(|byte| *byte != MODULE) && self.body().is_err()
    }

    /// The form of the value, and its body.
    pub fn body(self) -> Result<(Form, &'a [u8]), Malformed> {
        let (byte, body) = self.value.split_first().ok_or(Malformed)?;
        let form = Form::of(*byte, self.version).ok_or(Malformed)?;
        ensure(self.has_templates || !form.is_of_template()).map(|()| (form, body))
    }

    /// Passes the chunks of the value to a sink. No byte may follow the value.
    pub fn read<S: Sink>(self, sink: &mut S) -> Result<(), S::Error> {
        let (form, body) = self.body()?;
        let mut source = Source::new(body);
        source.value(form, sink)?;
        Ok(ensure(source.rest().is_empty())?)
    }

    /// The unchecked payload, the bytes that its checksum covers, and that checksum.
    fn split(bytes: &'a [u8]) -> Result<(Self, &'a [u8], u64), Malformed> {
        let (summed, sum) = bytes.split_last_chunk().ok_or(Malformed)?;
        let (value, version) = summed.split_last_chunk().ok_or(Malformed)?;
        let version = Version(u16::from_le_bytes(*version));
        Ok((Self { version, has_templates: false, value }, summed, u64::from_le_bytes(*sum)))
    }
}
