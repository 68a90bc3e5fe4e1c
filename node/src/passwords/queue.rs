//! The checks of passwords that wait. Addresses take turns, and so do the passwords of one address.
//! So one that guesses passwords, or a pool that repeats a wrong one, delays others by a single
//! check. Checks of one password share a place, so a pool of any size can log in.
//!
//! **Invariant: the order of checks does not depend on the users.** It would tell which exist.

use std::collections::VecDeque;

/// Places in all: about half a minute of work. As many checks may wait behind failed ones.
const MAX: usize = 1_024;
/// Places of clients at one address, and checks that may wait behind one that has failed.
pub(super) const MAX_OF_ONE_HOST: usize = 256;

/// Jobs of hosts.
pub(super) struct Queue<J> {
    /// The hosts with jobs. The first one has the next turn.
    hosts: VecDeque<VecDeque<Place<J>>>,
    /// The place that was put back. It lines up behind the jobs that have come during its check.
    checked: Option<Place<J>>,
    places: usize,
    /// The jobs that were put back.
    repeats: usize,
}

/// The jobs of one host with one password.
pub(super) struct Place<J> {
    host: String,
    /// `None` for a job that shares its place with no other.
    identity: Option<Vec<u8>>,
    pub(super) jobs: VecDeque<J>,
    /// How many of them were put back.
    repeats: usize,
}

impl<J> Default for Queue<J> {
    fn default() -> Self {
        Self { hosts: VecDeque::new(), checked: None, places: 0, repeats: 0 }
    }
}

impl<J> Queue<J> {
    pub(super) fn is_empty(&self) -> bool {
        self.places == 0
    }

    /// Adds a job, behind those of its host with the same identity. Returns the job if there is no
    /// place for it.
    pub(super) fn push(
        &mut self,
        host: String,
        identity: Option<Vec<u8>>,
        job: J,
    ) -> Result<(), J> {
        let lined_up = self.hosts.iter_mut().find(|places| places[0].host == host);
        let checked = self.checked.as_mut().filter(|place| place.host == host);
        let mut of_host = 0;
        for place in lined_up.into_iter().flatten().chain(checked) {
            if identity.is_some() && place.identity == identity {
                place.jobs.push_back(job);
                return Ok(());
            }
            of_host += 1;
        }
        if self.places == MAX || of_host == MAX_OF_ONE_HOST {
            return Err(job);
        }
        self.places += 1;
        self.line_up(Place { host, identity, jobs: [job].into(), repeats: 0 });
        Ok(())
    }

    /// Takes out the place whose turn it is.
    pub(super) fn pop(&mut self) -> Option<Place<J>> {
        if let Some(place) = self.checked.take() {
            self.line_up(place);
        }
        let mut places = self.hosts.pop_front()?;
        let place = places.pop_front().expect("a host without jobs is removed");
        self.places -= 1;
        self.repeats -= place.repeats;
        if !places.is_empty() {
            self.hosts.push_back(places);
        }
        Some(place)
    }

    /// Lets the rest of the place that was just taken out wait again. Returns the surplus jobs.
    pub(super) fn put_back(&mut self, mut place: Place<J>) -> VecDeque<J> {
        place.repeats = place.jobs.len().min(MAX_OF_ONE_HOST).min(MAX - self.repeats);
        let surplus = place.jobs.split_off(place.repeats);
        if !place.jobs.is_empty() {
            self.places += 1;
            self.repeats += place.repeats;
            assert!(self.places <= MAX, "a place is put back before any other is added");
            self.checked = Some(place);
        }
        surplus
    }

    fn line_up(&mut self, place: Place<J>) {
        match self.hosts.iter_mut().find(|places| places[0].host == place.host) {
            Some(places) => places.push_back(place),
            None => self.hosts.push_back([place].into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes a turn in which the password is wrong. Returns its job.
    fn fail(queue: &mut Queue<usize>) -> Option<usize> {
        let mut place = queue.pop()?;
        let job = place.jobs.pop_front();
        queue.put_back(place);
        job
    }

    #[test]
    fn hosts_take_turns_and_so_do_their_passwords() {
        let mut queue = Queue::default();
        let jobs = [("a", 1), ("a", 1), ("a", 1), ("a", 2), ("b", 1), ("b", 3)];
        for (job, (host, identity)) in jobs.into_iter().enumerate() {
            assert_eq!(queue.push(host.into(), Some(vec![identity]), job), Ok(()));
        }
        let order: Vec<_> = std::iter::from_fn(|| fail(&mut queue)).collect();
        assert_eq!(order, [0, 4, 3, 5, 1, 2]);
    }

    #[test]
    fn a_pool_with_a_wrong_password_neither_delays_nor_crowds_out_another_login() {
        let mut queue = Queue::default();
        for job in 0..5_000 {
            assert_eq!(queue.push("a".into(), Some(vec![1]), job), Ok(()));
        }
        assert_eq!(fail(&mut queue), Some(0));
        assert_eq!(queue.push("a".into(), Some(vec![2]), 9_999), Ok(()));
        let order: Vec<_> = std::iter::from_fn(|| fail(&mut queue)).collect();
        assert_eq!(order[..3], [9_999, 1, 2]);
        assert_eq!(order.len(), MAX_OF_ONE_HOST + 1, "the rest of the pool is refused");
    }

    #[test]
    fn places_are_limited_for_each_host_and_in_all() {
        let mut queue = Queue::default();
        let mut taken = |host: usize| {
            (0..MAX).filter(|_| queue.push(host.to_string(), None, ()).is_ok()).count()
        };
        assert_eq!([0, 1, 2, 3, 4].map(&mut taken), [256, 256, 256, 256, 0]);
    }
}
