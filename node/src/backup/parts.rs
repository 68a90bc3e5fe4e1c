//! Builds a value that is too large for one RESTORE.

use std::io;

use driftless_core::rdb::Payload;

use crate::backup::invalid;
use crate::backup::script::{Fault, Script};

/// Passes on the short commands that give a key the value in a payload of DUMP.
pub fn each_part(
    name: &[u8],
    payload: &[u8],
    mut each: impl FnMut(&[&[u8]]) -> io::Result<()>,
) -> io::Result<()> {
    let unreadable = || invalid("the value has an unknown form");
    let (form, body) = Payload::open(payload).and_then(Payload::body).map_err(|_| unreadable())?;
    let mut script = Script::new(name, None, &mut each);
    script.add(form, body).and_then(|()| script.finish()).map_err(|fault| match fault {
        Fault::Malformed => unreadable(),
        Fault::Io(error) => error,
    })
}
