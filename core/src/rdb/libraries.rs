//! The payload of FUNCTION DUMP and FUNCTION RESTORE. It has the code of each library behind a byte
//! that marks it, and ends like the payload of DUMP.

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::rdb::payload::end_payload;
use crate::rdb::{Chunk, Payload, Sink, Source, Version, ensure, put_string};

const LIBRARY: u8 = 0xF5;
/// The version of Redis 7.0, the first with functions.
const VERSION: Version = Version(10);

/// Appends the payload of these libraries to `out`.
pub(crate) fn put_libraries<'a>(out: &mut Vec<u8>, codes: impl Iterator<Item = &'a [u8]>) {
    let start = out.len();
    for code in codes {
        out.push(LIBRARY);
        put_string(out, code);
    }
    end_payload(out, start, VERSION);
}

/// The payload of a later server, with a version that FUNCTION RESTORE takes.
pub fn relabel_libraries(payload: &[u8]) -> Result<Vec<u8>, Malformed> {
    let mut out = Payload::open(payload)?.value.to_vec();
    end_payload(&mut out, 0, VERSION);
    Ok(out)
}

/// The code of each library in a payload. Compressed ones may have `max` bytes together.
pub(crate) fn libraries(payload: &[u8], max: usize) -> Result<Vec<Vec<u8>>, Malformed> {
    let mut source = Source::new(Payload::open_as_0_7(payload)?.value);
    let mut codes = Vec::new();
    let left = &mut Allowance(max);
    while let Ok(mark) = source.byte() {
        let code = source.string(left)?;
        ensure(mark == LIBRARY && code.starts_with(b"#!"))?;
        codes.push(code.into_owned());
    }
    Ok(codes)
}

/// The bytes to which strings may still expand.
struct Allowance(usize);

impl Sink for Allowance {
    type Error = Malformed;

    fn take(&mut self, _: Chunk<'_>) -> Result<(), Malformed> {
        Err(Malformed)
    }

    fn allow(&mut self, bytes: usize) -> Result<(), Malformed> {
        self.0 = self.0.checked_sub(bytes).ok_or(Malformed)?;
        Ok(())
    }
}
