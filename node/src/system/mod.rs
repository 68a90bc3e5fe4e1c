//! Everything that differs between Linux and macOS. Each system has one file, and both files have
//! the same items. The program and the tests use some of them, but they are no stable interface.
//!
//! Syncs are deliberately absent. On macOS, `fsync` leaves bytes in the cache of the drive, and
//! `File::sync_data` and `File::sync_all` already ask for `F_FULLFSYNC` instead.
#![cfg_attr(madsim, allow(unused, reason = "the simulation has its own clock and network"))]

pub mod clock;
#[cfg(any(target_os = "macos", test))]
mod disconnects;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "macos")]
mod macos;
pub mod ports;
pub mod usage;

#[cfg(target_os = "linux")]
use linux as native;
#[cfg(target_os = "macos")]
use macos as native;
#[cfg(not(any(target_os = "linux", target_os = "macos")))]
compile_error!("Driftless runs on Linux and macOS");

pub(crate) use native::{
    BALANCES_SHARED_PORTS, DisconnectQueue, MEDIUM_ERRORS, OPEN_FILES, buffered, drop_cache,
    ephemeral_ports, held, idle_time, limit_unsent, mount_of, start_writeback, time_since_boot,
    usage, volume,
};
pub use native::{avoid_huge_pages, ignores_hangups, memory_of, raise_file_limit};

/// The stack of a thread that runs no commands. `ulimit -d` counts all of it.
pub(crate) const SMALL_STACK: usize = 256 << 10;

/// The variable by which a program that starts several nodes gives each its bytes of the machine.
pub const MEMORY_SHARE: &str = "LOCAL_NODE_MEMORY_BYTES";

/// A limit of the system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bound {
    pub(crate) bytes: u64,
    pub(crate) origin: &'static str,
    pub(crate) counts: Counted,
}

/// The memory that counts towards a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(target_os = "macos", expect(dead_code, reason = "macOS limits no mappings"))]
pub(crate) enum Counted {
    Resident,
    /// Private mappings that can be written to.
    Data,
    Mapped,
}

/// The physical memory of a process, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Memory {
    /// What the process has now.
    pub resident: u64,
    /// The most that it has had.
    pub peak: u64,
}

/// The bytes of this process that count towards a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) total: usize,
    /// The part that belongs to the allocator, whether in use or freed.
    pub(crate) heap: usize,
}

/// The memory of the buffers of a socket, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Buffered {
    pub(crate) received: usize,
    /// With those that are not acknowledged yet.
    pub(crate) unsent: usize,
}

/// Size of a file system, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Volume {
    /// Space left for this process.
    pub free: u64,
    /// Total space.
    pub size: u64,
}

/// The least of the limits of memory. A simulated node has none.
pub(crate) fn memory_limit() -> Option<Bound> {
    if cfg!(madsim) {
        return None;
    }
    let share = std::env::var(MEMORY_SHARE).ok().and_then(|bytes| bytes.parse().ok());
    let origin = "its share of the machine";
    let share = share.map(|bytes| Bound { bytes, origin, counts: Counted::Resident });
    native::memory_limits().chain(share).min_by_key(|bound| bound.bytes)
}

/// The memory that this process and its children have together. `ulimit` is for each of them.
pub fn shared_memory() -> Option<u64> {
    let shared = native::memory_limits().filter(|bound| !bound.origin.starts_with("ulimit"));
    shared.map(|bound| bound.bytes).min()
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn the_memory_limit_is_at_most_the_memory_of_the_machine() {
        let limit = memory_limit().expect("a machine has a limit").bytes;
        let machine = usage().expect("the system measures it").system_memory;
        assert!((64 << 20..=machine).contains(&limit), "{limit} of {machine} bytes");
    }

    #[test]
    fn the_memory_of_this_process_is_known() {
        let used = std::hint::black_box(vec![1_u8; 8 << 20]);
        // The counters of the system may lag.
        let min = used.len() / 2;
        let memory = memory_of(std::process::id()).expect("this process runs");
        assert!(memory.resident.min(memory.peak) >= min as u64, "{memory:?}");
        let held = held(Counted::Resident).expect("the system measures it");
        assert!((min..=held.total).contains(&held.heap), "{held:?}");
    }

    #[test]
    fn an_outgoing_connection_gets_an_ephemeral_port() {
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let client = std::net::TcpStream::connect(server.local_addr().unwrap()).unwrap();
        let ports = ephemeral_ports().expect("the system names them");
        assert!(ports.contains(&client.local_addr().unwrap().port()), "{ports:?}");
    }
}
