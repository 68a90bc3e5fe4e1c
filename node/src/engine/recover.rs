//! Recovery of an engine from its files.

use std::sync::Arc;

use driftless_core::config::EngineConfig;
use driftless_core::placement::Placement;
use driftless_core::ring::{Member, Ring};
use driftless_core::rng::Seed;
use driftless_core::wal::WalError;
use driftless_core::{Engine, FileContent, Outputs, Recovery};

use crate::clock::Clock;
use crate::disk::Disk;

/// Segments of the log that fit on a volume, unless that makes them smaller than this.
const LEAST_SEGMENTS: u64 = 32;
const SMALLEST_SEGMENT: u64 = 64 << 10;

/// Reads the files of an engine and continues from its last durable state. The error is one line
/// that names the problem.
pub fn recover(
    mut config: EngineConfig,
    placement: &Arc<Placement>,
    (first, me): (Ring, Member),
    seed: Seed,
    disk: &mut dyn Disk,
    clock: &mut Clock,
) -> Result<(Engine, Outputs), String> {
    let listing = disk.list().map_err(|error| format!("cannot list its files: {error}"))?;
    let room =
        disk.room().map_err(|error| format!("cannot read the size of its volume: {error}"))?;
    let limits = &mut config.limits;
    limits.volume_bytes = limits.volume_bytes.min(room) / u64::from(config.engines.max(1));
    // The log shrinks by whole segments, so a small volume needs small ones.
    limits.segment_bytes =
        (limits.volume_bytes / LEAST_SEGMENTS).clamp(SMALLEST_SEGMENT, limits.segment_bytes);
    let mut recovery = Recovery::new(config, placement, seed, &listing).with_ring(first, me);
    while let Some(file) = recovery.wants() {
        let fed = match disk.read(file) {
            Ok(read) => recovery.feed(read),
            Err(error) => {
                tracing::warn!(?file, %error, "cannot read a file");
                recovery.feed(FileContent::from(None))
            }
        };
        fed.map_err(|error| explain(&error))?;
    }
    let mut outputs = Outputs::default();
    let engine = recovery.finish(clock.now(), &mut outputs).map_err(|error| explain(&error))?;
    Ok((engine, outputs))
}

fn explain(error: &WalError) -> String {
    match error {
        WalError::Foreign(identity) => format!("its log belongs to another engine: {identity:?}"),
        WalError::Version(version) => {
            format!("its log has version {version}, which this program cannot read")
        }
        WalError::Lost(partition) => format!(
            "damage has destroyed data of partition {}, and no other node has a copy: restore a backup, or start once \
             with --accept-loss to continue with all readable data",
            partition.0
        ),
    }
}
