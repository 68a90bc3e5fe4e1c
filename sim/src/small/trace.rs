//! The story of a run. Nothing is formatted unless it is recorded.

use std::cell::RefCell;

thread_local! {
    static STORY: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Adds a line to the story. It takes the arguments of `format!`.
macro_rules! note {
    ($($line:tt)*) => { $crate::small::trace::add(|| format!($($line)*)) };
}
pub(super) use note;

/// Returns the lines that `run` has noted.
pub(super) fn record(run: impl FnOnce()) -> String {
    STORY.set(Some(String::new()));
    run();
    STORY.take().unwrap_or_default()
}

/// Leaves out the lines of `run`, which has many and is not chosen by the adversary.
pub(super) fn quietly<T>(run: impl FnOnce() -> T) -> T {
    /// It also restores the story after a panic.
    struct Aside(Option<String>);
    impl Drop for Aside {
        fn drop(&mut self) {
            STORY.set(self.0.take());
        }
    }
    let _aside = Aside(STORY.take());
    run()
}

pub(super) fn add(line: impl FnOnce() -> String) {
    STORY.with_borrow_mut(|story| {
        if let Some(story) = story {
            story.push_str(&line());
            story.push('\n');
        }
    });
}
