//! How many of these tests run at once.
//!
//! They mostly wait for their nodes, so one thread for each core would leave the machine idle. The
//! test harness takes another default only from the environment, and Cargo cannot count cores.
#![expect(unsafe_code, reason = "only the C runtime calls a function before the test harness")]

use std::{env, thread};

const VARIABLE: &str = "RUST_TEST_THREADS";
const THREADS_PER_CORE: usize = 2;
const FEWEST_THREADS: usize = 4;
/// All nodes share one disk, however many cores the machine has.
const MAX_THREADS: usize = 16;

#[used]
#[cfg_attr(target_os = "linux", unsafe(link_section = ".init_array"))]
#[cfg_attr(target_os = "macos", unsafe(link_section = "__DATA,__mod_init_func"))]
static BEFORE_MAIN: extern "C" fn() = choose_threads;

extern "C" fn choose_threads() {
    if env::var_os(VARIABLE).is_none() {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let threads = (THREADS_PER_CORE * cores).clamp(FEWEST_THREADS, MAX_THREADS);
        // SAFETY: before `main`, no other thread exists that could read the environment.
        unsafe { env::set_var(VARIABLE, threads.to_string()) };
    }
}

#[test]
fn the_number_of_threads_is_chosen_before_main() {
    assert!(env::var_os(VARIABLE).is_some());
}
