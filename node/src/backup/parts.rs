//! Builds a value that is too large for one RESTORE.

use std::io;

use crate::backup::invalid;
use crate::backup::script::{Body, Fault, Script};

/// Passes on the short commands that give a key the value in a payload of DUMP.
pub fn each_part(
    name: &[u8],
    payload: &[u8],
    mut each: impl FnMut(&[&[u8]]) -> io::Result<()>,
) -> io::Result<()> {
    let unreadable = || invalid("the value has an unknown form");
    let body = Body::of(payload).map_err(|_| unreadable())?;
    Script::new(name, None, &mut each).finish_with(body).map_err(|fault| match fault {
        Fault::Malformed => unreadable(),
        Fault::Io(error) => error,
    })
}
