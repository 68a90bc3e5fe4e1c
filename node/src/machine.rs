//! The most memory that the system lets this process use.

use std::path::Path;

use rustix::process::{Resource, getrlimit};

/// The stack of a thread that runs no commands. `ulimit -d` counts all of it.
pub(crate) const SMALL_STACK: usize = 256 << 10;

/// A limit of the system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bound {
    pub(crate) bytes: u64,
    pub(crate) origin: &'static str,
    pub(crate) counts: Counted,
}

/// The memory that counts towards a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Counted {
    Resident,
    /// Private mappings that can be written to.
    Data,
    Mapped,
}

/// The least of the limits of the machine, the cgroup and the process. A simulated node has none.
pub(crate) fn memory() -> Option<Bound> {
    if cfg!(madsim) {
        return None;
    }
    let read = |path: &Path| std::fs::read_to_string(path).ok();
    let bounds = [
        (of_machine(read), "the machine", Counted::Resident),
        (of_cgroup(read), "the cgroup", Counted::Resident),
        // Linux does not enforce this one, so it is a way to tell the node its part of a machine.
        (getrlimit(Resource::Rss).current, "ulimit -m", Counted::Resident),
        (getrlimit(Resource::Data).current, "ulimit -d", Counted::Data),
        (getrlimit(Resource::As).current, "ulimit -v", Counted::Mapped),
    ];
    let known = bounds
        .into_iter()
        .filter_map(|(bytes, origin, counts)| Some(Bound { bytes: bytes?, origin, counts }));
    known.min_by_key(|bound| bound.bytes)
}

/// The memory of the machine, whatever share of it this process may use.
#[cfg(all(target_os = "linux", not(madsim)))]
pub(crate) fn total_memory() -> Option<u64> {
    of_machine(|path| std::fs::read_to_string(path).ok())
}

fn of_machine(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let text = read(Path::new("/proc/meminfo"))?;
    let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.trim().strip_suffix(" kB")?.parse::<u64>().ok()?.checked_mul(1 << 10)
}

/// The least limit of the cgroup of this process and of those above it, in version 1 or 2. A
/// container sees its own cgroup as the root, whatever its path is.
fn of_cgroup(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let least = |line: &str| {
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
    read(Path::new("/proc/self/cgroup"))?.lines().filter_map(least).min()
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
        let unit = include_str!("../packaging/driftless.service");
        for setting in ["ProcSubset=", "InaccessiblePaths=", "TemporaryFileSystem="] {
            assert!(!unit.lines().any(|line| line.starts_with(setting)), "{setting}");
        }
    }

    #[test]
    fn the_memory_of_the_machine_is_read_in_kilobytes() {
        let info = [("/proc/meminfo", "MemTotal:       2048 kB\nMemFree:  1 kB\n")];
        assert_eq!(of_machine(files(&info)), Some(2 << 20));
    }
}
