//! Sources of scripts, and the formats that Lua's libraries read.

use std::sync::LazyLock;

use driftless_lua::{Inputs, Library, Limits, Program, Run, Stop};

/// Low enough for thousands of runs a second, and for collections within a run.
const LIMITS: Limits = Limits { steps: 50_000, memory: 64 << 10 };

static LIBRARY: LazyLock<Library> = LazyLock::new(|| Library::builder().build());

/// The source of a script. If it compiles, it runs, and the length of its turns must not matter.
pub fn lua(bytes: &[u8]) {
    if let Ok(program) = Program::compile(bytes, "@script") {
        assert_eq!(play(&program, b"", 3), play(&program, b"", u64::MAX), "turns change a run");
    }
}

/// JSON. What was read and written once must read and write as the same text again.
pub fn cjson(bytes: &[u8]) {
    check(
        "local is_read, value = pcall(cjson.decode, INPUT)
         local is_written, text = pcall(cjson.encode, value)
         assert(not (is_read and is_written) or cjson.encode(cjson.decode(text)) == text)",
        bytes,
    );
}

/// MessagePack. What was read must be written in a form that can be read.
pub fn cmsgpack(bytes: &[u8]) {
    check(
        "local is_read, value = pcall(cmsgpack.unpack, INPUT)
         local is_read_again, mistake = pcall(cmsgpack.unpack, cmsgpack.pack(value))
         -- A table that is a key becomes nil if it is nested too deeply.
         assert(is_read_again or mistake == 'table index is nil')
         pcall(cmsgpack.unpack_limit, INPUT, 2, INPUT:byte(-1))",
        bytes,
    );
}

/// A format of `struct`, a newline, and data. A format of a fixed size must take that many bytes.
pub fn structs(bytes: &[u8]) {
    check(
        "local format, data = INPUT:match('^([^\\n]*)\\n?(.*)')
         local has_size, size = pcall(struct.size, format)
         local values = {pcall(struct.unpack, format, data)}
         assert(not (has_size and values[1]) or values[#values] == size + 1)
         pcall(struct.pack, format, unpack(values, 2))
         pcall(struct.unpack, format, data, data:byte())",
        bytes,
    );
}

fn check(source: &str, input: &[u8]) {
    let program = Program::compile(source.as_bytes(), "@check").expect("the check compiles");
    let (end, ..) = play(&program, input, u64::MAX);
    assert!(end.is_ok(), "{end:?}");
}

/// The results or the error of a run, with its steps and its memory.
fn play(program: &Program, input: &[u8], turn: u64) -> (Result<Vec<Vec<u8>>, String>, u64, u64) {
    let mut run = Run::new(&LIBRARY, program, Inputs { limits: LIMITS, ..Inputs::default() });
    let input = run.string(input);
    run.set_global("INPUT", input);
    let end = loop {
        match run.resume(turn) {
            Stop::Paused => {}
            Stop::Returned => {
                break Ok(run.results().iter().map(|&value| run.display(value)).collect());
            }
            Stop::Failed(failure) => {
                break Err(run.display(failure.value).escape_ascii().to_string());
            }
            Stop::Exceeded(_) => break Ok(Vec::new()),
            Stop::Host(_) => unreachable!("the library has no function of the host"),
        }
    };
    (end, run.steps(), run.memory())
}

/// The written programs of the crate, without their replies.
pub(super) fn lua_samples() -> Vec<Vec<u8>> {
    [
        include_str!("../../../core/lua/tests/lua/programs/coroutines.lua"),
        include_str!("../../../core/lua/tests/lua/programs/language.lua"),
        include_str!("../../../core/lua/tests/lua/programs/libraries.lua"),
        include_str!("../../../core/lua/tests/lua/programs/metatables.lua"),
        include_str!("../../../core/lua/tests/lua/programs/strings.lua"),
    ]
    .iter()
    .flat_map(|file| file.split("\n\n"))
    .filter_map(|program| Some(program.split_once("-->")?.0.into()))
    .collect()
}

pub(super) fn cjson_samples() -> Vec<Vec<u8>> {
    [
        r#"{"a": [1, -2.5e3, true, null], "b": {"c": "\u00e9\ud83d\ude00\n"}}"#,
        "[[], {}, 0x1f, -inf]",
    ]
    .map(Vec::from)
    .to_vec()
}

pub(super) fn cmsgpack_samples() -> Vec<Vec<u8>> {
    vec![
        b"\x82\xa1a\x93\x01\xc0\xc3\xd9\x02bc\xcb\x3f\xb9\x99\x99\x99\x99\x99\x9a\x00".into(),
        b"\xdc\x00\x03\xd1\xff\x00\xce\x00\x01\x00\x00\xde\x00\x01\x90\xca\x3f\xc0\x00\x00".into(),
    ]
}

pub(super) fn structs_samples() -> Vec<Vec<u8>> {
    vec![
        b">!4bi3Hdxc2\n0123456789abcdefghijklmn".into(),
        b"<Bc0sI16f\n\x02abcd\x000123456789abcdefghij".into(),
    ]
}
