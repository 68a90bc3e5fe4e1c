//! What a client in cluster mode does not get, although it asks. Its library asks by default, and
//! the application would then read wrong or stale answers.

use crate::extra::ClientSettings;

/// Earlier releases of go-redis take a notice within a pipeline for a reply.
const FIRST_SAFE_GO_REDIS: [u32; 2] = [9, 22];

/// The default withholds nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Withheld {
    /// Reads from replicas. Libraries send READONLY on all their connections.
    pub(crate) stale_reads: bool,
    /// Notices of maintenance, unless the library [reads them](reads_notices).
    pub(crate) risky_notices: bool,
}

impl Withheld {
    pub(crate) fn in_cluster_mode(settings: &ClientSettings) -> Self {
        Self {
            stale_reads: !settings.cluster_stale_reads,
            risky_notices: !settings.force_maint_notifications,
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
    let numbers = version.split('.').map_while(|number| number.parse::<u32>().ok());
    numbers.ge(FIRST_SAFE_GO_REDIS)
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
            ("go-redis(,go1.26.3)", "9.22.0-beta.1", true),
            ("go-redis(,go1.26.3)", "10.0.0", true),
            ("redis-py", "", true),
        ] {
            let found = reads_notices(library.as_bytes(), version.as_bytes());
            assert_eq!(found, reads, "{library} {version}");
        }
    }
}
