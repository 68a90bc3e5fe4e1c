//! The largest request and the largest result of a node. Each is copied several times on its way,
//! so both follow from the memory of the process.

use driftless_core::budget::Budget;
use driftless_core::config::Limits;
use driftless_core::resp::Size;

use crate::settings::Settings;
use crate::system;

/// The bound on a machine with very little memory.
const MIN: u64 = 1 << 20;

/// The sizes that no request may exceed, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bounds {
    /// A request at any listener.
    pub request: usize,
    /// A reply, and what one write builds. See [`Limits::result_bytes`].
    pub result: usize,
}

impl Default for Bounds {
    fn default() -> Self {
        Self::with_result(u64::MAX)
    }
}

impl Bounds {
    /// The bounds of a node with these settings.
    pub(crate) fn of(settings: &Settings) -> Self {
        match settings.own.max_result_bytes {
            0 => system::memory_limit().map_or_else(Self::default, |it| Self::for_memory(it.bytes)),
            bytes => Self::with_result(bytes),
        }
    }

    fn for_memory(bytes: u64) -> Self {
        Self::with_result(Budget::of_process(bytes).largest_item().map_or(u64::MAX, |it| it as u64))
    }

    fn with_result(bytes: u64) -> Self {
        let Limits { command_bytes, result_bytes, .. } = Limits::default();
        let result = result_bytes.min(1 << bytes.max(MIN).ilog2());
        Self { request: command_bytes.min(result), result }
    }

    /// The limits of an engine.
    pub(crate) fn limits(self) -> Limits {
        Limits { command_bytes: self.request, result_bytes: self.result, ..Limits::default() }
    }

    /// The most values in a request or a reply that a listener holds one by one. Each takes far
    /// more memory there than on the wire.
    pub(crate) fn values(self) -> usize {
        self.result / 64
    }

    /// The error for a request that is too large.
    pub(crate) fn too_large(self) -> String {
        format!("a request has at most {}", Size(self.request))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bounds_follow_the_memory() {
        for (memory, request, result) in
            [(10, 1, 1), (256, 16, 16), (500, 32, 32), (2048, 64, 128), (1 << 20, 64, 512)]
        {
            let wanted = Bounds { request: request << 20, result: result << 20 };
            assert_eq!(Bounds::for_memory(memory << 20), wanted, "{memory} MB");
        }
        assert_eq!(Bounds::with_result(3 << 20).result, 2 << 20);
    }
}
