//! The checks of passwords that wait. Addresses take turns, so one that guesses passwords delays
//! another one by a single check. Equal checks share a place, so a pool of any size can log in.

use std::collections::{HashMap, VecDeque};

/// Waiting checks in all: about half a minute of work.
const MOST: usize = 1_024;
/// Waiting checks of clients at one address.
pub(super) const MOST_OF_ONE_HOST: usize = 256;

/// Jobs of hosts.
pub(super) struct Queue<J> {
    /// The hosts with jobs. The first one has the next turn.
    hosts: VecDeque<Host<J>>,
    /// The jobs without a place, each with its host, by the identity of the job that they wait for.
    twins: HashMap<Vec<u8>, Vec<(String, J)>>,
    places: usize,
}

struct Host<J> {
    address: String,
    /// Each with its identity, if it may have twins.
    jobs: VecDeque<(J, Option<Vec<u8>>)>,
}

impl<J> Default for Queue<J> {
    fn default() -> Self {
        Self { hosts: VecDeque::new(), twins: HashMap::new(), places: 0 }
    }
}

impl<J> Queue<J> {
    pub(super) fn is_empty(&self) -> bool {
        self.hosts.is_empty()
    }

    /// Adds a job. It becomes the twin of a waiting one with the same identity. Returns the job if
    /// there is no place for it.
    pub(super) fn push(
        &mut self,
        host: String,
        identity: Option<Vec<u8>>,
        job: J,
    ) -> Result<(), J> {
        if let Some(twins) = identity.as_ref().and_then(|identity| self.twins.get_mut(identity)) {
            twins.push((host, job));
            return Ok(());
        }
        let known = self.hosts.iter().position(|known| known.address == host);
        let of_host = known.map_or(0, |at| self.hosts[at].jobs.len());
        if self.places == MOST || of_host == MOST_OF_ONE_HOST {
            return Err(job);
        }
        self.places += 1;
        self.twins.extend(identity.clone().map(|identity| (identity, Vec::new())));
        match known {
            Some(at) => self.hosts[at].jobs.push_back((job, identity)),
            None => self.hosts.push_back(Host { address: host, jobs: [(job, identity)].into() }),
        }
        Ok(())
    }

    /// Takes out the next job and its twins.
    pub(super) fn pop(&mut self) -> Option<(J, Vec<(String, J)>)> {
        let mut host = self.hosts.pop_front()?;
        let (job, identity) = host.jobs.pop_front().expect("a host without jobs is removed");
        self.places -= 1;
        if !host.jobs.is_empty() {
            self.hosts.push_back(host);
        }
        Some((job, identity.and_then(|identity| self.twins.remove(&identity)).unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_take_turns_and_twins_leave_together() {
        let mut queue = Queue::default();
        for (host, identity, job) in [("a", 1, 1), ("a", 2, 2), ("b", 3, 3), ("c", 1, 4)] {
            assert_eq!(queue.push(host.into(), Some(vec![identity]), job), Ok(()));
        }
        let order: Vec<_> = std::iter::from_fn(|| queue.pop()).collect();
        assert_eq!(order, [(1, vec![("c".into(), 4)]), (3, vec![]), (2, vec![])]);
    }

    #[test]
    fn places_are_limited_for_each_host_and_in_all() {
        let mut queue = Queue::default();
        let mut taken = |host: usize| {
            (0..MOST).filter(|_| queue.push(host.to_string(), None, ()).is_ok()).count()
        };
        assert_eq!([0, 1, 2, 3, 4].map(&mut taken), [256, 256, 256, 256, 0]);
    }
}
