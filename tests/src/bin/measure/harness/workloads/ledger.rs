//! Records that several workloads keep, to show that a write took effect exactly once.

use std::collections::BTreeMap;
use std::sync::Mutex;

use crate::harness::client::{Client, Failed, Reply};
use crate::harness::lock;

/// By key: the least and the greatest value that a counter can have.
#[derive(Default)]
pub(super) struct Counts(Mutex<BTreeMap<String, (u64, u64)>>);

impl Counts {
    /// Records an attempt to add 1.
    pub(super) fn add<T>(&self, key: &str, reply: &Reply<T>) {
        let mut all = lock(&self.0);
        let (min, max) = all.entry(key.to_owned()).or_default();
        *min += u64::from(reply.is_ok());
        *max += u64::from(!matches!(reply, Err(Failed::Refused)));
    }

    /// Checks a value that the only writer of a consensus key has seen.
    pub(super) fn observe(&self, client: &Client<'_>, key: &str, value: u64) {
        let wrong = self.wrong(key, value).inspect(|wrong| client.harm(wrong));
        let mut all = lock(&self.0);
        let bounds = all.entry(key.to_owned()).or_default();
        // One fault is reported once.
        *bounds = (value, if wrong.is_some() { value } else { bounds.1 });
    }

    /// Reads all counters through each node.
    pub(super) fn verify(&self, judges: &mut [Client<'_>]) -> Reply {
        let keys: Vec<_> = lock(&self.0).keys().cloned().collect();
        for judge in judges.iter_mut().filter(|_| !keys.is_empty()) {
            judge.verify(|judge| {
                let values: Vec<Option<u64>> = judge.ask("MGET", &keys)?;
                Ok(keys.iter().zip(values).find_map(|(key, it)| self.wrong(key, it.unwrap_or(0))))
            })?;
        }
        Ok(())
    }

    fn wrong(&self, key: &str, value: u64) -> Option<String> {
        let (min, max) = lock(&self.0).get(key).copied().unwrap_or_default();
        (value < min || value > max).then(|| format!("{key} is {value}, not {min} to {max}"))
    }
}

/// By number of a job: the reply to its producer, and how often it was delivered.
#[derive(Default)]
pub(super) struct Jobs(Mutex<Vec<(Reply, u32)>>);

impl Jobs {
    /// Sends the next job.
    pub(super) fn produce(&self, send: impl FnOnce(usize) -> Reply) -> Reply {
        let mut all = lock(&self.0);
        let job = all.len();
        all.push((Err(Failed::Unknown), 0));
        drop(all);
        let reply = send(job);
        lock(&self.0)[job].0 = reply;
        reply
    }

    pub(super) fn deliver(&self, job: usize) {
        lock(&self.0)[job].1 += 1;
    }

    /// Says what is wrong once all queues are empty. Each fault is reported once.
    pub(super) fn settle(&self, may_be_lost: usize) -> Vec<String> {
        let mut wrong = Vec::new();
        let mut lost = 0;
        for (job, record) in lock(&self.0).iter_mut().enumerate() {
            match *record {
                (Ok(()), 0) => lost += 1,
                (Err(Failed::Refused), 1..) => wrong.push(format!("the refused job {job} came")),
                (_, times @ 2..) => wrong.push(format!("job {job} came {times} times")),
                _ => continue,
            }
            *record = (Ok(()), 1);
        }
        if lost > may_be_lost {
            wrong.push(format!("{lost} jobs are lost, and only {may_be_lost} replies"));
        }
        wrong
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unknown_outcome_leaves_a_count_open() {
        let counts = Counts::default();
        for reply in [Ok(()), Err(Failed::Refused), Err(Failed::Unknown)] {
            counts.add("n", &reply);
        }
        assert_eq!(
            [0, 1, 2, 3].map(|it| counts.wrong("n", it).is_none()),
            [false, true, true, false]
        );
    }

    #[test]
    fn a_job_comes_as_often_as_its_reply_says() {
        let cases = [
            (Ok(()), [1, 0, 1]),
            (Err(Failed::Refused), [0, 1, 1]),
            (Err(Failed::Unknown), [0, 0, 1]),
        ];
        for (reply, faults) in cases {
            for (times, faults) in faults.into_iter().enumerate() {
                let jobs = Jobs::default();
                assert_eq!(jobs.produce(|_| reply), reply);
                (0..times).for_each(|_| jobs.deliver(0));
                assert_eq!(jobs.settle(0).len(), faults, "{reply:?}, {times} times");
            }
        }
    }
}
