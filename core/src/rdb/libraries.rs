//! The payload of FUNCTION DUMP and FUNCTION RESTORE. It has the code of each library behind a byte
//! that marks it, and ends like the payload of DUMP.

use alloc::vec::Vec;

use crate::bytes::{Malformed, put_u16, put_u64};
use crate::rdb::{Payload, Piece, Sink, Source, checksum, ensure, put_string};

const LIBRARY: u8 = 0xF5;
/// The version of Redis 7.0, the first with functions.
const VERSION: u16 = 10;

/// Appends the payload of these libraries to `out`.
pub(crate) fn put_libraries<'a>(out: &mut Vec<u8>, codes: impl Iterator<Item = &'a [u8]>) {
    let start = out.len();
    for code in codes {
        out.push(LIBRARY);
        put_string(out, code);
    }
    put_u16(out, VERSION);
    let sum = checksum(0, &out[start..]);
    put_u64(out, sum);
}

/// The code of each library in a payload. Compressed ones may have `most` bytes together.
pub(crate) fn libraries(payload: &[u8], most: usize) -> Result<Vec<Vec<u8>>, Malformed> {
    let mut source = Source::new(Payload::open(payload)?.value);
    let mut codes = Vec::new();
    let left = &mut Allowance(most);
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

    fn take(&mut self, _: Piece<'_>) -> Result<(), Malformed> {
        Err(Malformed)
    }

    fn allow(&mut self, bytes: usize) -> Result<(), Malformed> {
        self.0 = self.0.checked_sub(bytes).ok_or(Malformed)?;
        Ok(())
    }
}
