//! Estimates. The replies and the bytes are those of Redis 8.

use super::*;

#[test]
fn elements_are_added_counted_and_merged() {
    check_story(
        "PFADD a -> :1
         PFADD a -> :0
         PFADD a x y a_long_element_of_several_words -> :1
         PFADD a x -> :0
         PFADD b y z -> :1
         PEXPIRE b 500 -> :1
         PFCOUNT a b missing -> :4
         PFMERGE b a -> +OK
         DIGEST b -> $16 d37494d0b512a85c
         PTTL b -> :500
         PFCOUNT b -> :4
         PFCOUNT missing -> :0
         PFMERGE empty -> +OK
         PFCOUNT empty -> :0
         SET text HYLL -> +OK
         PFADD text x -> -WRONGTYPE Key is not a valid HyperLogLog string value.
         PFCOUNT a text -> -WRONGTYPE Key is not a valid HyperLogLog string value.
         RPUSH list a -> :1
         PFMERGE a list -> -WRONGTYPE Operation against a key holding the wrong kind of value",
    );
}

#[test]
fn values_have_the_bytes_of_redis() {
    let mut leader = Leader::new();
    let mut added = 0;
    for (elements, length, digest, count) in [
        (0, 18, "414cd4956bad15e7", 0),
        (3, 27, "8ac9c9da870de466", 3),
        (100, 287, "57e72720e6b8672c", 100),
        (1_500, 2_766, "7c6819077e21984a", 1_512),
        (2_000, 12_304, "fccdad8f88877dfc", 2_007),
        (100_000, 12_304, "b851f4db34c9ece4", 99_565),
    ] {
        let numbers: Vec<_> = (added..elements).map(|number: u32| number.to_string()).collect();
        leader.line(format!("PFADD k {}", numbers.join(" ")).trim_end());
        added = elements;
        assert_eq!(leader.line("STRLEN k"), format!(":{length}"));
        assert_eq!(leader.line("DIGEST k"), format!("$16 {digest}"), "{elements} elements");
        assert_eq!(leader.line("PFMERGE merged k"), "+OK");
        for line in ["PFCOUNT k", "PFCOUNT merged", "PFCOUNT k merged"] {
            assert_eq!(leader.line(line), format!(":{count}"), "{line} of {elements} elements");
        }
    }
}

#[test]
fn damaged_values_are_refused_and_stay() {
    const INVALID: &str = "-WRONGTYPE Key is not a valid HyperLogLog string value.";
    const CORRUPTED: &str = "-INVALIDOBJ Corrupted HLL object detected";
    let mut leader = Leader::new();
    for (encoding, registers, error) in [
        (0, &[0; 12_287][..], INVALID),
        (2, &[0x7F, 0xFF], INVALID),
        (1, &[], CORRUPTED),
        (1, &[0x7F], CORRUPTED),
        (1, &[0x00, 0x80], CORRUPTED),
    ] {
        let value = [&b"HYLL"[..], &[encoding], &[0; 10], &[0x80], registers].concat();
        leader.run(&[b"SET", b"k", &value]);
        let before = leader.store.digest();
        for line in ["PFADD k a b", "PFCOUNT k", "PFMERGE other k"] {
            assert_eq!(leader.line(line), error, "{line}");
        }
        assert_eq!(leader.store.digest(), before);
    }
    leader.line("PFADD long");
    leader.line("APPEND long x");
    assert_eq!(leader.line("PFCOUNT long"), CORRUPTED);
}

#[test]
fn the_estimate_that_redis_has_left_holds_until_a_change() {
    let mut leader = Leader::new();
    let value = [&b"HYLL"[..], &[1, 0, 0, 0], &7_u64.to_le_bytes(), &[0x7F, 0xFF]].concat();
    leader.run(&[b"SET", b"k", &value]);
    check_in(&mut leader, "PFCOUNT k -> :7\nPFADD k a -> :1\nPFCOUNT k -> :1");
}
