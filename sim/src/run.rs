//! Plays one run from start to end. A panic of the core counts as a violation.

use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

use crate::check::bounds::is_bound;
use crate::check::names::ASSERTION;
use crate::hardware::queue::Time;
use crate::options::Options;
use crate::trace::Trace;
use crate::world::{Counts, World};

/// The result of one run.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The violation, if a checker found one.
    pub failed: Option<Finding>,
    /// Hash of all inputs and outputs.
    pub hash: u64,
    /// The trace, if the options asked for one.
    pub trace: String,
    /// Statistics.
    pub counts: Counts,
    /// How long it took, in virtual nanoseconds.
    pub took: Time,
}

/// A violation, as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The checker that found it; `Assertion` for a panic of the core.
    pub checker: String,
    /// A description of what happened.
    pub what: String,
}

impl Finding {
    /// Whether it breaks only a [bound](crate::check::bounds).
    pub fn is_of_bound(&self) -> bool {
        is_bound(&self.checker)
    }
}

/// Plays one run to its end.
pub fn run(options: Options) -> Outcome {
    let trace = Trace::new(options.trace);
    run_traced(options, trace).0
}

/// Plays one run to its end, and fills a trace.
pub fn run_traced(options: Options, trace: Trace) -> (Outcome, Trace) {
    let play = |options, trace| {
        let mut world = None;
        let caught = catch(|| {
            let world = world.insert(World::new(options));
            world.trace = trace;
            world.play();
        });
        (world, caught)
    };
    let (mut world, caught) = play(options.clone(), trace);
    let mut outcome = world.as_mut().map_or_default(report);
    if let Err(what) = caught {
        outcome.failed = Some(Finding { checker: ASSERTION.into(), what });
    }
    let Some(mut world) = world else { return (outcome, Trace::default()) };
    let mut failure = outcome.failed.as_mut().map(|finding| &mut finding.what);
    if let Some(what) = &mut failure {
        what.extend(world.differing_keys(|trace| play(options, trace).0));
    }
    let trace = world.finish_trace(failure.map(|what| what.as_str()));
    (outcome, trace)
}

/// The result of a run.
pub(crate) fn report(world: &mut World) -> Outcome {
    world.counts.coverage.collect_tally();
    let failed = world
        .violation()
        .map(|found| Finding { checker: found.checker.to_string(), what: found.to_string() });
    Outcome {
        failed,
        hash: world.hash.value(),
        trace: world.trace.take(),
        counts: world.counts,
        took: world.now(),
    }
}

thread_local! {
    static LAST_PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
    static CATCHING: RefCell<bool> = const { RefCell::new(false) };
}

/// Runs a closure. Returns a panic as its message and source location, without printing it.
pub fn catch<T>(run: impl FnOnce() -> T) -> Result<T, String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !CATCHING.with(|catching| *catching.borrow()) {
                return usual(info);
            }
            let payload = info.payload();
            let text = payload
                .downcast_ref::<&str>()
                .map(ToString::to_string)
                .or_else(|| payload.downcast_ref::<String>().cloned())
                .unwrap_or_default();
            let place =
                info.location().map(|place| format!(" ({}:{})", place.file(), place.line()));
            let message = text + &place.unwrap_or_default();
            LAST_PANIC.with(|last| *last.borrow_mut() = Some(message));
        }));
    });
    let is_nested = CATCHING.replace(true);
    let result = panic::catch_unwind(AssertUnwindSafe(run));
    CATCHING.set(is_nested);
    result.map_err(|_| LAST_PANIC.with(|last| last.borrow_mut().take()).unwrap_or_default())
}
