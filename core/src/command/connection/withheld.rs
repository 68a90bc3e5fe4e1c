//! What a client does not get, although it asks. Its library asks by default, and the application
//! would then read wrong or stale answers, or lose its way to the cluster.

use crate::config::ClientSettings;

/// Earlier releases of go-redis take a notice within a pipeline for a reply.
const FIRST_SAFE_GO_REDIS: [u32; 3] = [9, 22, 0];

/// The default withholds nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Withheld {
    /// Reads from replicas. Libraries send READONLY on all their connections.
    pub(crate) stale_reads: bool,
    /// Notices of maintenance, unless the library [reads them](reads_notices).
    pub(crate) risky_notices: bool,
    /// `MOVING`, which names a node. A client behind a balancer may not reach that.
    pub(crate) moving: bool,
}

impl Withheld {
    pub(crate) fn outside_cluster_mode(settings: &ClientSettings) -> Self {
        Self { moving: settings.withhold_moving, ..Self::default() }
    }

    pub(crate) fn in_cluster_mode(settings: &ClientSettings) -> Self {
        Self {
            stale_reads: !settings.cluster_stale_reads,
            risky_notices: !settings.force_maint_notifications,
            moving: true,
        }
    }
}

/// Whether a library can tell a notice from a reply. One without a name may be go-redis, which can
/// be told to give none.
pub(super) fn reads_notices(library: &[u8], version: &[u8]) -> bool {
    if !library.starts_with(b"go-redis") {
        return !library.is_empty();
    }
    let version = str::from_utf8(version).unwrap_or_default();
    let (release, suffix) = version.split_at(version.find(['-', '+']).unwrap_or(version.len()));
    let mut numbers = release.split('.').map_while(|number| number.parse::<u32>().ok());
    let release = [(); 3].map(|()| numbers.next().unwrap_or(0));
    // A pre-release comes before its release.
    if suffix.starts_with('-') {
        release > FIRST_SAFE_GO_REDIS
    } else {
        release >= FIRST_SAFE_GO_REDIS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_named_libraries_without_the_bug_read_notices() {
        for (library, version, reads) in [
            ("", "9.22.0", false),
            ("go-redis(,go1.26.3)", "", false),
            ("go-redis(,go1.26.3)", "9.9.0", false),
            ("go-redis(shop,go1.26.3)", "9.21.7", false),
            ("go-redis(,go1.26.3)", "9.x", false),
            ("go-redis(,go1.26.3)", "9.22.0-beta.1", false),
            ("go-redis(,go1.26.3)", "9.22.0-rc.2+build.5", false),
            ("go-redis(,go1.26.3)", "9.22.0", true),
            ("go-redis(,go1.26.3)", "9.22.0+my-build", true),
            ("go-redis(,go1.26.3)", "9.23.0-beta.1", true),
            ("go-redis(,go1.26.3)", "10.0.0", true),
            ("redis-py", "", true),
        ] {
            let found = reads_notices(library.as_bytes(), version.as_bytes());
            assert_eq!(found, reads, "{library} {version}");
        }
    }
}
