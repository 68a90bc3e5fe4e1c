//! Clients that publish messages.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{JoinHandle, spawn};

use driftless_tests::cluster::until;
use driftless_tests::info::connect;
use redis::{Commands as _, RedisResult, pipe};

use super::subscriber::{END, PROBE};
use super::{CHANNELS, Shared, name};
use crate::Failure;

/// Publishers at each node.
const PUBLISHERS: usize = 2;

/// Running publishers. Each returns the messages that must arrive.
pub(super) struct Publishers(Vec<JoinHandle<Result<Vec<u32>, String>>>);

/// What a publisher does.
#[derive(Clone, Debug)]
pub(super) struct Task {
    /// The number of the first message that is not sent.
    pub(super) end: u32,
    /// Messages that are sent before their answers are read.
    pub(super) batch: u32,
    /// Whether errors are expected, because a leader is killed.
    pub(super) may_fail: bool,
    /// The least and the greatest right answer, for each channel. They differ while the leaders do
    /// not know yet that a node is dead.
    pub(super) reached: Vec<[usize; 2]>,
}

impl Publishers {
    /// Starts publishers at these nodes.
    pub(super) fn start(urls: &[&String], task: &Task, shared: &Arc<Shared>) -> Self {
        let start = |url: &String| {
            let (url, task, shared) = (url.clone(), task.clone(), Arc::clone(shared));
            spawn(move || publish(&url, &task, &shared))
        };
        Self(urls.iter().flat_map(|&url| [url; PUBLISHERS]).map(start).collect())
    }

    /// Waits until all messages are sent. Returns those that must arrive.
    pub(super) fn finish(self) -> Result<Vec<u32>, Failure> {
        let mut sure = Vec::new();
        for publisher in self.0 {
            sure.extend(publisher.join().expect("no publisher panics")?);
        }
        Ok(sure)
    }
}

/// Publishes message after message.
fn publish(url: &str, task: &Task, shared: &Shared) -> Result<Vec<u32>, String> {
    let connect = || until("the node takes connections", || connect(url).ok());
    let (mut connection, mut sure) = (connect(), Vec::new());
    let after = |first: u32| task.end.min(first + task.batch);
    let next = |first: u32| (first < task.end).then(|| after(first));
    while let Ok(first) = shared.next.fetch_update(Ordering::AcqRel, Ordering::Acquire, next) {
        let leader_may_die = shared.leader_may_die.load(Ordering::Acquire);
        let mut messages = pipe();
        for number in first..after(first) {
            messages.publish(name(number % CHANNELS), number);
        }
        let answers: RedisResult<Vec<usize>> = messages.query(&mut connection);
        let answers = match answers {
            Ok(answers) => answers,
            Err(error) if !task.may_fail => return Err(format!("a PUBLISH failed: {error}")),
            Err(_) => {
                connection = connect();
                continue;
            }
        };
        if leader_may_die {
            continue;
        }
        for (number, count) in (first..).zip(answers) {
            let [least, most] = task.reached[(number % CHANNELS) as usize];
            if count < least || count > most {
                return Err(format!("PUBLISH {number} answered {count}, not {least} to {most}"));
            }
            sure.push(number);
        }
    }
    Ok(sure)
}

/// Waits until PUBLISH answers with the least right number, then ends all channels.
pub(super) fn end(url: &str, reached: &[[usize; 2]]) {
    let mut connection = until("the node takes connections", || connect(url).ok());
    for (channel, [least, _]) in (0..CHANNELS).zip(reached) {
        let mut publish = |number: u32| connection.publish::<_, _, usize>(name(channel), number);
        let is_right = |answer: RedisResult<usize>| (answer.ok()? == *least).then_some(());
        until("PUBLISH answers with the right number", || is_right(publish(PROBE)));
        until("the last message is sent", || publish(END).ok());
    }
}
