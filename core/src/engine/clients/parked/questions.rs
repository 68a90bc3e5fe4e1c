//! The questions of this engine to leaders: which of its clients wait for an element.
//!
//! **Invariant: a second after a question or a reply is lost, the leader knows all questions
//! again.** The engine counts the questions that it sends to a leader, and the leader counts those
//! that arrive. Both also count the replies. Each message has its place in the series, so one that
//! comes twice counts once. Once a second, the engine compares the numbers. If they differ, it
//! begins a new series and asks all its questions again.
//!
//! So a client that waits costs nothing. Each partition with such clients costs one short question
//! and its reply a second.

use alloc::collections::{BTreeMap, BTreeSet};
use core::hint::cold_path;

use crate::context::Context;
use crate::engine::partitions::Partitions;
use crate::ids::{NodeId, PartitionId};
use crate::message::{Query, Question};
use crate::time::{Instant, Span};

/// Time between two comparisons.
const COMPARE_EVERY: Span = Span::millis(1_000);

/// The place of a question or a reply: the number of the series, and the place in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine::clients) struct Place {
    pub(in crate::engine::clients) series: u64,
    pub(in crate::engine::clients) place: u64,
}

/// The questions to all leaders.
#[derive(Debug, Default)]
pub(in crate::engine) struct Questions {
    series: BTreeMap<PartitionId, Series>,
    /// The number of the latest series.
    last: u64,
    /// When the numbers are compared next.
    compare_at: Instant,
    /// The partitions whose questions have to be asked again.
    lost: BTreeSet<PartitionId>,
}

/// The questions to one leader since the last loss.
#[derive(Debug)]
struct Series {
    number: u64,
    leader: Option<NodeId>,
    /// The commands that wait for a reply, by number.
    open: BTreeSet<u64>,
    sent: u64,
    replied: u64,
    /// The place of the last reply.
    last_reply: u64,
}

impl Questions {
    /// When a turn is needed even if nothing arrives.
    pub(super) fn wake(&self) -> Option<Instant> {
        let at = if self.lost.is_empty() { self.compare_at } else { Instant(0) };
        (!self.series.is_empty()).then_some(at)
    }

    /// Counts a question that is sent now. Returns its place.
    pub(super) fn open(
        &mut self,
        partition: PartitionId,
        leader: Option<NodeId>,
        command: u64,
        now: Instant,
    ) -> Place {
        if self.series.is_empty() {
            self.compare_at = now.plus(COMPARE_EVERY);
        }
        let last = &mut self.last;
        let series = self.series.entry(partition).or_insert_with(|| Series::next(last, leader));
        series.open.insert(command);
        series.next_place()
    }

    /// A command waits no longer. Returns the place of this message if the leader must be told.
    pub(super) fn withdraw(&mut self, partition: PartitionId, command: u64) -> Option<Place> {
        let series = self.series.get_mut(&partition)?;
        series.open.remove(&command).then(|| series.next_place())
    }

    /// The leader has seen an element for a command. Returns whether the reply counts. One of an
    /// earlier series does not, since the question was asked again. Nor does one that comes twice.
    pub(super) fn reply(&mut self, partition: PartitionId, reply: Place, command: u64) -> bool {
        let series = self
            .series
            .get_mut(&partition)
            .filter(|series| series.number == reply.series && series.last_reply < reply.place);
        series.is_some_and(|series| {
            series.last_reply = reply.place;
            series.replied += 1;
            series.open.remove(&command)
        })
    }

    /// Leaders have changed: the new ones know no questions.
    pub(super) fn leaders_changed(&mut self, leader: impl Fn(PartitionId) -> Option<NodeId>) {
        let others = self.series.iter().filter(|(id, series)| series.leader != leader(**id));
        self.lost.extend(others.map(|(id, _)| *id));
    }

    /// Whether questions or answers were lost since the last [`Questions::begin_again`].
    pub(super) fn has_losses(&self) -> bool {
        !self.lost.is_empty()
    }

    /// Begins a new series after a loss. Returns the commands whose questions have to be asked
    /// again.
    pub(super) fn begin_again(
        &mut self,
        leader: impl Fn(PartitionId) -> Option<NodeId>,
    ) -> BTreeSet<u64> {
        let mut open = BTreeSet::new();
        while let Some(partition) = self.lost.pop_first() {
            if let Some(series) = self.series.get_mut(&partition) {
                open.append(&mut series.open);
                *series = Series::next(&mut self.last, leader(partition));
            }
        }
        open
    }

    /// Forgets all questions, because their partitions are gone.
    pub(super) fn clear(&mut self) {
        *self = Self { last: self.last, ..Self::default() };
    }

    /// Makes a comparison due, because questions may be lost.
    pub(in crate::engine) fn compare_now(&mut self) {
        self.compare_at = Instant(0);
    }

    /// Asks the leaders for their numbers, if a comparison is due.
    pub(super) fn compare(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let now = context.now.mono;
        if self.series.is_empty() || now < self.compare_at {
            return;
        }
        cold_path();
        self.compare_at = now.plus(COMPARE_EVERY);
        for (&partition, &Series { number: series, sent, .. }) in &self.series {
            let question = Question::Received { series, sent };
            let engine = context.config.engine;
            let boot = context.boot;
            partitions.ask(&Query { partition, engine, boot, question }, context);
        }
    }

    /// Takes the numbers of a leader: of the first `sent` questions, it has received `received`.
    pub(in crate::engine::clients) fn compared(
        &mut self,
        partition: PartitionId,
        number: u64,
        [sent, received, replied]: [u64; 3],
    ) {
        let series = self.series.get(&partition).filter(|series| series.number == number);
        let Some(series) = series else { return };
        // The replies that the leader has sent before are here.
        if sent != received || replied != series.replied {
            self.lost.insert(partition);
        } else if series.open.is_empty() && series.sent == sent {
            self.series.remove(&partition);
        }
    }
}

impl Series {
    fn next(last: &mut u64, leader: Option<NodeId>) -> Self {
        *last += 1;
        let open = BTreeSet::new();
        Self { number: *last, leader, open, sent: 0, replied: 0, last_reply: 0 }
    }

    fn next_place(&mut self) -> Place {
        self.sent += 1;
        Place { series: self.number, place: self.sent }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTITION: PartitionId = PartitionId(1);
    const LEADER: Option<NodeId> = Some(NodeId(2));

    /// Takes the numbers of the leader. Returns the commands whose questions are asked again.
    fn compare(questions: &mut Questions, series: u64, numbers: [u64; 3]) -> BTreeSet<u64> {
        questions.compared(PARTITION, series, numbers);
        questions.begin_again(|_| LEADER)
    }

    #[test]
    fn lost_messages_are_noticed_once() {
        let mut questions = Questions::default();
        let now = Instant(5);
        for command in 1..=3 {
            let place = questions.open(PARTITION, LEADER, command, now);
            assert_eq!(place, Place { series: 1, place: command });
        }
        assert_eq!(compare(&mut questions, 1, [3, 3, 0]), [].into());
        let first = Place { series: 1, place: 1 };
        assert!(questions.reply(PARTITION, first, 2));
        assert!(!questions.reply(PARTITION, first, 1), "the answer comes twice");
        assert_eq!(compare(&mut questions, 1, [3, 2, 0]), [1, 3].into(), "a question was lost");
        assert_eq!(compare(&mut questions, 1, [3, 2, 0]), [].into(), "they were asked again");
        for command in [1, 3] {
            assert_eq!(questions.open(PARTITION, LEADER, command, now).series, 2);
        }
        assert!(!questions.reply(PARTITION, first, 1), "the answer is late");
        assert_eq!(compare(&mut questions, 2, [2, 2, 1]), [1, 3].into(), "an answer was lost");
    }

    #[test]
    fn a_leader_without_questions_is_not_asked_for_ever() {
        let mut questions = Questions::default();
        questions.open(PARTITION, LEADER, 1, Instant(5));
        assert_eq!(questions.withdraw(PARTITION, 1), Some(Place { series: 1, place: 2 }));
        assert_eq!(questions.withdraw(PARTITION, 1), None);
        assert_eq!(compare(&mut questions, 1, [1, 1, 0]), [].into());
        assert!(questions.wake().is_some(), "the leader may still lack the last question");
        assert_eq!(compare(&mut questions, 1, [2, 2, 0]), [].into());
        assert_eq!(questions.wake(), None);
    }

    #[test]
    fn a_new_leader_gets_all_questions() {
        let mut questions = Questions::default();
        questions.open(PARTITION, LEADER, 1, Instant(5));
        questions.leaders_changed(|_| LEADER);
        assert_eq!(questions.begin_again(|_| LEADER), [].into());
        questions.leaders_changed(|_| Some(NodeId(3)));
        assert_eq!(questions.begin_again(|_| Some(NodeId(3))), [1].into());
    }
}
