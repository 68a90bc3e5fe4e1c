//! Compression of one direction of a connection between nodes.
//!
//! The sender decides alone, at any time: it writes [`END_OF_FRAMES`], and then all further frames
//! as one raw DEFLATE stream, which it flushes after each turn. So short messages also profit from
//! the ones before them.

use driftless_core::bytes::Malformed;
use driftless_core::engine::END_OF_FRAMES;
use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress, Status};

/// The most bytes that are inflated before the engine takes them.
const STEP_BYTES: usize = 64 << 10;
/// The memory of the library's tables and windows, roughly.
const DEFLATER_BYTES: usize = 320 << 10;
const INFLATER_BYTES: usize = 48 << 10;

/// The sending end.
#[derive(Debug)]
pub(super) struct Deflater(Compress);

impl Deflater {
    pub(super) const BYTES: usize = DEFLATER_BYTES;

    pub(super) fn new() -> Self {
        Self(Compress::new(Compression::fast(), false))
    }

    /// The bytes to send for whole frames.
    pub(super) fn pack(&mut self, frames: &[u8]) -> Vec<u8> {
        let start = self.0.total_in();
        let mut packed = Vec::new();
        if self.0.total_out() == 0 {
            packed.extend_from_slice(&END_OF_FRAMES);
        }
        // With room for the worst case, one call takes and flushes everything.
        packed.reserve(frames.len() + frames.len() / 4 + 1_024);
        let mut rest = frames;
        while !rest.is_empty() {
            self.0.compress_vec(rest, &mut packed, FlushCompress::Sync).expect("any bytes will do");
            assert!(packed.len() < packed.capacity(), "nothing may stay in the compressor");
            rest = &frames[(self.0.total_in() - start) as usize..];
        }
        packed
    }
}

/// The receiving end.
#[derive(Debug)]
pub(super) struct Inflater {
    stream: Decompress,
    step: Vec<u8>,
    /// The start of an incomplete frame.
    frames: Vec<u8>,
}

impl Inflater {
    pub(super) fn new() -> Self {
        Self { stream: Decompress::new(false), step: vec![0; STEP_BYTES], frames: Vec::new() }
    }

    pub(super) fn bytes(&self) -> usize {
        INFLATER_BYTES + STEP_BYTES + self.frames.capacity()
    }

    /// Takes all of `packed`. `receive` gets the frames, and returns the bytes that it has used.
    pub(super) fn unpack(
        &mut self,
        mut packed: &[u8],
        mut receive: impl FnMut(&[u8]) -> usize,
    ) -> Result<(), Malformed> {
        let Self { stream, step, frames } = self;
        loop {
            let before = (stream.total_in(), stream.total_out());
            let status = stream.decompress(packed, step, FlushDecompress::None);
            if matches!(status, Err(_) | Ok(Status::StreamEnd))
                || frames.starts_with(&END_OF_FRAMES)
            {
                return Err(Malformed);
            }
            let taken = stream.total_in() - before.0;
            let made = stream.total_out() - before.1;
            if (taken, made) == (0, 0) {
                frames.shrink_to(2 * frames.len().max(STEP_BYTES));
                return if packed.is_empty() { Ok(()) } else { Err(Malformed) };
            }
            packed = &packed[taken as usize..];
            frames.extend_from_slice(&step[..made as usize]);
            let used = receive(frames);
            frames.drain(..used);
        }
    }
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    #[test]
    fn each_turn_arrives_whole_however_the_network_cuts_it() {
        let noise = (0..50_000_u32).flat_map(|it| xxh3_64(&it.to_le_bytes()).to_le_bytes());
        let noise: Vec<u8> = noise.collect();
        let mut deflater = Deflater::new();
        let mut inflater = Inflater::new();
        let same = vec![7; 1 << 20];
        let lengths = [1, 47, 4_096, 31_745, 32_768, 65_536, 400_000].into_iter();
        for (turn, frames) in lengths.flat_map(|it| [&noise[..it], &same[..it]]).enumerate() {
            let packed = deflater.pack(frames);
            let mut arrived = Vec::new();
            let packed = &packed[if turn == 0 { END_OF_FRAMES.len() } else { 0 }..];
            for chunk in packed.chunks(1 + turn * turn * turn) {
                let take = |bytes: &[u8]| {
                    arrived.extend_from_slice(bytes);
                    bytes.len()
                };
                inflater.unpack(chunk, take).unwrap();
            }
            assert!(arrived == frames, "turn {turn}: {} of {} bytes", arrived.len(), frames.len());
        }
        assert!(inflater.unpack(&[0xff; 8], <[u8]>::len).is_err());
    }
}
