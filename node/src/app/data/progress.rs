//! Shows on the standard error how far a long task has come, and what it waits for.
//!
//! A terminal gets a bar. A log gets a line every few seconds, so a short task adds nothing to it.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use indicatif::{HumanBytes, ProgressBar, ProgressStyle};

const TICK: Duration = Duration::from_millis(100);
/// Ticks without progress after which a task counts as waiting.
const WAITING_TICKS: u32 = 20;
/// Ticks between two lines of a log.
const LINE_TICKS: u32 = 50;

/// What a task counts.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Unit {
    /// Bytes, of this many if that is known.
    Bytes(Option<u64>),
    Keys,
    /// It cannot tell how far it has come.
    Nothing,
}

/// The progress of one task. Dropping it clears the bar.
#[derive(Debug)]
pub(crate) struct Progress {
    bar: ProgressBar,
    awaited: Arc<Mutex<&'static str>>,
    /// Ends the thread that watches the bar.
    _running: Sender<()>,
}

impl Progress {
    /// Begins a task, such as `saving`, which waits for `awaited` if it stands still.
    pub(crate) fn new(task: &'static str, unit: Unit, awaited: &'static str) -> Self {
        let (bar, style) = match unit {
            Unit::Bytes(Some(length)) => (
                ProgressBar::new(length),
                "{prefix} {wide_bar} {percent:>3} %  {bytes} of {total_bytes}  {bytes_per_sec}{msg}",
            ),
            Unit::Bytes(None) => {
                (ProgressBar::no_length(), "{prefix} {spinner} {bytes}  {bytes_per_sec}{msg}")
            }
            Unit::Keys => (ProgressBar::no_length(), "{prefix} {spinner} {human_pos} keys{msg}"),
            Unit::Nothing => (ProgressBar::no_length(), "{prefix} {spinner}{msg}"),
        };
        let style = ProgressStyle::with_template(style).expect("a fixed template is valid");
        let bar = bar.with_style(style).with_prefix(task);
        let awaited = Arc::new(Mutex::new(awaited));
        let (running, ended) = channel();
        let watched = (bar.clone(), Arc::clone(&awaited));
        std::thread::spawn(move || watch(&watched.0, unit, &watched.1, &ended));
        Self { bar, awaited, _running: running }
    }

    pub(crate) fn advance(&self, count: u64) {
        self.bar.inc(count);
    }

    /// Says what the task waits for from now on.
    pub(crate) fn wait_for(&self, awaited: &'static str) {
        *self.awaited.lock().unwrap_or_else(PoisonError::into_inner) = awaited;
    }

    /// Prints a line above the bar.
    pub(crate) fn say(&self, line: &str) {
        self.bar.suspend(|| eprintln!("{line}"));
    }

    /// Clears the bar, also while another thread still holds this.
    pub(crate) fn end(&self) {
        self.bar.finish_and_clear();
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.end();
    }
}

fn watch(bar: &ProgressBar, unit: Unit, awaited: &Mutex<&'static str>, ended: &Receiver<()>) {
    let mut position = 0;
    let mut still = 0;
    for tick in 1.. {
        if ended.recv_timeout(TICK) != Err(RecvTimeoutError::Timeout) || bar.is_finished() {
            return;
        }
        still = if bar.position() == position { still + 1 } else { 0 };
        position = bar.position();
        let awaited = *awaited.lock().unwrap_or_else(PoisonError::into_inner);
        let waiting = if still < WAITING_TICKS {
            String::new()
        } else {
            format!(", has waited {} s for {awaited}", (TICK * still).as_secs())
        };
        if bar.is_hidden() && tick % LINE_TICKS == 0 {
            let done = match unit {
                Unit::Bytes(Some(all)) => {
                    format!(", {} of {}", HumanBytes(position), HumanBytes(all))
                }
                Unit::Bytes(None) => format!(", {}", HumanBytes(position)),
                Unit::Keys => format!(", {position} keys"),
                Unit::Nothing => String::new(),
            };
            eprintln!("Progress: {}{done}{waiting}", bar.prefix());
        }
        bar.set_message(waiting);
        bar.tick();
    }
}
