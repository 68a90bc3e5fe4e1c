//! The event queue.

/// A moment of virtual time, in nanoseconds since the start of the run.
pub type Time = u64;

/// One millisecond of virtual time.
pub const MS: Time = 1_000_000;
/// One second of virtual time.
pub const SECOND: Time = 1_000 * MS;

/// Scheduled events. Those of the same moment keep the order in which they were scheduled.
#[derive(Debug)]
pub(crate) struct Queue<T> {
    /// Sorted, the next event last. Most new events are due soon, so few others have to move.
    events: Vec<(Time, T)>,
}

impl<T> Queue<T> {
    /// An empty queue.
    pub(crate) fn new() -> Self {
        Self { events: Vec::new() }
    }

    /// Schedules an event for the moment `at`.
    #[inline]
    pub(crate) fn push(&mut self, at: Time, event: T) {
        let place = self.events.partition_point(|(other, _)| *other > at);
        self.events.insert(place, (at, event));
    }

    /// The moment of the next event.
    #[inline]
    pub(crate) fn next_at(&self) -> Option<Time> {
        self.events.last().map(|(at, _)| *at)
    }

    /// Takes the next event.
    #[inline]
    pub(crate) fn pop(&mut self) -> Option<(Time, T)> {
        self.events.pop()
    }

    /// Lets the next wanted event happen at `at`, or sooner. Returns the time that it has gained.
    pub(crate) fn hasten(&mut self, at: Time, is_wanted: impl Fn(&T) -> bool) -> Option<Time> {
        let place = self.events.iter().rposition(|(_, event)| is_wanted(event))?;
        let (due, event) = self.events.remove(place);
        self.push(at.min(due), event);
        Some(due.saturating_sub(at))
    }

    /// Drops the events that are not wanted.
    pub(crate) fn retain(&mut self, is_wanted: impl Fn(&T) -> bool) {
        self.events.retain(|(_, event)| is_wanted(event));
    }

    /// Takes the first event that is wanted, among those of the next moment, `at`.
    #[inline]
    pub(crate) fn pop_wanted(&mut self, at: Time, is_wanted: impl Fn(&T) -> bool) -> Option<T> {
        let mut due = self.events.iter().rev().take_while(|(other, _)| *other == at);
        let behind = due.position(|(_, event)| is_wanted(event))?;
        Some(self.events.remove(self.events.len() - 1 - behind).1)
    }
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_moments_keep_their_order() {
        let mut queue = Queue::new();
        for (at, event) in [(5, 'a'), (3, 'b'), (5, 'c'), (3, 'd')] {
            queue.push(at, event);
        }
        let order: Vec<_> = std::iter::from_fn(|| queue.pop()).collect();
        assert_eq!(order, [(3, 'b'), (3, 'd'), (5, 'a'), (5, 'c')]);
    }
}
