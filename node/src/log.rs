//! The log of the process, as text or JSON on the standard error. If it cannot be written, it
//! loses lines and counts them. It also counts lines that repeat too often, and leaves them out.

mod eviction;
mod limit;
mod queue;
mod repeats;

use std::backtrace::{Backtrace, BacktraceStatus};
use std::fs::File;
use std::io::{self, IsTerminal as _, Write, stderr, stdout};
use std::panic::PanicHookInfo;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::thread;
use std::time::Duration;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::reload::Handle;

use crate::error::NodeError;
pub(crate) use eviction::Eviction;
use limit::Limited;
use queue::{Queue, Sink, Wakeup};

/// How long a process that ends waits for the reader of its log.
const LAST_LINES: Duration = Duration::from_secs(1);

static QUEUE: Queue = Queue::new();
/// See [`send_to`].
static DESTINATION: OnceLock<Option<PathBuf>> = OnceLock::new();

/// Format of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// Lines for people.
    Text,
    /// One JSON object a line.
    Json,
}

/// Sends all lines to a file, or without one to the standard output, as Redis does. The file is
/// opened for each line, so it can be rotated. Call this before [`start`].
#[doc(hidden)]
pub fn send_to(file: Option<PathBuf>) {
    DESTINATION.get_or_init(|| file);
}

/// Starts the log of this process, once.
pub fn start(format: LogFormat, level: &str) -> Result<(), NodeError> {
    let filter = filter(level)?;
    let log = tracing_subscriber::fmt().with_writer(|| Lines).with_target(false);
    let started = match format {
        LogFormat::Text => {
            let is_colored = DESTINATION.get().is_none() && stderr().is_terminal();
            let log = log.with_ansi(is_colored);
            let log =
                log.map_event_format(|it| Limited { inner: it.with_ansi(is_colored), format });
            let log = log.with_env_filter(filter).with_filter_reloading();
            keep(log.reload_handle());
            log.try_init()
        }
        LogFormat::Json => {
            let log = log.json().map_event_format(|inner| Limited { inner, format });
            let log = log.with_env_filter(filter).with_filter_reloading();
            keep(log.reload_handle());
            log.try_init()
        }
    };
    started.map_err(|error| NodeError::setting("log", error.to_string()))?;
    let writer = thread::Builder::new()
        .name("log".to_owned())
        .stack_size(crate::system::SMALL_STACK)
        .spawn(write_lines);
    writer.map_err(NodeError::system("starting a thread"))?;
    std::panic::set_hook(Box::new(report_panic));
    Ok(())
}

/// Prints a line on the standard output, behind all lines of the log so far. Never waits.
pub fn say(text: &str) {
    QUEUE.push(Sink::Output, format!("{text}\n").as_bytes());
}

/// Prints the last words of the process on the standard error, if it has any. Waits a moment for
/// the lines that are not written yet. The log need not have started.
pub fn finish(last_words: Option<&str>) {
    let line = last_words.map_or_default(|text| format!("{text}\n"));
    if FILTER.get().is_none() {
        // There is no other place for this error.
        let _ = stderr().write_all(line.as_bytes());
        return;
    }
    limit::release_all();
    if !line.is_empty() {
        QUEUE.push(Sink::Error, line.as_bytes());
    }
    QUEUE.flush(LAST_LINES);
}

/// The number of lines that could not be written.
pub(crate) fn lost_lines() -> u64 {
    QUEUE.lost()
}

/// Takes the lines of `tracing`, each in one write.
struct Lines;

impl Write for Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        QUEUE.push(Sink::Error, line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn write_lines() {
    // A full disk may have taken only a part of the last line.
    let mut is_torn = false;
    let mut write = |sink, line: &[u8]| {
        let line = [if is_torn { &b"\n"[..] } else { b"" }, line].concat();
        let mut rest = line.as_slice();
        let path = DESTINATION.get().and_then(Option::as_ref);
        let file = path.map(|it| File::options().append(true).create(true).open(it)).transpose()?;
        let sink = if DESTINATION.get().is_some() { Sink::Output } else { sink };
        while !rest.is_empty() {
            // This thread may wait for ever, so it must not hold the locks of the two streams.
            let count = rustix::io::retry_on_intr(|| match (&file, sink) {
                (Some(file), _) => rustix::io::write(file, rest),
                (None, Sink::Output) => rustix::io::write(stdout(), rest),
                (None, Sink::Error) => rustix::io::write(stderr(), rest),
            })?;
            is_torn = *rest[..count].last().ok_or(io::ErrorKind::WriteZero)? != b'\n';
            rest = &rest[count..];
        }
        Ok(())
    };
    loop {
        match QUEUE.wait() {
            Wakeup::Alarm => limit::release_due(),
            Wakeup::Line => {
                QUEUE.write_next(&mut write, |lines| {
                    tracing::warn!(lines, "the log has lost lines");
                });
            }
        }
    }
}

/// The usual report would wait for the reader of the log, and so keep a broken node alive.
fn report_panic(panic: &PanicHookInfo<'_>) {
    let thread = thread::current();
    let backtrace = Backtrace::capture();
    let mut text = format!("thread '{}' {panic}", thread.name().unwrap_or_default());
    if backtrace.status() == BacktraceStatus::Captured {
        text = format!("{text}\n{backtrace}");
    }
    finish(Some(&text));
}

/// The filter that the setting `log-level` stands for.
pub(crate) fn filter(level: &str) -> Result<EnvFilter, NodeError> {
    let directives: Vec<_> = level.split(',').map(in_own_words).collect();
    let wrong = |problem| NodeError::setting("log-level", problem);
    // A filter takes an unknown word for the name of a module, and then logs nothing else.
    if let [word] = directives[..]
        && !word.contains(['=', ':', '['])
        && !word.starts_with("driftless")
        && word.parse::<LevelFilter>().is_err()
    {
        return Err(wrong(format!("{word:?} is not error, warn, info, debug, trace or off")));
    }
    EnvFilter::try_new(directives.join(",")).map_err(|error| wrong(error.to_string()))
}

/// Translates a word of Redis's `loglevel`. Other words stay.
fn in_own_words(word: &str) -> &str {
    match word.trim().to_ascii_lowercase().as_str() {
        "verbose" => "debug",
        "notice" => "info",
        "warning" => "warn",
        "nothing" => "off",
        _ => word.trim(),
    }
}

/// Replaces the filter of this process's log.
static FILTER: OnceLock<Box<dyn Fn(EnvFilter) + Send + Sync>> = OnceLock::new();

fn keep<S: 'static>(filter: Handle<EnvFilter, S>) {
    // A process without a log has no filter either.
    let _ = FILTER.set(Box::new(move |next| drop(filter.reload(next))));
}

/// Changes the level of the log. The level is a word of Redis's `loglevel`.
pub(crate) fn set_level(word: &str) {
    if let Some(change) = FILTER.get() {
        change(EnvFilter::new(in_own_words(word)));
    }
}

/// The word of Redis's `loglevel` that is nearest to a level of this node.
pub(crate) fn level_in_redis_words(level: &str) -> &'static str {
    match in_own_words(level).to_ascii_lowercase().as_str() {
        "trace" | "debug" => "debug",
        "warn" | "error" => "warning",
        "off" => "nothing",
        _ => "notice",
    }
}
