//! `measure channels`: messages to many subscribers, also while a leader dies, and the processor
//! time of PUBLISH, compared with redis-server.

mod cost;
mod publisher;
mod subscriber;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Instant;

use driftless_tests::cluster::{Cluster, SEVERAL, until};
use driftless_tests::info::leader;

use crate::Failure;
use crate::channels::publisher::{Publishers, Task, end};
use crate::channels::subscriber::{Received, Topic, compare};
use crate::table::Table;

const NODES: usize = 3;
/// Number of channels. Message `n` goes to channel `n % CHANNELS`.
const CHANNELS: u32 = 100;
/// Number of patterns, each for a tenth of the channels.
const PATTERNS: u32 = 10;
/// Messages that are sent before their answers are read, while all nodes run.
const BATCH: u32 = 10;
/// Messages right before the death of a leader.
const BEFORE_DEATH: u32 = 1_000;
/// Messages after it.
const AFTER_DEATH: u32 = 10_000;

#[derive(clap::Args, Debug)]
pub(crate) struct Channels {
    /// Number of messages before a leader is killed
    #[arg(long, default_value_t = 100_000)]
    messages: u32,
    /// Number of subscribers: one in ten has a pattern, the others have a channel
    #[arg(long, default_value_t = 1_000)]
    subscribers: u32,
    /// Number of measurements of the processor time; the median counts
    #[arg(long, default_value_t = 5)]
    rounds: u32,
}

/// The shared state of all clients.
#[derive(Debug, Default)]
struct Shared {
    /// Number of answered subscriptions.
    subscribed: AtomicU32,
    /// Number of received messages, at all subscribers.
    received: AtomicU64,
    /// The number of the next message.
    next: AtomicU32,
    /// Whether a leader may die at any moment. Messages may be lost then.
    leader_may_die: AtomicBool,
}

pub(crate) fn run(arguments: &Channels) -> Result<(), Failure> {
    deliver(arguments)?;
    cost::run(arguments.rounds)
}

/// Publishes messages, and checks which of them arrive.
fn deliver(arguments: &Channels) -> Result<(), Failure> {
    let Channels { messages, subscribers, .. } = *arguments;
    println!(
        "{subscribers} subscribers at {NODES} nodes, {CHANNELS} channels, {PATTERNS} patterns"
    );
    let mut cluster = Cluster::start(NODES, SEVERAL);
    let urls: Vec<String> = (0..NODES).map(|at| cluster.url(at)).collect();
    let shared = Arc::new(Shared::default());
    let topics: Vec<Topic> = (0..subscribers).map(Topic::new).collect();
    let threads: Vec<_> = topics.iter().map(|topic| topic.subscribe(&urls, &shared)).collect();
    until("all subscriptions are answered", || {
        (shared.subscribed.load(Ordering::Acquire) == subscribers).then_some(())
    });

    let table = Table::new(&["messages           ", "published", "received", "seconds"], 2);
    let row = |what: &str, published: usize, begun: Instant| {
        let received = shared.received.load(Ordering::Acquire).to_string();
        let seconds = format!("{:.1}", begun.elapsed().as_secs_f64());
        table.row(&[format!("{what:<19}"), published.to_string(), received, seconds]);
        table.step();
    };
    let begun = Instant::now();
    let reached = reached(&topics, None);
    let task = Task { end: messages, batch: BATCH, may_fail: false, reached: reached.clone() };
    let publishers = Publishers::start(&urls.iter().collect::<Vec<_>>(), &task, &shared);
    let mut sure: BTreeSet<u32> = publishers.finish()?.into_iter().collect();
    let counts = (0..messages).map(|number| reached[(number % CHANNELS) as usize][1] as u64);
    await_count(&shared.received, counts.sum());
    row("all nodes run", sure.len(), begun);

    let begun = Instant::now();
    let victim = leader(&cluster);
    shared.leader_may_die.store(true, Ordering::Release);
    let alive: Vec<&String> = urls.iter().filter(|url| **url != urls[victim]).collect();
    let reached = self::reached(&topics, Some(victim));
    let death = messages + BEFORE_DEATH;
    let task =
        Task { end: death + AFTER_DEATH, batch: 1, may_fail: true, reached: reached.clone() };
    let publishers = Publishers::start(&alive, &task, &shared);
    until("some messages are sent", || {
        (shared.next.load(Ordering::Acquire) >= death).then_some(())
    });
    cluster.kill(victim);
    shared.leader_may_die.store(false, Ordering::Release);
    let later = publishers.finish()?;
    let count = later.len();
    sure.extend(later);
    end(alive[0], &reached);
    let received: Vec<Received> =
        threads.into_iter().map(|thread| thread.join().expect("no subscriber panics")).collect();
    row("after a leader died", count, begun);
    drop(table);
    compare(&topics, &received, &sure, victim, messages)?;
    println!("every subscriber got each message once, and those of a channel in one order");
    Ok(())
}

/// The number of subscribers that a message reaches, for each channel: without those of the dead
/// node, and with them.
fn reached(topics: &[Topic], dead: Option<usize>) -> Vec<[usize; 2]> {
    let count = |channel: u32| {
        let (lost, alive): (Vec<&Topic>, Vec<&Topic>) =
            topics.iter().filter(|it| it.has(channel)).partition(|it| Some(it.node) == dead);
        [alive.len(), alive.len() + lost.len()]
    };
    (0..CHANNELS).map(count).collect()
}

/// Waits until a count is reached, as long as it grows.
fn await_count(count: &AtomicU64, goal: u64) {
    let mut before = count.load(Ordering::Acquire);
    while before < goal {
        before = until("more messages arrive", || {
            let now = count.load(Ordering::Acquire);
            (now > before).then_some(now)
        });
    }
}

/// The name of a channel. Its first part is common to the channels of a pattern.
fn name(channel: u32) -> String {
    format!("news:{}:{channel}", channel % PATTERNS)
}
