//! The pages of a shadow on their way to its backup.
//!
//! **Invariant: a page is kept until the backup has said that it has it.** A shadow makes each page
//! only once, and any message may be lost.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::message::{PageHead, PageRange};

/// The pages that a backup may still ask for.
#[derive(Debug, Default)]
pub(super) struct Outgoing {
    /// They follow each other. Pages count from 1.
    kept: VecDeque<(PageHead, Vec<u8>)>,
    /// The bytes of their chunks.
    bytes: usize,
    /// The last page that was made.
    newest: PageHead,
    /// The first and the last page that are asked for and not sent.
    wanted: Option<(u64, u64)>,
}

impl Outgoing {
    /// The backup has all pages up to this one.
    pub(super) fn forget(&mut self, received: u64) {
        while let Some((_, chunk)) = self.kept.pop_front_if(|(head, _)| head.number <= received) {
            self.bytes -= chunk.len();
        }
    }

    /// The backup asks for some pages. If an earlier question was lost, it gets those pages too.
    pub(super) fn want(&mut self, PageRange { received, first, last }: PageRange) {
        self.forget(received);
        let unsent = self.wanted.map_or(self.next_number(), |(next, _)| next);
        let oldest = self.kept.front().map_or(self.next_number(), |(head, _)| head.number);
        let first = first.min(unsent).max(oldest);
        self.wanted = (first <= last).then_some((first, last));
    }

    /// The next page to send. A new one waits while `max` bytes are kept.
    pub(super) fn due(&self, max: usize) -> Option<u64> {
        let may_send =
            |&next: &u64| next < self.next_number() || self.lacks(next) && self.bytes < max.max(1);
        self.wanted.map(|(next, _)| next).filter(may_send)
    }

    /// The page of [`Outgoing::due`] is sent now.
    pub(super) fn advance(&mut self) {
        let (sent, last) = self.wanted.expect("a page was due");
        self.wanted = (sent < last).then_some((sent + 1, last));
    }

    /// Sends no page before the next question.
    pub(super) fn cancel(&mut self) {
        self.wanted = None;
    }

    /// Whether a page is the next one to be made.
    pub(super) fn lacks(&self, number: u64) -> bool {
        number == self.next_number() && !self.newest.is_last
    }

    pub(super) fn push(&mut self, head: PageHead, chunk: Vec<u8>) {
        assert!(self.lacks(head.number), "pages are made in their order");
        self.newest = head;
        self.bytes += chunk.len();
        self.kept.push_back((head, chunk));
    }

    pub(super) fn get(&self, number: u64) -> Option<(PageHead, &[u8])> {
        let place = number.checked_sub(self.kept.front()?.0.number)?;
        self.kept.get(usize::try_from(place).ok()?).map(|(head, chunk)| (*head, &chunk[..]))
    }

    fn next_number(&self) -> u64 {
        self.newest.number + 1
    }
}
