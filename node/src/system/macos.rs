//! macOS, which answers through its C library. The items are documented in `linux.rs`, and here
//! only where they differ.
//!
//! The memory of a process is its *footprint*, as in Activity Monitor. The resident size would miss
//! the pages that the system has compressed, so it would shrink just when memory is short.
#![expect(unsafe_code, reason = "rustix has no safe form of these calls")]

use std::ffi::{CStr, c_int};
use std::fs::File;
use std::num::NonZeroU64;
use std::ops::RangeInclusive;
use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::path::Path;
use std::time::Duration;
use std::{io, mem, ptr};

use driftless_core::Span;
use driftless_core::command::connection::Process;
use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

pub(crate) use super::disconnects::DisconnectQueue;
use super::{Bound, Buffered, Counted, Held, Memory, Volume};

pub(crate) const MEDIUM_ERRORS: &[Errno] = &[Errno::IO, Errno::BADMSG, Errno::ILSEQ];
pub(crate) const OPEN_FILES: &str = "/dev/fd";
/// With `SO_REUSEPORT`, one socket would get all connections.
pub(crate) const BALANCES_SHARED_PORTS: bool = false;

/// Only the machine has a limit. `ulimit` refuses any amount below the address space that a process
/// starts with, which is hundreds of gigabytes.
pub(super) fn memory_limits() -> impl Iterator<Item = Bound> {
    let bound = |bytes| Bound { bytes, origin: "the machine", counts: Counted::Resident };
    sysctl(c"hw.memsize").map(bound).into_iter()
}

/// The footprint leaves out mapped files, so nearly all of it is heap.
pub(crate) fn held(_: Counted) -> Option<Held> {
    let total = memory_of(std::process::id())?.resident as usize;
    Some(Held { total, heap: total })
}

/// The buffers of sockets come from a pool of the kernel, and count for no process.
pub(crate) fn buffered(_: BorrowedFd<'_>) -> Option<Buffered> {
    None
}

pub(crate) fn limit_unsent(_: BorrowedFd<'_>, _: u32) {}

/// The memory of a process, unless it has ended.
pub fn memory_of(process: u32) -> Option<Memory> {
    // SAFETY: zeros are valid for all fields, and the call fills the struct of this version.
    let info = unsafe {
        let mut info: libc::rusage_info_v4 = mem::zeroed();
        let buffer = (&raw mut info).cast();
        check(libc::proc_pid_rusage(process.cast_signed(), libc::RUSAGE_INFO_V4, buffer)).ok()?;
        info
    };
    let memory =
        Memory { resident: info.ri_phys_footprint, peak: info.ri_lifetime_max_phys_footprint };
    (info.ri_proc_exit_abstime == 0).then_some(memory)
}

pub(crate) fn usage() -> Option<Process> {
    // SAFETY: zeros are valid for all fields, and the call fills this struct.
    let used = unsafe {
        let mut used: libc::rusage = mem::zeroed();
        check(libc::getrusage(libc::RUSAGE_SELF, &raw mut used)).ok()?;
        used
    };
    let span = |time: libc::timeval| {
        Span((time.tv_sec * 1_000_000 + i64::from(time.tv_usec)).unsigned_abs() * 1_000)
    };
    Some(Process {
        resident: memory_of(std::process::id())?.resident,
        user: span(used.ru_utime),
        system: span(used.ru_stime),
        system_memory: sysctl(c"hw.memsize").unwrap_or(0),
    })
}

/// Not measured, so all cores that this process does not use count as idle.
pub(crate) fn idle_time() -> Option<Duration> {
    None
}

/// Does nothing, because a process gets huge pages only if it asks for them.
pub fn avoid_huge_pages() -> io::Result<()> {
    Ok(())
}

/// This clock runs on while the machine sleeps, and no change of the date moves it.
pub(crate) fn time_since_boot() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the call fills this struct.
    let outcome = unsafe { libc::clock_gettime(libc::CLOCK_MONOTONIC_RAW, &raw mut time) };
    check(outcome).expect("macOS has this clock");
    Duration::new(time.tv_sec.unsigned_abs(), time.tv_nsec.unsigned_abs() as u32)
}

/// `statvfs` would count the blocks in 32 bits.
pub(crate) fn volume(directory: &Path) -> Option<Volume> {
    let found = rustix::fs::statfs(directory).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(found.f_bsize.into());
    Some(Volume { free: bytes(found.f_bavail), size: bytes(found.f_blocks) })
}

/// macOS has no bind mounts, so the device tells its mounts apart.
pub(crate) fn mount_of(_path: &Path) -> Option<u64> {
    None
}

/// `F_NOCACHE` would leave the pages that are cached already. Only a mapping can invalidate those.
pub(crate) fn drop_cache(file: &File) -> io::Result<()> {
    let length = file.metadata()?.len() as usize;
    let file = file.as_raw_fd();
    if length == 0 {
        return Ok(());
    }
    // SAFETY: the mapping is new, nothing reads it, and it ends here.
    unsafe {
        let pages = libc::mmap(ptr::null_mut(), length, libc::PROT_READ, libc::MAP_SHARED, file, 0);
        if pages == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let dropped = check(libc::msync(pages, length, libc::MS_INVALIDATE));
        dropped.and(check(libc::munmap(pages, length)))
    }
}

/// Does nothing, because the system starts to write sequential pages back by itself.
pub(crate) fn start_writeback(_: &File, _: NonZeroU64) {}

/// Raises the limit of open files as far as the system allows. The hard limit is usually infinite,
/// but the kernel has one of its own.
pub fn raise_file_limit() -> io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    let current = limit.maximum.into_iter().chain(sysctl(c"kern.maxfilesperproc")).min();
    Ok(setrlimit(Resource::Nofile, Rlimit { current, ..limit })?)
}

pub(crate) fn ephemeral_ports() -> Option<RangeInclusive<u16>> {
    let port = |name| u16::try_from(sysctl(name)?).ok();
    Some(port(c"net.inet.ip.portrange.first")?..=port(c"net.inet.ip.portrange.last")?)
}

/// Whether this process ignores SIGHUP, as it does under `nohup`.
pub fn ignores_hangups() -> bool {
    // SAFETY: zeros are valid for all fields. Without a new action, the call only reads the old.
    unsafe {
        let mut action: libc::sigaction = mem::zeroed();
        libc::sigaction(libc::SIGHUP, ptr::null(), &raw mut action) == 0
            && action.sa_sigaction == libc::SIG_IGN
    }
}

/// A number of the kernel, of four or eight bytes. All Macs are little-endian.
fn sysctl(name: &CStr) -> Option<u64> {
    let mut bytes = [0_u8; 8];
    let buffer = bytes.as_mut_ptr().cast();
    let mut length = bytes.len();
    // SAFETY: the name ends with a zero, and the call writes at most `length` bytes.
    let outcome =
        unsafe { libc::sysctlbyname(name.as_ptr(), buffer, &raw mut length, ptr::null_mut(), 0) };
    check(outcome).ok().map(|()| u64::from_le_bytes(bytes))
}

fn check(outcome: c_int) -> io::Result<()> {
    if outcome == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
