//! The first line of a script or a library: `#!lua flags=no-writes` or `#!lua name=mine`.

use alloc::vec::Vec;

use crate::command::edition::Edition;

/// The text of an error, with its code.
pub(super) type Complaint = Vec<u8>;

/// The flags of a script or a function, one bit for each name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Flags(pub(super) u8);

/// The last three have no effect here: leaders run all scripts, on any keys of their partition.
const NAMES: [&str; 5] =
    ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

impl Flags {
    /// These flags and one more; `None` if its name is unknown.
    pub(super) fn with(self, name: &[u8]) -> Option<Self> {
        NAMES.iter().position(|known| known.as_bytes() == name).map(|at| Self(self.0 | 1 << at))
    }

    pub(super) fn names(self) -> impl Iterator<Item = &'static str> + Clone {
        NAMES.into_iter().enumerate().filter(move |(at, _)| self.0 >> at & 1 == 1).map(|it| it.1)
    }

    pub(super) fn forbid_writes(self) -> bool {
        self.0 & 1 != 0
    }

    pub(super) fn allow_oom(self) -> bool {
        self.0 & 2 != 0
    }
}

/// The flags of a script, if it has a shebang, and its Lua.
pub(super) fn of_script(text: &[u8]) -> Result<(Option<Flags>, &[u8]), Complaint> {
    if !text.starts_with(b"#!") {
        return Ok((None, text));
    }
    let (engine, options, lua) = split(text).ok_or(b"ERR Invalid script shebang")?;
    if engine != b"#!lua" {
        return Err([b"ERR Unexpected engine in script shebang: ", engine].concat());
    }
    let mut flags = Flags::default();
    for option in options {
        let names = option.strip_prefix(b"flags=");
        let names = names.ok_or_else(|| [b"ERR Unknown lua shebang option: ", option].concat())?;
        for name in names.split(|byte| *byte == b',').filter(|_| !names.is_empty()) {
            let unknown = || [b"ERR Unexpected flag in script shebang: ", name].concat();
            flags = flags.with(name).ok_or_else(unknown)?;
        }
    }
    Ok((Some(flags), lua))
}

/// The name of a library, and its Lua.
pub(super) fn of_library(code: &[u8], edition: Edition) -> Result<(&[u8], &[u8]), Complaint> {
    if !code.starts_with(b"#!") {
        return Err(b"ERR Missing library metadata".into());
    }
    let (engine, options, lua) = split(code).ok_or(b"ERR Invalid library metadata")?;
    let mut name = None;
    for option in options {
        let parts = option.split_at_checked(5).filter(|it| it.0.eq_ignore_ascii_case(b"name="));
        let invalid = || [b"ERR Invalid metadata value given: ", option].concat();
        if name.replace(parts.ok_or_else(invalid)?.1).is_some() {
            return Err(
                b"ERR Invalid metadata value, name argument was given multiple times".into()
            );
        }
    }
    let name = match name.ok_or(b"ERR Library name was not given")? {
        [b'"', name @ .., b'"'] | [b'\'', name @ .., b'\''] if edition == Edition::Current => name,
        name => name,
    };
    check_name(name)?;
    if !engine.eq_ignore_ascii_case(b"#!lua") {
        return Err([b"ERR Engine '", &engine[2..], b"' not found"].concat());
    }
    Ok((name, lua))
}

/// Checks the name of a library or a function.
pub(super) fn check_name(name: &[u8]) -> Result<(), &'static str> {
    if name.is_empty() || !name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_') {
        return Err("ERR Library names can only contain letters, numbers, or underscores(_) and \
                    must be at least one character long");
    }
    Ok(())
}

/// The first word of the first line, its other words, and the rest. The rest begins with the end of
/// the line, so errors name the right lines.
fn split(text: &[u8]) -> Option<(&[u8], impl Iterator<Item = &[u8]>, &[u8])> {
    let (line, rest) = text.split_at(text.iter().position(|byte| *byte == b'\n')?);
    let mut words = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    Some((words.next()?, words, rest))
}
