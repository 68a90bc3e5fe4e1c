//! Passes each line of the levels `info` to `error` through [`Repeats`].
//!
//! Lines repeat each other if they have the same place in the source, the same message, and the
//! same values in the fields that name parts of the cluster. So an event that befalls each
//! partition once loses no line, and a client gains nothing by changing its address.
//!
//! A line that stands for others has their number in the field `others`. A site that expects
//! repeats declares that field, or `unlogged`, as [`Empty`](tracing::field::Empty). Then all its
//! lines have the field, and it has no burst.

use std::fmt::{self, Debug};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use serde_json::Value;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use super::queue::Sink;
use super::repeats::{Kind, Repeats, Summary, Verdict};
use super::{LogFormat, QUEUE};

/// The lines of one kind that may come at once.
const BURST: u32 = 10;
/// The names of the field that counts the lines that were left out. The first is the usual one.
const COUNTS: [&str; 2] = ["others", "unlogged"];

static REPEATS: Mutex<Repeats<Line>> = Mutex::new(Repeats::new());

/// A format that leaves out the lines that repeat too often.
pub(super) struct Limited<E> {
    pub(super) inner: E,
    /// What `inner` writes.
    pub(super) format: LogFormat,
}

impl<S, N, E> FormatEvent<S, N> for Limited<E>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    E: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        if *event.metadata().level() > Level::INFO {
            return self.inner.format_event(context, writer, event);
        }
        let mut text = String::new();
        self.inner.format_event(context, Writer::new(&mut text), event)?;
        let fields = event.metadata().fields();
        let declared = COUNTS.into_iter().find(|name| fields.field(name).is_some());
        let kind = kind_of(event, declared.is_some());
        let line = Line { text, format: self.format, declared };
        let verdict = repeats().judge(kind, line, Instant::now());
        match verdict {
            Verdict::Write(line) => writer.write_str(&line.counting(0))?,
            Verdict::Waits(until) => QUEUE.set_alarm(until),
            Verdict::Counted => (),
        }
        Ok(())
    }
}

/// Queues the waiting lines whose time has come, and sets the alarm for the next one.
pub(super) fn release_due() {
    let now = Instant::now();
    let due = repeats().take_due(now);
    release(due);
    let next = repeats().next_due(now);
    if let Some(at) = next {
        QUEUE.set_alarm(at);
    }
}

/// Queues all waiting lines.
pub(super) fn release_all() {
    let all = repeats().take_all();
    release(all);
}

fn release(summaries: Vec<Summary<Line>>) {
    for Summary { line, others } in summaries {
        QUEUE.push(Sink::Error, line.counting(others).as_bytes());
    }
}

fn repeats() -> MutexGuard<'static, Repeats<Line>> {
    REPEATS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A formatted line, with its end.
struct Line {
    text: String,
    format: LogFormat,
    /// The one of [`COUNTS`] that its site declares.
    declared: Option<&'static str>,
}

impl Line {
    /// The text, with the number of lines that were left out before it.
    fn counting(self, others: u64) -> String {
        let Some(name) = self.declared.or((others > 0).then_some(COUNTS[0])) else {
            return self.text;
        };
        match self.format {
            LogFormat::Text => format!("{} {name}={others}\n", self.text.trim_end()),
            LogFormat::Json => {
                let Ok(mut line) = serde_json::from_str::<Value>(&self.text) else {
                    return self.text;
                };
                line["fields"][name] = others.into();
                format!("{line}\n")
            }
        }
    }
}

fn kind_of(event: &Event<'_>, expects_repeats: bool) -> Kind {
    let mut site = DefaultHasher::new();
    event.metadata().callsite().hash(&mut site);
    let tells_files_apart = *event.metadata().level() <= Level::WARN && !expects_repeats;
    let mut subject = Subject { hasher: DefaultHasher::new(), tells_files_apart };
    let burst = if expects_repeats { 1 } else { BURST };
    event.record(&mut subject);
    Kind { site: site.finish(), subject: subject.hasher.finish(), burst }
}

/// Hashes the fields that tell lines of one site apart. Clients can choose none of them freely.
struct Subject {
    hasher: DefaultHasher,
    /// Not so for backups: each one that a client asks for has a new name.
    tells_files_apart: bool,
}

impl Visit for Subject {
    fn record_u64(&mut self, field: &Field, value: u64) {
        // As numbers, `from` and `to` are nodes.
        if matches!(field.name(), "engine" | "partition" | "keyspace" | "node" | "from" | "to") {
            (field.name(), value).hash(&mut self.hasher);
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let is_subject = match field.name() {
            "message" | "partitions" | "setting" | "host" => true,
            "file" => self.tells_files_apart,
            _ => false,
        };
        if is_subject {
            format!("{field}={value:?}").hash(&mut self.hasher);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};

    use super::*;

    struct Kinds(Arc<Mutex<BTreeSet<Kind>>>);

    impl<S: Subscriber> Layer<S> for Kinds {
        fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
            self.0.lock().unwrap().insert(kind_of(event, false));
        }
    }

    /// The number of kinds among the lines for the numbers 0 to 19.
    fn kinds(log: impl Fn(u32)) -> usize {
        let seen = Arc::<Mutex<BTreeSet<Kind>>>::default();
        let subscriber = tracing_subscriber::registry().with(Kinds(seen.clone()));
        tracing::subscriber::with_default(subscriber, || (0..20).for_each(log));
        seen.lock().unwrap().len()
    }

    #[test]
    fn parts_of_the_cluster_tell_lines_apart_but_clients_do_not() {
        assert_eq!(kinds(|partition| tracing::error!(partition, "lost")), 20);
        assert_eq!(kinds(|node| tracing::info!(node, "alive")), 20);
        assert_eq!(kinds(|it| tracing::warn!(file = %it, "damaged")), 20);
        assert_eq!(kinds(|it| tracing::info!("change {}", it % 2)), 2);
        assert_eq!(kinds(|it| tracing::warn!(peer = %it, from = %it, client = it, "failed")), 1);
        assert_eq!(kinds(|it| tracing::info!(file = %it, "written")), 1);
    }
}
