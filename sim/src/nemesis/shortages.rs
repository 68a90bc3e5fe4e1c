//! Engines that pretend to lack memory, room or a permit, while faults go on.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::machines::Machines;
use crate::options::Options;

/// The shortages of a turn. A seed has half of all kinds, each in a quarter of its turns.
pub(crate) fn of_turn(node: usize, options: &Options, machines: &Machines) -> u64 {
    if !machines.faulty || !options.workload.shortages {
        return 0;
    }
    let bits = |number: u64| xxh3_64_with_seed(&number.to_le_bytes(), options.seed);
    let of_turn = bits(machines.now << 8 | node as u64);
    bits(0) & of_turn & of_turn >> 32
}
