//! Scripts that would take all time, memory or stack end with an error.

use driftless_lua::{Inputs, Library, Limits, Program, Run, Stop};

/// Small limits, which a test reaches quickly.
const SMALL: Limits = Limits { steps: 3_000_000, memory: 2 << 20 };
const TURN: u64 = 10_000;

/// How a run ends, and the most steps that one turn took. It runs on half the usual stack.
fn outcome(source: &str, limits: Limits) -> (String, u64) {
    let play = || {
        let program = match Program::compile(source.as_bytes(), "=s") {
            Ok(program) => program,
            Err(error) => return (error.to_string(), 0),
        };
        let inputs = Inputs { limits, ..Inputs::default() };
        let (mut run, mut longest) = (Run::new(&Library::builder().build(), &program, inputs), 0);
        let end = loop {
            let before = run.steps();
            let stop = run.resume(TURN);
            longest = longest.max(run.steps() - before);
            assert!(run.memory() <= 3 * limits.memory, "{} bytes: {source}", run.memory());
            match stop {
                Stop::Paused => {}
                Stop::Returned => break run.display(run.results()[0]),
                Stop::Failed(failure) => break run.display(failure.value),
                stop => break format!("{stop:?}").into(),
            }
        };
        (String::from_utf8_lossy(&end).into_owned(), longest)
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(1 << 20).spawn_scoped(scope, play);
        thread.expect("a thread starts").join().expect("no script panics")
    })
}

#[test]
fn endless_work_pauses_and_then_runs_out_of_steps() {
    for source in [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "local function f() return f() end f()",
        "coroutine.wrap(function() repeat until false end)()",
        "('a'):rep(40):find(('a*'):rep(40) .. 'b')",
        "('a'):rep(1e4):gsub('.-b', '')",
        "('a'):rep(1e4):match('[' .. ('b'):rep(1e3) .. 'a]*c')",
        "('('):rep(1e4):find('%b()')",
        "table.insert({}, -2^31, 1)",
        "local t = {} for i = 1, 2000 do t[i] = i end while true do table.sort(t) end",
        "local a, b = ('x'):rep(1e4), ('x'):rep(1e4) while a == b do end",
    ] {
        let source = format!("local _ = 1; {source}");
        let (end, longest) = outcome(&source, SMALL);
        assert_eq!(end, "Exceeded(Steps)", "{source}");
        assert!(longest < 2 * TURN, "a turn took {longest} steps: {source}");
    }
}

#[test]
fn endless_growth_runs_out_of_memory() {
    let shared = "local t = {('x'):rep(1e3)} for i = 1, 15 do t = {t, t, t, t} end";
    for source in [
        "return ('x'):rep(2^32)",
        "return pcall(string.rep, 'abc', 1e18)",
        "local s = 'x' while true do s = s .. s end",
        "local t = {} while true do t[#t + 1] = 1 end",
        "local t while true do t = {t} end",
        "local f while true do local g = f f = function() return g end end",
        "local t = {} while true do t[#t + 1] = coroutine.wrap(function() coroutine.yield() end) t[#t]() end",
        "local s = ('x'):rep(1e4) return s:gsub('.', s)",
        "local s = ('x'):rep(1e5) return s:gsub('.+', ('%0'):rep(1e4))",
        "local s = ('x'):rep(1e6) return s:match(('('):rep(32) .. '.*' .. (')'):rep(32))",
        "local s, t = ('x'):rep(1e5), {} for i = 1, 1e3 do t[i] = s end return table.concat(t)",
        "local s = ('x'):rep(1e5) local function f() return s:gsub('x', function() return s end) end f()",
        "local function f(n) if n == 0 then error(('x'):rep(1e6)) end coroutine.wrap(f)(n - 1) end f(150)",
        "return load(function() return ('x'):rep(1e4) end)",
        "return cjson.decode('[' .. ('{},'):rep(1e5) .. '1]')",
        "return cmsgpack.unpack('\\221\\255\\255\\255\\255' .. ('\\144'):rep(1e5))",
        &format!("{shared} return cjson.encode(t)"),
        &format!("{shared} return cmsgpack.pack(t)"),
    ] {
        let limits = Limits { steps: 30_000_000, ..SMALL };
        assert_eq!(outcome(source, limits).0, "Exceeded(Memory)", "{source}");
    }
}

#[test]
fn garbage_does_not_count() {
    for source in [
        "local s = '' for i = 1, 5000 do s = s .. 'abcdefgh' end return #s / 40",
        "local n for i = 1, 5e4 do local t = {i, name = 'n' .. i} t.self = t n = #t end return 1000 * n",
        "for i = 1, 5000 do coroutine.wrap(function() coroutine.yield() end)() end return 1000",
        "local f for i = 1, 5000 do f = loadstring('return #\"four\" * 250') end return f()",
        "local q = {} for i = 1, 1e5 do q[i] = {i} q[i - 1000] = nil end return q[1e5][1] / 100",
        "return #('x'):rep(1000):gsub('.', function(c) return c:rep(1e4):sub(-1) end)",
    ] {
        assert_eq!(outcome(source, Limits { steps: 30_000_000, ..SMALL }).0, "1000", "{source}");
    }
}

#[test]
fn nesting_ends_with_an_error() {
    let nested = |opener: &str, count, closer: &str| {
        format!("return {} 1 {}", opener.repeat(count), closer.repeat(count))
    };
    for (opener, closer, levels) in [
        ("(", ")", 1),
        ("{", "}", 1),
        ("- ", "", 1),
        ("1 ..", "", 1),
        ("type(", ")", 1),
        ("_G[", "]", 1),
        ("function() return ", " end", 2),
    ] {
        let too_deep = "s:1: chunk has too many syntax levels";
        assert_eq!(outcome(&nested(opener, 100_000, closer), SMALL).0, too_deep);
        assert_ne!(outcome(&nested(opener, 198 / levels, closer), SMALL).0, too_deep);
    }
    for (source, expected) in [
        ("local function f() f() end f()", "stack overflow"),
        ("local function f() ('a'):gsub('a', f) end f()", "C stack overflow"),
        ("local function f() table.sort({1, 2}, f) end f()", "C stack overflow"),
        ("local function f() coroutine.wrap(f)() end f()", "C stack overflow"),
        ("return tostring(setmetatable({}, {__tostring = tostring}))", "C stack overflow"),
        ("return cjson.decode(('['):rep(1e5))", "too many nested data structures (1001)"),
        ("local t = {} t.t = t return cjson.encode(t)", "excessive nesting (1001)"),
        ("return cmsgpack.unpack(('\\145'):rep(1e5))", "stack overflow"),
        ("return ('a'):rep(1e5):find(('a?'):rep(1e5))", "pattern too complex"),
    ] {
        let end = outcome(source, Limits::default()).0;
        assert!(end.contains(expected), "{source}: {end}");
    }
}

#[test]
fn long_chains_need_no_stack() {
    for (start, link, end) in [
        ("return 1", " * 1", ""),
        ("if true", " and 1 or 2", " then return 1 end"),
        ("local t = {1} t.t = t return t", ".t", "[1]"),
        ("if false then", " elseif false then", " end return 1"),
    ] {
        assert_eq!(outcome(&format!("{start}{}{end}", link.repeat(50_000)), SMALL).0, "1");
    }
    let longest = format!("return 1{}", " * 1".repeat(250_000));
    assert_eq!(outcome(&longest, SMALL).0, "s:1: chunk has more than 500000 tokens");
    let list = "local t for i = 1, 1e5 do t = {t} end collectgarbage() return 1";
    assert_eq!(outcome(list, Limits::default()).0, "1");
}
