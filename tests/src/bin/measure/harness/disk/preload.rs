//! The root of a library for `LD_PRELOAD`, which replaces the syncs of a node by waits.

mod model;

use std::ffi::c_int;

#[unsafe(no_mangle)]
extern "C" fn fsync(file: c_int) -> c_int {
    model::sync(file);
    0
}

#[unsafe(no_mangle)]
extern "C" fn fdatasync(file: c_int) -> c_int {
    fsync(file)
}
