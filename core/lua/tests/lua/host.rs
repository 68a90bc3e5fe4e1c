//! Calls of the host, calls by the host, and the counts that logs depend on.

use driftless_lua::{Inputs, Library, Limits, Position, Program, Run, Stop, Value};

use crate::judge::Judge;

const ECHO: u16 = 0;
const FAIL: u16 = 1;
const KEEP: u16 = 2;

fn start(source: &str, inputs: Inputs) -> Run {
    let mut builder = Library::builder();
    let functions = [("echo", ECHO), ("fail", FAIL), ("keep", KEEP)];
    let host = builder.strict_table(&functions.map(|(name, id)| (name, Value::host_function(id))));
    builder.set_global("host", host.into());
    let program = Program::compile(source.as_bytes(), "@script").expect("the source compiles");
    Run::new(&builder.build(), &program, inputs)
}

/// Serves the host's functions until the run ends, and describes that end.
fn finish(run: &mut Run, kept: &mut Vec<Value>) -> String {
    let show = |run: &Run, value| String::from_utf8_lossy(&run.display(value)).into_owned();
    loop {
        match run.resume(100) {
            Stop::Paused => {}
            Stop::Host(ECHO) => {
                let arguments = run.arguments().to_vec();
                run.reply(&arguments);
            }
            Stop::Host(FAIL) => {
                let error = run.table();
                run.set_field(error, "err", run.arguments()[0]);
                run.raise(error.into());
            }
            Stop::Host(_) => {
                kept.push(run.arguments()[0]);
                run.keep(run.arguments()[0]);
                run.reply(&[]);
            }
            Stop::Returned => {
                let results: Vec<_> = run.results().iter().map(|&value| show(run, value)).collect();
                return results.join(" ");
            }
            Stop::Failed(failure) => {
                let Position { source, line } = failure.position.expect("a function was running");
                let field = failure.value.as_table().map(|table| run.field(table, "err"));
                return format!("{} on {source}:{line}", show(run, field.unwrap_or(failure.value)));
            }
            Stop::Exceeded(limit) => return format!("{limit:?}"),
        }
    }
}

fn outcome(source: &str, inputs: Inputs) -> String {
    finish(&mut start(source, inputs), &mut Vec::new())
}

#[test]
fn the_host_answers_and_raises_wherever_it_is_called() {
    for (source, expected) in [
        ("return host.echo(1, nil, 'a')", "1 nil a"),
        ("return pcall(host.fail, 'why')", "false why"),
        ("\nhost.fail('why')", "why on @script:2"),
        ("\n\nlocal t = {} .. 1", "script:3: attempt to concatenate a table value on @script:3"),
        ("return ('ab'):gsub('.', host.echo)", "ab 2"),
        ("return coroutine.wrap(function() return host.echo(5) end)()", "5"),
        ("return setmetatable({}, {__concat = host.keep}) .. 'a'", "nil"),
        ("string.gsub('a', '.', host.fail)", "a on =[C]:-1"),
        ("host.echo = 1", "script:1: Attempt to modify a readonly table on @script:1"),
    ] {
        assert_eq!(outcome(source, Inputs::default()), expected, "{source}");
    }
    assert!(outcome("return host.other", Inputs::default()).contains("variable 'other'"));
}

#[test]
fn a_kept_function_survives_collections_and_failures() {
    let source =
        "do local n = 0 host.keep(function(by) collectgarbage() n = n + by return n end) end
                  collectgarbage()";
    let (mut run, mut kept) = (start(source, Inputs::default()), Vec::new());
    assert_eq!(finish(&mut run, &mut kept), "");
    let failure =
        "script:1: attempt to perform arithmetic on local 'by' (a nil value) on @script:1";
    for (argument, expected) in [(2.0.into(), "2"), (Value::NIL, failure), (3.0.into(), "5")] {
        run.call(kept[0], &[argument]);
        assert_eq!(finish(&mut run, &mut kept), expected);
    }
}

#[test]
fn a_huge_reply_of_the_host_ends_the_run_before_it_is_built() {
    let limits = Limits { memory: 1 << 20, ..Limits::default() };
    let mut run = start("return pcall(host.echo)", Inputs { limits, ..Inputs::default() });
    assert!(matches!(run.resume(1000), Stop::Host(ECHO)));
    let strings: Vec<_> = (0..1000).map(|_| run.string(&[b'x'; 10_000])).collect();
    run.reply(&strings);
    assert!(run.memory() < 3 << 20, "{} bytes", run.memory());
    assert_eq!(finish(&mut run, &mut Vec::new()), "Memory");
}

#[test]
fn chance_and_time_come_from_the_inputs() {
    let source = "return math.random(1e9), math.floor(os.clock())";
    let with = |seed, clock| outcome(source, Inputs { seed, clock, ..Inputs::default() });
    assert_eq!(
        [with(1, 5.0), with(1, 5.0), with(2, 7.0)],
        ["623668357 5", "623668357 5", "735419379 7"]
    );
}

#[test]
fn programs_are_shared_and_runs_move_between_threads() {
    let library = Library::builder().build();
    let program = Program::compile(b"return 6 * 7", "=shared").expect("the source compiles");
    let mut run = std::thread::scope(|scope| {
        scope.spawn(|| Run::new(&library, &program, Inputs::default())).join().expect("it starts")
    });
    assert_eq!(finish(&mut run, &mut Vec::new()), "42");
}

/// Old logs replay to the same keys only if these counts stay. A change of them needs a level.
#[test]
fn steps_and_memory_are_pinned() {
    let counts = [
        "return 1",
        "local n = 0 for i = 1, 1000 do n = n + i % 7 end",
        "local t = {} for i = 1, 1000 do t[i], t['k' .. i] = i, {} end",
        "for i = 1, 1e5 do local garbage = {i .. ''} end",
        "return ('ab '):rep(100):gsub('(%w+) ', string.upper)",
        "return cjson.decode(cjson.encode({1.5, 'a', {b = cmsgpack.pack(1, {2})}}))",
    ]
    .map(|source| {
        let mut run = start(source, Inputs::default());
        finish(&mut run, &mut Vec::new());
        (run.steps(), run.memory())
    });
    assert_eq!(
        counts,
        [
            (288, 4520),
            (3293, 4520),
            (38_272, 161_453),
            (1_688_325, 1_011_468),
            (1857, 11_964),
            (521, 5279)
        ]
    );
}

#[test]
fn a_remainder_is_exact_around_halves_and_the_last_fractions() {
    let source = "local top = 2 ^ 52 \
        return 0.5 % 1, 1.5 % 1, 2.75 % 1, 3 % 1, (top - 0.5) % 1, top % 1, (top + 1) % 1";
    assert_eq!(outcome(source, Inputs::default()), "0.5 0.5 0.75 0 0.5 0 0");
}

/// The written programs use most instructions and builtins. So their sums pin the other prices.
#[test]
fn the_counts_of_the_written_programs_are_pinned() {
    let judge = Judge::new();
    let counts =
        crate::programs().into_iter().map(|program| judge.reply(&program.source, u64::MAX));
    let sums = counts.fold((0, 0), |sums, (_, steps, memory)| (sums.0 + steps, sums.1 + memory));
    assert_eq!(sums, (1_846_931, 4_622_864), "only a new or changed program may change these sums");
}
