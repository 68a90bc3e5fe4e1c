//! How far the engines of a starting node have read their disks.

use std::fmt;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use driftless_core::EngineId;
use indicatif::HumanDuration;
use tokio::sync::watch;

use super::lock;

/// The loading of a node.
#[derive(Debug)]
pub(crate) struct Loading {
    engines: Vec<Mutex<Option<Reading>>>,
    is_over: watch::Sender<bool>,
    /// Why an engine waits after it has read its disk.
    obstacle: Mutex<Option<String>>,
}

/// The progress of one engine, or of all.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub(crate) begun: Instant,
    pub(crate) read_bytes: u64,
    pub(crate) all_bytes: u64,
}

impl Loading {
    pub(crate) fn new(engines: u8) -> Self {
        let engines = (0..engines).map(|_| Mutex::default()).collect();
        Self { engines, is_over: watch::Sender::new(false), obstacle: Mutex::default() }
    }

    /// Notes the progress of an engine.
    pub(crate) fn note(&self, engine: EngineId, read_bytes: u64, all_bytes: u64) {
        let mut reading = lock(&self.engines[usize::from(engine.0)]);
        let begun = reading.map_or_else(Instant::now, |it| it.begun);
        *reading = Some(Reading { begun, read_bytes: read_bytes.min(all_bytes), all_bytes });
    }

    /// Shows the rest of a sentence about the node in place of the progress.
    pub(crate) fn wait_for(&self, obstacle: String) {
        *lock(&self.obstacle) = Some(obstacle);
    }

    /// The progress of all engines, once one has begun.
    pub(crate) fn reading(&self) -> Option<Reading> {
        self.engines.iter().filter_map(|it| *lock(it)).reduce(|one, other| Reading {
            begun: one.begun.min(other.begun),
            read_bytes: one.read_bytes + other.read_bytes,
            all_bytes: one.all_bytes + other.all_bytes,
        })
    }

    /// Lets the engines accept clients.
    pub(crate) fn end(&self) {
        self.is_over.send_replace(true);
    }

    /// Becomes ready after [`Self::end`].
    pub(crate) fn ended(&self) -> impl Future<Output = ()> + use<> {
        let mut is_over = self.is_over.subscribe();
        async move {
            // The sender lives as long as the engines.
            let _ = is_over.wait_for(|it| *it).await;
        }
    }
}

impl Reading {
    /// It stays below 100, because the keys are not ready with the last byte.
    pub(crate) fn percent(&self) -> u64 {
        (100 * self.read_bytes / self.all_bytes.max(1)).min(99)
    }

    /// The time left at the rate so far, once that tells anything.
    pub(crate) fn time_left(&self) -> Option<Duration> {
        let percent = self.percent() as u32;
        self.begun.elapsed().checked_div(percent).map(|each| each * (100 - percent))
    }
}

/// The rest of a sentence about the node. Probes need no login, so it has no sizes.
impl fmt::Display for Loading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(obstacle) = &*lock(&self.obstacle) {
            return f.write_str(obstacle);
        }
        let reading = self.reading();
        write!(f, "is loading its data: {}% read", reading.map_or(0, |it| it.percent()))?;
        match reading.and_then(|it| it.time_left()).filter(|left| left.as_secs() > 0) {
            Some(left) => write!(f, ", about {} left", HumanDuration(left)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_progress_covers_all_engines_and_never_claims_the_end() {
        let loading = Loading::new(2);
        assert_eq!(loading.to_string(), "is loading its data: 0% read");
        loading.note(EngineId(0), 100, 100);
        loading.note(EngineId(1), 0, 300);
        assert_eq!(loading.reading().unwrap().percent(), 25);
        loading.note(EngineId(1), 400, 300);
        assert_eq!(loading.to_string(), "is loading its data: 99% read");
    }
}
