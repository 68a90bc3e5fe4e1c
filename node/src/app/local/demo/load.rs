//! Clients that write without pause, change the node after a failure, and remember the acknowledged
//! writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::app::connect::resp::{Connection, Reply};

/// Time limit for a write, before the client tries another node.
const TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(10);

/// Running writers.
pub(super) struct Load {
    control: Arc<Control>,
    writers: Vec<JoinHandle<Acknowledged>>,
}

/// State that all writers share.
struct Control {
    ports: Vec<u16>,
    /// The first writer stays in the partition of this key.
    near: String,
    stop: AtomicBool,
    count: AtomicU64,
}

/// Acknowledged writes of one writer, and their times.
#[derive(Default)]
struct Acknowledged {
    writes: Vec<(String, String)>,
    times: Vec<Instant>,
}

/// Acknowledged writes of all writers.
pub(super) struct Writes(Vec<Acknowledged>);

impl Load {
    /// Starts writers; each begins with one of `ports`. The first one writes into the partition of
    /// the key `near`, the others anywhere.
    pub(super) fn start(ports: &[u16], writers: usize, near: &str) -> Self {
        let control = Arc::new(Control {
            ports: ports.to_vec(),
            near: near.to_owned(),
            stop: AtomicBool::new(false),
            count: AtomicU64::new(0),
        });
        let start = |writer: usize| {
            let control = control.clone();
            std::thread::spawn(move || write(writer, &control))
        };
        Self { writers: (0..writers).map(start).collect(), control }
    }

    /// Number of acknowledged writes so far.
    pub(super) fn count(&self) -> u64 {
        self.control.count.load(Ordering::Relaxed)
    }

    /// Stops the writers and collects their acknowledged writes.
    pub(super) fn stop(self) -> Writes {
        self.control.stop.store(true, Ordering::Relaxed);
        let writers = self.writers.into_iter().map(JoinHandle::join);
        Writes(writers.map(|writes| writes.expect("a writer does not panic")).collect())
    }
}

impl Writes {
    /// Keys and values of the acknowledged writes.
    pub(super) fn acknowledged(&self) -> impl Iterator<Item = &(String, String)> {
        self.0.iter().flat_map(|writer| &writer.writes)
    }

    /// The longest time that one writer waited between two acknowledgements, the later after
    /// `from`.
    pub(super) fn longest_gap(&self, from: Instant) -> Duration {
        self.0.iter().map(|writer| writer.longest_gap(from)).max().unwrap_or_default()
    }

    /// The same for the writer that stayed in one partition.
    pub(super) fn gap_near(&self, from: Instant) -> Duration {
        self.0.first().map_or_default(|writer| writer.longest_gap(from))
    }
}

impl Acknowledged {
    fn longest_gap(&self, from: Instant) -> Duration {
        let pairs = self.times.windows(2).filter(|pair| pair[1] >= from);
        pairs.map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
    }
}

fn write(writer: usize, control: &Control) -> Acknowledged {
    let ports = &control.ports;
    let mut acknowledged = Acknowledged::default();
    let mut connection = None;
    let mut at = writer;
    let mut count = 0_u64;
    while !control.stop.load(Ordering::Relaxed) {
        let Some(open) = &mut connection else {
            connection = Connection::open("127.0.0.1", ports[at % ports.len()], TIMEOUT).ok();
            if connection.is_none() {
                at += 1;
                std::thread::sleep(PAUSE);
            }
            continue;
        };
        let tag = if writer == 0 { format!("{{{}}}", control.near) } else { control.near.clone() };
        let key = format!("{tag}:{writer}:{count}");
        let value = count.to_string();
        count += 1;
        match open.call(&["SET", &key, &value]) {
            Ok(Reply::Simple(_)) => {
                acknowledged.writes.push((key, value));
                acknowledged.times.push(Instant::now());
                control.count.fetch_add(1, Ordering::Relaxed);
            }
            Ok(_) => std::thread::sleep(PAUSE),
            Err(_) => {
                connection = None;
                at += 1;
            }
        }
    }
    acknowledged
}
