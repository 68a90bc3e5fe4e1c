//! Decides how much may be read from a client, so that all requests stay within their share.

use super::connection::{Connection, READ_BYTES};
use crate::memory::{Claim, MODEST_BYTES, Need, Owner};

/// While there is much room, a buffer of this size is counted only after it has grown.
const UNASKED_BYTES: usize = 64 << 10;
/// Room behind a large argument, for the options that may follow it.
const SLACK_BYTES: usize = 1 << 10;

/// The claim of a client on the memory for requests.
#[derive(Debug)]
pub(super) struct InputClaim {
    claim: Claim,
    /// The bytes that the client had ever sent and read at the last count.
    moved: u64,
}

impl InputClaim {
    pub(super) fn new(claim: Claim, connection: &Connection) -> Self {
        claim.owner().register(connection.waker());
        Self { claim, moved: 0 }
    }

    pub(super) fn owner(&self) -> &Owner {
        self.claim.owner()
    }

    /// See [`Owner::note_polled`].
    #[inline]
    pub(super) fn note_polled(&self) {
        if self.claim.is_open() {
            self.owner().note_polled();
        }
    }

    /// While commands of the client wait, this many bytes of them are read, to notice a disconnect.
    pub(super) fn halted_bytes(&self) -> usize {
        if self.claim.is_tight() { MODEST_BYTES } else { UNASKED_BYTES }
    }

    /// The most bytes of the next read, for a command of `needs` to `largest` bytes. `None`: the
    /// connection becomes ready once there is room.
    #[inline]
    pub(super) fn headroom(
        &mut self,
        connection: &mut Connection,
        needs: usize,
        largest: usize,
    ) -> Option<usize> {
        let needs = needs.max(connection.unused.len() + 1);
        if needs <= UNASKED_BYTES && !self.claim.is_tight() {
            return Some(usize::MAX);
        }
        self.reserve(connection, needs, largest)
    }

    #[cold]
    fn reserve(
        &mut self,
        connection: &mut Connection,
        needs: usize,
        largest: usize,
    ) -> Option<usize> {
        let kept = connection.unused.len();
        let ahead = connection.ahead_len();
        if needs <= MODEST_BYTES {
            return Some(MODEST_BYTES - kept);
        }
        if needs > connection.unused.capacity() {
            // A command with many arguments shows its length only bit by bit.
            let guess = largest.min(kept + kept / 2);
            let need = if needs >= guess { Need::Whole } else { Need::Part };
            let size = needs.max(guess) + SLACK_BYTES + ahead.min(READ_BYTES);
            self.grow(connection, size + ahead, need)?;
            connection.unused.reserve_exact(size - kept);
        }
        // Bytes behind the command would outlast its claim.
        let max = if self.claim.is_tight() { MODEST_BYTES.max(needs - kept) } else { usize::MAX };
        Some(max.min(connection.unused.capacity() - kept))
    }

    /// Claims the room for reading ahead once. `None`: as for [`Self::headroom`].
    pub(super) fn headroom_ahead(&mut self, connection: &Connection) -> Option<()> {
        self.grow(connection, connection.input_capacity() + READ_BYTES, Need::Ahead)
    }

    fn grow(&mut self, connection: &Connection, bytes: usize, need: Need) -> Option<()> {
        // A listener has claimed the bytes that come through its pipe.
        (connection.is_local() || self.claim.poll_grow(bytes, need, connection.waker()).is_ready())
            .then_some(())
    }

    /// Whether the buffers of the connection are more than modest, or have been.
    #[inline]
    pub(super) fn counts(&self, connection: &Connection) -> bool {
        connection.input_capacity() > MODEST_BYTES || self.claim.is_open()
    }

    /// Frees the headroom that the next command does not need, and counts the rest.
    pub(super) fn count(&mut self, connection: &mut Connection, needs: usize, is_excused: bool) {
        let needs = needs.max(connection.unused.len());
        if needs <= MODEST_BYTES || needs + UNASKED_BYTES < connection.unused.capacity() / 2 {
            // An allocator may keep the whole block of a buffer that shrinks in place.
            connection.unused = connection.unused.as_slice().to_vec();
        }
        if !connection.is_local() {
            let before = std::mem::replace(&mut self.moved, connection.moved());
            self.owner().note_progress((self.moved - before) as usize);
            self.claim.excuse(is_excused);
            self.claim.set(connection.input_capacity());
        }
    }
}
