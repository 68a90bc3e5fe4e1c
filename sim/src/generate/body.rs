//! Generated script bodies. Each has a first line, a way to call commands, and a way to end.
//!
//! The arguments of a script are its commands, each behind the number of its words. It collects
//! their replies in `all`. It idles after each command, so it may span turns.

use std::fmt;
use std::sync::LazyLock;

use crate::check::model::database::{Expected, Shape};

/// Every body. The first one returns the replies of `redis.pcall`.
pub(crate) static BODIES: LazyLock<Vec<Body>> = LazyLock::new(|| {
    let mut bodies = Vec::new();
    for (shebang, line) in SHEBANGS {
        for (calling, (_, call)) in CALLS.iter().enumerate() {
            for (ending, (end, _)) in ENDINGS.iter().enumerate() {
                let text = format!("{line}{}", source(call, end));
                let sha = sha1_smol::Sha1::from(&text).digest().to_string();
                bodies.push(Body { number: bodies.len(), shebang, calling, ending, text, sha });
            }
        }
    }
    bodies
});

/// What the first line of a script, or the registration of a function, declares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shebang {
    Missing,
    MayWrite,
    NoWrites,
}

/// How a script calls a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Calling {
    /// An error is a reply like any other.
    Protected,
    /// An error ends the script.
    Raising,
    /// The script catches an error, which becomes a string.
    Caught,
    /// The script leaves out a command that its user may not run.
    Checked,
}

/// How a script ends after its commands.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ending {
    AllReplies,
    LastReply,
    /// With this reply. Even if that is an error, its writes stay.
    With(fn() -> Expected),
    /// At the step limit, which undoes its writes.
    Never,
}

const SHEBANGS: [(Shebang, &str); 3] = [
    (Shebang::Missing, ""),
    (Shebang::MayWrite, "#!lua\n"),
    (Shebang::NoWrites, "#!lua flags=no-writes\n"),
];

const CALLS: [(Calling, &str); 4] = [
    (Calling::Protected, "redis.pcall(...)"),
    (Calling::Raising, "redis.call(...)"),
    (Calling::Caught, "select(2, pcall(redis.call, ...))"),
    (Calling::Checked, "redis.acl_check_cmd(...) and redis.pcall(...)"),
];

const ENDINGS: [(&str, Ending); 24] = {
    use Ending::With;
    use Expected::{Error, Integer, Null};
    [
        ("return all", Ending::AllReplies),
        ("return table.remove(all)", Ending::LastReply),
        ("while true do end", Ending::Never),
        ("pcall(function() while true do end end)", Ending::Never),
        ("", With(|| Null)),
        ("return false", With(|| Null)),
        ("return true", With(|| Integer(1))),
        ("return -3.9, 5", With(|| Integer(-3))),
        ("return 'a\\0' .. 1", With(|| Expected::bulk("a\x001"))),
        ("return unpack", With(|| Null)),
        ("return {1, {}, nil, 2}", With(|| Expected::array([Integer(1), Expected::array([])]))),
        ("return {double = 2.5}", With(|| Expected::Double(2.5))),
        ("return {map = {a = 1}}", With(|| Expected::map([("a", Integer(1))]))),
        (
            "return {set = {a = 1}}",
            With(|| Expected::unordered(Expected::singles(["a"]), Shape::Set)),
        ),
        ("return redis.status_reply('DONE')", With(|| Expected::Status("DONE"))),
        ("return redis.error_reply('MY fault')", With(|| Error("MY fault"))),
        ("return redis.error_reply('fault')", With(|| Error("ERR fault"))),
        ("error('fault', 0)", With(|| Error("ERR fault script: "))),
        ("error({err = 'MY fault'})", With(|| Error("MY fault script: "))),
        ("return all + 1", With(|| Error("ERR user_"))),
        ("global = 1", With(|| Error("ERR user_"))),
        ("redis.call('none')", With(|| Error("ERR Unknown Redis command"))),
        ("redis.call('GET', {})", With(|| Error("ERR Lua redis lib command arguments"))),
        ("return {pcall(error, 'x', 0)}", With(|| Expected::array([Null, Expected::bulk("x")]))),
    ]
};

/// One script.
#[derive(Debug)]
pub(crate) struct Body {
    /// Its position in [`BODIES`].
    pub(crate) number: usize,
    pub(crate) shebang: Shebang,
    calling: usize,
    ending: usize,
    pub(crate) text: String,
    pub(crate) sha: String,
}

impl Body {
    /// The body with this text or this SHA-1.
    pub(crate) fn named(word: &[u8]) -> Option<&'static Self> {
        BODIES.iter().find(|body| body.text.as_bytes() == word || body.sha.as_bytes() == word)
    }

    /// The body that a function runs, if its first argument is the number of a body.
    pub(super) fn of_function(shebang: Shebang, number: usize) -> &'static Self {
        let count = BODIES.len() / SHEBANGS.len();
        &BODIES[shebang as usize * count + number % count]
    }

    pub(crate) fn calling(&self) -> Calling {
        CALLS[self.calling].0
    }

    pub(crate) fn ending(&self) -> Ending {
        ENDINGS[self.ending].1
    }
}

impl fmt::Display for Body {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = SHEBANGS[self.shebang as usize].1.replace('\n', "; ");
        write!(out, "<{line}{}; {}>", CALLS[self.calling].1, ENDINGS[self.ending].0)
    }
}

/// The code of a function that runs the body which its first argument numbers.
pub(super) fn any_body() -> String {
    let calls = CALLS.map(|(_, call)| format!("function(...) return {call} end")).join(", ");
    let ends = ENDINGS.map(|(end, _)| format!("function(all) {end} end")).join(", ");
    let rest = source(
        "calls[math.floor(number / #ends) % #calls + 1](...)",
        "return ends[number % #ends + 1](all)",
    );
    format!("local number, calls, ends = table.remove(ARGV, 1), {{{calls}}}, {{{ends}}} {rest}")
}

/// It has no `#`, so that a scenario can state it.
fn source(call: &str, end: &str) -> String {
    let call = call.replace("...", "unpack(ARGV, at + 1, last)");
    format!(
        "local all, at = {{}}, 1 while ARGV[at] do local last = at + ARGV[at] \
         table.insert(all, {call}) at = last + 1 for _ = 1, 300 do end end {end}"
    )
}
