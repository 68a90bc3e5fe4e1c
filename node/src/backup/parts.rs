//! Builds a value that is too large for one RESTORE.

use std::io;

use crate::backup::script::{Body, Fault, Script};

/// Passes on the short commands that give a key the value in a payload of DUMP.
pub fn each_part(
    name: &[u8],
    payload: &[u8],
    mut each: impl FnMut(&[&[u8]]) -> io::Result<()>,
) -> io::Result<()> {
    let script = Script::new(name, None, &mut each);
    let outcome = Body::of(payload).map_err(Fault::from).and_then(|body| script.finish_with(body));
    outcome.map_err(|fault| fault.or("the value has an unknown form"))
}
