//! Linux, which describes processes and their limits in the files of `/proc` and `/sys`.

use std::fs::{self, File};
use std::io;
use std::mem::MaybeUninit;
use std::num::NonZeroU64;
use std::ops::RangeInclusive;
use std::os::fd::{AsRawFd as _, BorrowedFd, OwnedFd};
use std::path::Path;
use std::time::Duration;

use driftless_core::Span;
use driftless_core::command::connection::Process;
use rustix::event::{Timespec, epoll};
use rustix::fs::{Advice, AtFlags, CWD, StatxFlags, fadvise, statvfs, statx};
use rustix::io::Errno;
use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};

use super::{Bound, Buffered, Counted, Held, Memory, Volume};

/// The directory that lists the open files of this process.
pub(crate) const OPEN_FILES: &str = "/proc/self/fd";
/// The errors of a bad sector, and of a file system that has found its own data damaged.
pub(crate) const MEDIUM_ERRORS: &[Errno] =
    &[Errno::IO, Errno::BADMSG, Errno::ILSEQ, Errno::NODATA, Errno::UCLEAN];
/// Whether the system distributes connections over the sockets that share a port.
pub(crate) const BALANCES_SHARED_PORTS: bool = true;

/// The stack of a thread. All of it is mapped.
const STACK_BYTES: usize = 2 << 20;

/// The limits of the machine, the cgroup and the process.
pub(super) fn memory_limits() -> impl Iterator<Item = Bound> {
    let bounds = [
        (of_machine(read), "the machine", Counted::Resident),
        (of_cgroup(read), "the cgroup", Counted::Resident),
        // Linux does not enforce this one, so it is a way to tell the node its part of a machine.
        (getrlimit(Resource::Rss).current, "ulimit -m", Counted::Resident),
        (getrlimit(Resource::Data).current, "ulimit -d", Counted::Data),
        (getrlimit(Resource::As).current, "ulimit -v", Counted::Mapped),
    ];
    bounds
        .into_iter()
        .filter_map(|(bytes, origin, counts)| Some(Bound { bytes: bytes?, origin, counts }))
}

/// The memory of this process, as a limit counts it.
pub(crate) fn held(counted: Counted) -> Option<Held> {
    held_by_status(&fs::read_to_string("/proc/self/status").ok()?, counted)
}

/// The memory of a socket that counts towards the limit of a cgroup.
#[expect(unsafe_code, reason = "rustix and socket2 lack this option")]
pub(crate) fn buffered(socket: BorrowedFd<'_>) -> Option<Buffered> {
    let mut fields = [0_u32; libc::SK_MEMINFO_WMEM_QUEUED as usize + 1];
    let mut length = size_of_val(&fields) as libc::socklen_t;
    let socket = socket.as_raw_fd();
    let buffer = fields.as_mut_ptr().cast();
    // SAFETY: the call writes at most `length` bytes.
    let status = unsafe {
        libc::getsockopt(socket, libc::SOL_SOCKET, libc::SO_MEMINFO, buffer, &raw mut length)
    };
    let [received, .., unsent] = fields.map(|bytes| bytes as usize);
    (status == 0).then_some(Buffered { received, unsent })
}

/// Lets a socket take no more bytes while this many wait to be sent. Its window stays as it is.
pub(crate) fn limit_unsent(socket: BorrowedFd<'_>, bytes: u32) {
    #[cfg(not(madsim))]
    let _ = socket2::SockRef::from(&socket).set_tcp_notsent_lowat(bytes);
}

/// The memory of a process, unless it has ended.
pub fn memory_of(process: u32) -> Option<Memory> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let bytes = |name| Some((field(&status, name)? as u64) << 10);
    Some(Memory { resident: bytes("VmRSS:")?, peak: bytes("VmHWM:")? })
}

/// Memory and processor time of this process.
pub(crate) fn usage() -> Option<Process> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    // The second field is the name of the program in brackets, which may contain spaces.
    let (_, fields) = stat.rsplit_once(')')?;
    let number = |field: usize| fields.split_ascii_whitespace().nth(field - 3)?.parse::<u64>().ok();
    let span = |ticks: u64| Span(ticks * 1_000_000_000 / clock_ticks_per_second().max(1));
    Some(Process {
        resident: number(24)? * page_size() as u64,
        user: span(number(14)?),
        system: span(number(15)?),
        system_memory: of_machine(read).unwrap_or(0),
    })
}

/// Reports each watched socket once, when its other end has stopped sending.
#[derive(Debug)]
pub(crate) struct DisconnectQueue(OwnedFd);

impl DisconnectQueue {
    pub(crate) fn new() -> Option<Self> {
        epoll::create(epoll::CreateFlags::CLOEXEC).ok().map(Self)
    }

    /// Watches a socket until it is closed, if the system has the memory for that.
    pub(crate) fn watch(&self, socket: BorrowedFd<'_>, key: u64) {
        let flags = epoll::EventFlags::RDHUP | epoll::EventFlags::ONESHOT;
        _ = epoll::add(&self.0, socket, epoll::EventData::new_u64(key), flags);
    }

    /// The keys of the sockets that have ended since the last call. It never waits.
    pub(crate) fn take(&mut self) -> Vec<u64> {
        std::iter::from_fn(|| self.pop()).collect()
    }

    fn pop(&self) -> Option<u64> {
        let mut headroom = [MaybeUninit::uninit()];
        let (events, _) = epoll::wait(&self.0, &mut headroom, Some(&Timespec::default())).ok()?;
        events.first().map(|event: &epoll::Event| event.data.u64())
    }
}

/// The time for which all cores of the machine together have been idle.
pub(crate) fn idle_time() -> Option<Duration> {
    let stat = fs::read_to_string("/proc/stat").ok()?;
    // The first line counts ticks. A core that waits for a disk is idle too.
    let fields = stat.split_ascii_whitespace().skip(4).take(2);
    let ticks: u64 = fields.map(|it| it.parse::<u64>().ok()).sum::<Option<_>>()?;
    Some(Duration::from_millis(ticks * 1_000 / clock_ticks_per_second().max(1)))
}

/// Keeps memory in small pages. The kernel clears a huge page at its first use, which may take
/// milliseconds of a turn.
pub fn avoid_huge_pages() -> io::Result<()> {
    Ok(rustix::thread::disable_transparent_huge_pages(true)?)
}

/// A monotonic clock that includes the time in suspension.
pub(crate) fn time_since_boot() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    Duration::try_from(time).expect("the boot is in the past")
}

/// The file system of a directory.
pub(crate) fn volume(directory: &Path) -> Option<Volume> {
    let found = statvfs(directory).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
    Some(Volume { free: bytes(found.f_bavail), size: bytes(found.f_blocks) })
}

/// The mount that a path is on. Two mounts of one device differ. Kernels before 5.8 do not tell.
pub(crate) fn mount_of(path: &Path) -> Option<u64> {
    let facts = statx(CWD, path, AtFlags::empty(), StatxFlags::MNT_ID).ok()?;
    (facts.stx_mask & StatxFlags::MNT_ID.bits() != 0).then_some(facts.stx_mnt_id)
}

/// Drops a synced file from the page cache, so that the next read comes from the disk.
pub(crate) fn drop_cache(file: &File) -> io::Result<()> {
    Ok(fadvise(file, 0, None, Advice::DontNeed)?)
}

/// Starts to write the first bytes of a file back, and drops the clean ones from the page cache.
pub(crate) fn start_writeback(file: &File, length: NonZeroU64) {
    // The next sync reports errors.
    _ = fadvise(file, 0, Some(length), Advice::DontNeed);
}

/// Raises the limit of open files as far as the system allows.
pub fn raise_file_limit() -> io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?)
}

/// The local ports of outgoing connections.
pub(crate) fn ephemeral_ports() -> Option<RangeInclusive<u16>> {
    let text = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").ok()?;
    let mut ends = text.split_whitespace().map(str::parse);
    Some(ends.next()?.ok()?..=ends.next()?.ok()?)
}

/// Whether this process ignores SIGHUP, as it does under `nohup`.
pub fn ignores_hangups() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask & 1 << (Signal::HUP.as_raw() - 1) != 0)
}

fn held_by_status(status: &str, counted: Counted) -> Option<Held> {
    let bytes = |name| Some(field(status, name)? << 10);
    let (total, heap) = match counted {
        Counted::Resident => ("VmRSS:", "RssAnon:"),
        Counted::Data => ("VmData:", "VmData:"),
        Counted::Mapped => ("VmSize:", "VmData:"),
    };
    let stacks = if counted == Counted::Resident { 0 } else { field(status, "Threads:")? };
    // Some kernels do not tell the heap apart. Then freed memory counts as held.
    let heap = bytes(heap).unwrap_or(0).saturating_sub(stacks * STACK_BYTES);
    Some(Held { total: bytes(total)?, heap })
}

/// A number in the status of a process. Amounts of memory are in kilobytes.
fn field(status: &str, name: &str) -> Option<usize> {
    status.split_once(name)?.1.split_whitespace().next()?.parse().ok()
}

fn read(path: &Path) -> Option<String> {
    fs::read_to_string(path).ok()
}

fn of_machine(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let text = read(Path::new("/proc/meminfo"))?;
    let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.trim().strip_suffix(" kB")?.parse::<u64>().ok()?.checked_mul(1 << 10)
}

/// The least limit of the cgroup of this process and of those above it, in version 1 or 2. A
/// container sees its own cgroup as the root, whatever its path is.
fn of_cgroup(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let min = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let (root, names) = if controllers.is_empty() {
            ("/sys/fs/cgroup", &["memory.max", "memory.high"][..])
        } else if controllers.split(',').any(|controller| controller == "memory") {
            ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"][..])
        } else {
            return None;
        };
        let cgroups = Path::new(path.trim_start_matches('/')).ancestors();
        let files = cgroups.flat_map(|cgroup| names.iter().map(move |name| cgroup.join(name)));
        // No limit is written as `max`.
        files.filter_map(|file| read(&Path::new(root).join(file))?.trim().parse::<u64>().ok()).min()
    };
    read(Path::new("/proc/self/cgroup"))?.lines().filter_map(min).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files<'a>(files: &'a [(&str, &str)]) -> impl Fn(&Path) -> Option<String> + 'a {
        |path| files.iter().find(|(name, _)| Path::new(name) == path).map(|it| it.1.to_owned())
    }

    #[test]
    fn the_least_limit_on_the_way_to_the_root_counts() {
        let service = [
            ("/proc/self/cgroup", "0::/system.slice/driftless.service\n"),
            ("/sys/fs/cgroup/system.slice/driftless.service/memory.max", "max\n"),
            ("/sys/fs/cgroup/system.slice/driftless.service/memory.high", "900\n"),
            ("/sys/fs/cgroup/system.slice/memory.max", "700\n"),
        ];
        assert_eq!(of_cgroup(files(&service)), Some(700));
        assert_eq!(of_cgroup(files(&service[..3])), Some(900));
        assert_eq!(of_cgroup(files(&service[..2])), None);
        let container = [
            ("/proc/self/cgroup", "5:cpu:/docker/a\n4:blkio,memory:/docker/a\n0::/\n"),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "500\n"),
        ];
        assert_eq!(of_cgroup(files(&container)), Some(500));
    }

    #[test]
    fn the_systemd_unit_hides_no_limit() {
        let unit = include_str!("../../packaging/driftless.service");
        for setting in ["ProcSubset=", "InaccessiblePaths=", "TemporaryFileSystem="] {
            assert!(!unit.lines().any(|line| line.starts_with(setting)), "{setting}");
        }
    }

    #[test]
    fn the_memory_of_the_machine_is_read_in_kilobytes() {
        let info = [("/proc/meminfo", "MemTotal:       2048 kB\nMemFree:  1 kB\n")];
        assert_eq!(of_machine(files(&info)), Some(2 << 20));
    }

    #[test]
    fn mapped_stacks_are_no_part_of_the_heap() {
        let status = "VmSize:\t 307200 kB\nVmRSS:\t 102400 kB\nRssAnon:\t 81920 kB\n\
                      VmData:\t 204800 kB\nThreads:\t10\n";
        for (counted, total, heap) in
            [(Counted::Resident, 100, 80), (Counted::Data, 200, 180), (Counted::Mapped, 300, 180)]
        {
            let expected = Held { total: total << 20, heap: heap << 20 };
            assert_eq!(held_by_status(status, counted), Some(expected), "{counted:?}");
        }
    }
}
