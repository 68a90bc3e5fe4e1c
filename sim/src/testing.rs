//! What the test programs of the workspace share. This is no part of the simulator's interface.

use std::collections::BTreeMap;
use std::env::{self, VarError};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

pub use crate::coverage::calls::{called_on_this_thread, uncalled};

/// The environment variable by which the workflow of GitHub asks for the `full` volume.
pub const VOLUME: &str = "DRIFTLESS_TEST_VOLUME";

/// Whether tests play their whole volume, such as further seeds and repetitions.
pub fn is_full_volume() -> bool {
    match env::var(VOLUME).as_deref() {
        Ok("full") => true,
        Err(VarError::NotPresent) => false,
        other => panic!("{VOLUME} must be `full` or unset, not {other:?}"),
    }
}

/// The size of a test. GitHub plays only the full one, so that must include all of the small one.
pub fn by_volume<T>(small: T, full: T) -> T {
    if is_full_volume() { full } else { small }
}

/// Plays each item once, with one thread for each core. Returns the results in the items' order.
pub fn on_all_cores<T: Sync, R: Send>(items: &[T], play: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let results = Mutex::new(BTreeMap::new());
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    let Some(item) = items.get(at) else { break };
                    let result = play(item);
                    results.lock().expect("no thread panics while it adds").insert(at, result);
                }
            });
        }
    });
    results.into_inner().expect("no thread panics while it adds").into_values().collect()
}
