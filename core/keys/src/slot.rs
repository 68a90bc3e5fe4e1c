//! The slot of a key, as Redis Cluster defines it.

/// The number of slots, as in Redis Cluster.
pub const SLOTS: u16 = 16_384;

/// The slot of a key: the CRC-16 of its hash tag, modulo [`SLOTS`].
pub fn slot_of(name: &[u8]) -> u16 {
    crc16(tag_of(name)) % SLOTS
}

/// The place of a slot's partition among all partitions, from 0. Each has a contiguous range of
/// slots.
#[inline]
pub fn partition_at(slot: u16, partitions: u32) -> u32 {
    debug_assert!(slot < SLOTS, "the slot exists");
    // At most 16,383 * 16,384, which fits.
    u32::from(slot) * partitions / u32::from(SLOTS)
}

/// The hash tag: the bytes between the first `{` and the next `}`, or the whole key without such
/// bytes.
#[expect(clippy::needless_bitwise_bool, reason = "a loop that never stops early is faster")]
pub fn tag_of(name: &[u8]) -> &[u8] {
    // Most keys have none. This loop sees many bytes at once, since it does not stop early.
    if !name.iter().fold(false, |found, &byte| found | (byte == b'{')) {
        return name;
    }
    let Some(open) = name.iter().position(|&byte| byte == b'{') else { return name };
    let rest = &name[open + 1..];
    match rest.iter().position(|&byte| byte == b'}') {
        None | Some(0) => name,
        Some(close) => &rest[..close],
    }
}

/// CRC-16/XMODEM: polynomial 0x1021, most significant bit first, initial value 0.
pub(crate) fn crc16(bytes: &[u8]) -> u16 {
    let mut crc = 0_u16;
    let (chunks, rest) = bytes.as_chunks::<8>();
    for chunk in chunks {
        // Eight bytes at a time, each with the table for the number of bytes after it. The look-ups
        // are independent of each other.
        let [high, low] = crc.to_be_bytes();
        crc = TABLES[7][usize::from(chunk[0] ^ high)]
            ^ TABLES[6][usize::from(chunk[1] ^ low)]
            ^ TABLES[5][usize::from(chunk[2])]
            ^ TABLES[4][usize::from(chunk[3])]
            ^ TABLES[3][usize::from(chunk[4])]
            ^ TABLES[2][usize::from(chunk[5])]
            ^ TABLES[1][usize::from(chunk[6])]
            ^ TABLES[0][usize::from(chunk[7])];
    }
    for &byte in rest {
        crc = step(crc, byte);
    }
    crc
}

fn step(crc: u16, byte: u8) -> u16 {
    (crc << 8) ^ TABLES[0][usize::from((crc >> 8) as u8 ^ byte)]
}

/// `TABLES[n][byte]` is the CRC of `byte` and `n` zero bytes after it.
static TABLES: [[u16; 256]; 8] = tables();

const fn tables() -> [[u16; 256]; 8] {
    let mut tables = [[0_u16; 256]; 8];
    let mut byte = 0;
    while byte < 256 {
        let mut crc = (byte as u16) << 8;
        let mut bit = 0;
        while bit < 8 {
            crc = if crc & 0x8000 == 0 { crc << 1 } else { (crc << 1) ^ 0x1021 };
            bit += 1;
        }
        tables[0][byte] = crc;
        byte += 1;
    }
    let mut zeros = 1;
    while zeros < 8 {
        let mut byte = 0;
        while byte < 256 {
            let crc = tables[zeros - 1][byte];
            tables[zeros][byte] = (crc << 8) ^ tables[0][(crc >> 8) as usize];
            byte += 1;
        }
        zeros += 1;
    }
    tables
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn crc_matches_redis_cluster() {
        assert_eq!(crc16(b"123456789"), 0x31C3);
        assert_eq!(crc16(b""), 0);
        let bitwise = |bytes: &[u8]| {
            bytes.iter().fold(0_u16, |crc, &byte| {
                (0..8).fold(crc ^ (u16::from(byte) << 8), |crc, _| {
                    if crc & 0x8000 == 0 { crc << 1 } else { (crc << 1) ^ 0x1021 }
                })
            })
        };
        let bytes: Vec<u8> = (0..100_u8).map(|at| at.wrapping_mul(37) ^ 0x5A).collect();
        for length in 0..=bytes.len() {
            assert_eq!(crc16(&bytes[..length]), bitwise(&bytes[..length]), "{length} bytes");
        }
    }

    #[test]
    fn slots_match_redis_cluster() {
        for (name, slot) in [("foo", 12_182), ("", 0), ("123456789", 0x31C3 % SLOTS)] {
            assert_eq!(slot_of(name.as_bytes()), slot, "{name}");
        }
    }

    #[test]
    fn the_hash_tag_decides_the_slot() {
        let same = [
            ("{user1000}.following", "{user1000}.followers"),
            ("{user1000}.following", "user1000"),
            ("a{b}c{d}", "b"),
            ("foo{bar}{zap}", "bar"),
            ("foo{{bar}}zap", "{bar"),
        ];
        for (one, other) in same {
            assert_eq!(slot_of(one.as_bytes()), slot_of(other.as_bytes()), "{one} {other}");
        }
        // Without a hash tag, the whole key counts.
        for whole in ["foo{}{bar}", "foo{bar", "}foo{"] {
            assert_eq!(slot_of(whole.as_bytes()), crc16(whole.as_bytes()) % SLOTS, "{whole}");
        }
    }
}
