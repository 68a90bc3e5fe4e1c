//! The story of a run. Nothing is formatted unless it is recorded.

use std::cell::RefCell;
use std::collections::VecDeque;

/// This many quiet lines are shown before a violation.
const LAST_QUIET_LINES: usize = 24;

thread_local! {
    static STORY: RefCell<Option<Story>> = const { RefCell::new(None) };
}

#[derive(Default)]
struct Story {
    lines: Vec<String>,
    is_quiet: bool,
    /// The latest quiet lines, unless another line has followed.
    quiet_lines: VecDeque<String>,
}

/// Adds a line to the story. It takes the arguments of `format!`.
macro_rules! note {
    ($($line:tt)*) => { $crate::small::trace::add(|| format!($($line)*)) };
}
pub(super) use note;

/// Returns the lines that `run` has noted, and then the violation that it returns.
pub(super) fn record(run: impl FnOnce() -> Option<String>) -> String {
    STORY.set(Some(Story::default()));
    let violation = run();
    let Story { mut lines, quiet_lines, .. } = STORY.take().unwrap_or_default();
    if violation.is_some() && quiet_lines.len() == LAST_QUIET_LINES {
        lines.push("...".into());
    }
    lines.extend(violation.into_iter().flat_map(|it| quiet_lines.iter().cloned().chain([it])));
    lines.join("\n")
}

/// Leaves out the many lines of steps that the adversary has not chosen, unless they fail.
pub(super) fn quietly<T>(run: impl FnOnce() -> T) -> T {
    let set_quiet = |is_quiet| {
        STORY.with_borrow_mut(|story| {
            story.as_mut().is_some_and(|it| std::mem::replace(&mut it.is_quiet, is_quiet))
        })
    };
    let was_quiet = set_quiet(true);
    let result = run();
    set_quiet(was_quiet);
    result
}

pub(super) fn add(line: impl FnOnce() -> String) {
    STORY.with_borrow_mut(|story| {
        let Some(Story { lines, is_quiet, quiet_lines }) = story else { return };
        if *is_quiet {
            quiet_lines.drain(..(quiet_lines.len() + 1).saturating_sub(LAST_QUIET_LINES));
            quiet_lines.push_back(line());
        } else {
            quiet_lines.clear();
            lines.push(line());
        }
    });
}
