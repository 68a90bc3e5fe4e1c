//! Names the search indexes of an RDB file, which a load leaves out.
//!
//! Their record begins with its place in the file, their number, and the name of the first. The
//! rest depends on the version of the module.

use driftless_core::rdb::{Piece, Source};

use crate::backup::script::Survey;

/// The type in whose record the search module keeps its definitions.
pub(super) const MODULE: &str = "ft_index0";

/// The kinds of fields.
const UNSIGNED: u64 = 2;
const STRING: u64 = 5;

/// What to say about a record with these fields, unless it has no index.
pub(super) fn warning(fields: &[u8]) -> Option<String> {
    let mut source = Source::new(fields);
    field(&mut source, UNSIGNED)?.length().ok()?;
    let count = field(&mut source, UNSIGNED)?.length().ok()?;
    let name = field(&mut source, STRING)?.string(&mut Survey(|_: Piece<'_>| ())).ok()?;
    let name = name.strip_suffix(b"\0").unwrap_or(&name).escape_ascii();
    let others = match count {
        0 => return None,
        1 => String::new(),
        _ => format!(", and {} more", count - 1),
    };
    Some(format!("Driftless has no search, and leaves out the index \"{name}\"{others}"))
}

/// The source behind the kind of its next field, if that is this one.
fn field<'s, 'a>(source: &'s mut Source<'a>, kind: u64) -> Option<&'s mut Source<'a>> {
    (source.length() == Ok(kind)).then_some(source)
}
