//! Single facts about records, sweeps, comparisons and snapshots.

use super::*;

fn pair(config: &EngineConfig) -> [Replica; 2] {
    [1, 2].map(|actor| Replica::new(actor, config))
}

fn exchange(one: &mut Replica, other: &mut Replica) {
    let batches = other.close();
    one.send_to(other);
    for batch in batches {
        one.take(&batch, None);
    }
    one.check();
    other.check();
    assert_equal(&one.crdt, &other.crdt);
}

#[test]
fn increments_that_overflow_together_saturate() {
    let [mut a, mut b] = pair(&roomy());
    for replica in [&mut a, &mut b] {
        replica.play("INCRBY up 9223372036854775000; HINCRBY down f -9223372036854775000");
    }
    exchange(&mut a, &mut b);
    assert_eq!(b.run("GET up"), "$19 9223372036854775807");
    assert_eq!(b.run("HGET down f"), "$20 -9223372036854775808");
    assert_eq!(b.run("INCR up"), "-ERR increment or decrement would overflow");
    // The counter goes on from the value that clients see.
    assert_eq!(b.play("DECR up"), ":9223372036854775806");
    exchange(&mut a, &mut b);
    assert_eq!(a.run("GET up"), "$19 9223372036854775806");
}

#[test]
fn scores_survive_infinity_and_rounding() {
    let [mut a, mut b] = pair(&roomy());
    a.play("ZINCRBY k inf m; ZADD k 1e20 n; ZINCRBY k -1e20 n; ZINCRBY k 1 n");
    b.now += 100;
    b.play("ZINCRBY k -inf m");
    exchange(&mut a, &mut b);
    assert_eq!(a.run("ZMSCORE k m n"), "*2 $4 -inf $1 1");
}

#[test]
fn a_counter_takes_the_slots_of_many_starts() {
    let mut replica = Replica::new(1, &roomy());
    for actor in 1..=500 {
        replica.crdt.set_actor(Actor(actor));
        assert_eq!(replica.play("INCR k"), format!(":{actor}"));
        replica.close();
    }
    let loaded = Crdt::load(&roomy(), Actor(0), &replica.snapshot()).expect("sound");
    assert_equal(&loaded, &replica.crdt);
    replica.play("SET k 0");
    assert_eq!(replica.crdt.len(), 1);
}

#[test]
fn later_writes_win_over_a_clock_that_is_a_year_ahead() {
    let [mut ahead, mut right] = pair(&roomy());
    ahead.now += 365 * 24 * 3_600_000;
    ahead.play("SET a 1; SADD b m; INCR c; DEL d; SET e 1");
    exchange(&mut ahead, &mut right);
    right.play("SET a 2; DEL b; SET c 5; SADD d m; SET other 1");
    exchange(&mut ahead, &mut right);
    assert_eq!(ahead.run("MGET a c"), "*2 $1 2 $1 5");
    assert_eq!([ahead.run("EXISTS b"), ahead.run("EXISTS d")], [":0", ":1"]);
    // The wrong clock affects only the keys that it has written.
    let other = right.crdt.records().pop().expect("the last key");
    assert_eq!(other.time.wall(), WallTime(right.now));
    right.play("FLUSHDB; SET e 2");
    exchange(&mut ahead, &mut right);
    assert_eq!([ahead.run("DBSIZE"), ahead.run("GET e")], [":1", "$1 2"]);
}

#[test]
fn an_extension_revives_a_key_that_has_ended_elsewhere() {
    let [mut a, mut b] = pair(&roomy());
    a.play("SADD k m; PEXPIRE k 100");
    a.send_to(&mut b);
    a.play("PEXPIRE k 10000");
    b.now += 1000;
    // Neither commands without an effect nor a sweep that is not settled end the key.
    assert_eq!(b.play("SREM k m; HDEL k f; PERSIST k; EXISTS k"), ":0");
    assert_eq!(b.sweep(START, &[], u64::MAX), Swept::default());
    assert!(!b.crdt.has_open_batch());
    exchange(&mut a, &mut b);
    assert_eq!(b.run("SMEMBERS k"), "*1 $1 m");
}

#[test]
fn the_end_of_a_key_removes_only_what_its_replica_has_seen() {
    // What both have; what one adds; how the other ends the key; a read and its reply.
    for [before, unseen, end, read, reply] in [
        ["INCR k; PEXPIRE k 50", "PERSIST k; INCRBY k 99", "INCR k", "GET k", "$3 101"],
        ["INCR k; PEXPIRE k 50", "PERSIST k; INCRBY k 99", "", "GET k", "$3 100"],
        ["HINCRBY k f 1; EXPIRE k 9", "HINCRBY k f 9", "HDEL k f; HSET k g 1", "HLEN k", ":2"],
        ["SADD k a b c d e; PEXPIRE k 50", "PERSIST k; SADD k f", "SADD k g", "SCARD k", ":2"],
    ] {
        let [mut a, mut b] = pair(&tight());
        a.play(before);
        a.send_to(&mut b);
        a.play(unseen);
        b.now = START + 100;
        b.steps = 2;
        b.play(end);
        b.sweep(b.now, &[], u64::MAX);
        exchange(&mut a, &mut b);
        assert_eq!(b.run(read), reply, "{before}; {end}");
    }
}

#[test]
fn a_sweep_leaves_nothing_in_the_end() {
    let [mut a, mut b] = pair(&tight());
    a.play("FLUSHDB; SET s v PX 50; HSET h f 1 g 2; HPEXPIRE h 50 FIELDS 2 f g; DEL d");
    a.play("SADD e m; EXPIRE e 100; SREM e m; HSET lone f 1");
    a.send_to(&mut b);
    a.play("HDEL lone f");
    b.play("HEXPIRE lone 100 FIELDS 1 f");
    exchange(&mut a, &mut b);
    let before = b.crdt.seen().clone();
    a.now += 100;
    assert_eq!(a.sweep(a.now, &[&before], 9), Swept { keys: 2, ..Swept::default() });
    a.send_to(&mut b);
    // The tombstone of the key that has ended is not in that summary.
    a.now += GRACE_MS;
    assert_eq!(a.sweep(a.now, &[&before], 9), Swept { tombstones: 2, ..Swept::default() });
    assert!(a.crdt.has_sweepable());
    a.now += 2000;
    assert_eq!(a.sweep(a.now, &[b.crdt.seen()], 9).tombstones, 1);
    exchange(&mut a, &mut b);
    assert_eq!((b.crdt.len(), b.crdt.has_sweepable()), (0, false));
}

#[test]
fn deleted_keys_do_not_return_after_their_tombstones_went_early() {
    let [mut a, mut away] = pair(&roomy());
    (0..3000).for_each(|at| _ = a.play(&format!("SET k{at} v")));
    a.send_to(&mut away);
    (0..3000).for_each(|at| _ = a.play(&format!("DEL k{at}")));
    let mut early = 0;
    while a.crdt.tombstones() > 100 {
        early += a.sweep(START, &[away.crdt.seen()], 100).early;
    }
    a.close();
    assert_eq!(
        (early, a.crdt.has_floor(Key { keyspace: Keyspace(0), name: b"k2900" })),
        (2900, true)
    );
    a.learn_from(&away);
    away.learn_from(&a);
    assert_equal(&a.crdt, &away.crdt);
    assert_eq!(away.run("DBSIZE"), ":0");
}

#[test]
fn a_floor_above_everything_needs_no_walk() {
    for floor in ["DEL k", "SET k v", "FLUSHDB"] {
        let [mut a, mut b] = pair(&tight());
        a.play(&with_many("SADD k", "m", 0..500));
        a.play(floor);
        a.close().iter().for_each(|batch| b.take(batch, None));
        assert!(!a.crdt.is_busy() && !b.crdt.is_busy());
        assert_eq!(b.crdt.len(), 1);
        exchange(&mut a, &mut b);
    }
}

#[test]
fn a_floor_below_a_later_element_takes_many_short_steps() {
    for floor in ["DEL k", "SET k v", "FLUSHDB"] {
        let [mut a, mut b] = pair(&tight());
        a.play(&with_many("SADD k", "m", 0..500));
        a.send_to(&mut b);
        a.play(floor);
        b.now += 100;
        b.play("SADD k later");
        b.send_to(&mut a);
        a.close().iter().for_each(|batch| b.take(batch, None));
        let mut turns = 0;
        while b.crdt.is_busy() {
            b.crdt.work(10);
            turns += 1;
        }
        assert!((49..=52).contains(&turns), "{turns} turns");
        assert_eq!(b.run("SMEMBERS k"), "*1 $5 later");
    }
}

#[test]
fn a_large_write_gets_its_records_over_many_turns() {
    let [mut a, mut b] = pair(&roomy());
    a.steps = 10;
    for (command, left) in [("SADD k", 95), ("SREM k", 0), ("DEL", 95)] {
        assert_eq!(
            a.play(&with_many(command, "m", 0..95)),
            if command == "DEL" { ":0" } else { ":95" }
        );
        let mut turns = 1;
        while a.crdt.is_writing() {
            assert!(a.crdt.is_busy());
            a.send_to(&mut b);
            a.crdt.work(10);
            turns += 1;
        }
        exchange(&mut a, &mut b);
        assert_eq!((turns, b.crdt.len()), (10, left));
    }
}

#[test]
fn a_large_batch_is_cut_and_each_lost_part_leaves_a_gap() {
    let [mut a, mut b] = pair(&tight());
    a.play(&with_many("SADD k", "m", 0..100));
    a.play(&with_many("SREM k", "m", 0..90));
    let batches = a.close();
    assert!(batches.len() > 10 && batches.iter().all(|batch| batch.len() <= 256));
    let last = a.crdt.seen().without_gap(Actor(1));
    for batch in batches.iter().rev() {
        assert_eq!(actor_of_batch(batch), Ok(Actor(1)));
        // Later parts remove the records of this one, but do not have its last dot.
        let end = BatchView::decode(batch).expect("a sound batch").last;
        assert!(!b.crdt.seen().contains(Dot { actor: Actor(1), sequence: end }));
        assert_eq!([(); 2].map(|()| b.crdt.take_batch(batch, None)), [Ok(true), Ok(false)]);
    }
    assert_eq!(b.crdt.seen().without_gap(Actor(1)), last);
    assert_equal(&a.crdt, &b.crdt);
}

#[test]
fn small_replicas_compare_in_one_round_trip() {
    let [mut a, mut b] = pair(&roomy());
    for number in 0..KEYSPACES {
        a.keyspace = Keyspace(number);
        b.keyspace = Keyspace(number);
        a.play("SET a 1; SADD b m");
        b.play("SET c 1");
    }
    a.close();
    b.close();
    assert_eq!((b.learn_from(&a).0, a.learn_from(&b).0), (1, 1));
    assert_equal(&a.crdt, &b.crdt);
}

#[test]
fn a_small_change_of_much_data_costs_few_bytes() {
    let [mut a, mut b] = pair(&roomy());
    (0..30_000).for_each(|at| _ = a.run(&format!("SET key:{at} value")));
    a.send_to(&mut b);
    a.play("SET missing value");
    a.close();
    let (trips, bytes) = b.learn_from(&a);
    assert_equal(&a.crdt, &b.crdt);
    assert!(trips == 16 && bytes < 14 << 10, "{trips} trips, {bytes} bytes");

    a.play(&with_many("SADD set", "m", 0..30_000));
    a.close();
    for _ in 0..2 {
        a.play("SADD set 0123456789");
        assert!(a.close().concat().len() < 100);
    }
}

#[test]
fn long_strings_share_their_blocks_with_the_view() {
    for len in [5_000, 40_000] {
        let [mut a, mut b] = pair(&roomy());
        a.play(&format!("SETRANGE k {len} x; EXPIRE k 100"));
        exchange(&mut a, &mut b);
        let loaded = Crdt::load(&roomy(), Actor(3), &a.snapshot()).expect("sound");
        for crdt in [&a.crdt, &b.crdt, &loaded] {
            let blocks = |store: &Store| {
                let value = store.get(Key { keyspace: Keyspace(0), name: b"k" });
                let text = value.expect("it is there").text().expect("a string");
                text.chunks().map(<[u8]>::as_ptr).collect::<Vec<_>>()
            };
            assert_eq!(blocks(crdt.view()), blocks(crdt.state.shelf.long()));
        }
        a.play("SET k short");
        assert!(a.crdt.state.shelf.long().is_empty());
    }
}

/// A replica with every kind of record.
fn varied(actor: u64) -> Replica {
    let mut replica = Replica::new(actor, &tight());
    replica.play("FLUSHDB; SET s v EX 100; INCR n; DEL d; SADD e m n o; SREM e o; EXPIRE e 100");
    replica.play("HSET h f 1; HINCRBY h f 1; HEXPIRE h 9 FIELDS 1 f; ZADD z 1 m; ZINCRBY z 1 m");
    replica
}

#[test]
fn a_snapshot_with_an_unreadable_chunk_keeps_the_rest_and_has_seen_nothing() {
    let mut whole = varied(1);
    whole.play("SETRANGE long 5000 x");
    whole.close();
    let chunks = whole.snapshot();
    for lost in 0..chunks.len() {
        let mut damaged = chunks.clone();
        damaged[lost].clear();
        let mut replica = Replica::new(2, &tight());
        replica.crdt = Crdt::load(&tight(), Actor(2), &damaged).expect("the rest is sound");
        replica.check();
        assert!(replica.crdt.seen().is_empty() && replica.crdt.len() > 2);
        replica.learn_from(&whole);
        assert_equal(&replica.crdt, &whole.crdt);
    }
    assert!(Crdt::load(&tight(), Actor(2), &chunks[..chunks.len() - 1]).is_err());
}

#[test]
fn records_that_go_after_seen_was_forgotten_do_not_return() {
    let [mut a, mut b] = pair(&roomy());
    a.play("SADD k m; SET s v");
    a.send_to(&mut b);
    b.crdt.forget_seen();
    b.play("DEL k s");
    b.sweep(START, &[], 0);
    b.close();
    b.learn_from(&a);
    assert_eq!(b.crdt.len(), 0);
}

#[test]
fn verification_rebuilds_a_corrupt_view_and_reports_corrupt_records() {
    let mut replica = varied(1);
    let key = Key { keyspace: Keyspace(0), name: b"s" };
    let round = |crdt: &mut Crdt| {
        crdt.finish_work();
        core::iter::repeat_with(|| crdt.verify(&mut 100)).find(|it| *it != Verified::Going)
    };
    assert!(replica.crdt.spoil(key, true));
    assert_eq!(replica.run("GET s"), "$1 w");
    assert_eq!([(); 2].map(|()| round(&mut replica.crdt)), [Some(Verified::Round); 2]);
    assert_eq!(replica.run("GET s"), "$1 v");
    assert!(replica.crdt.spoil(key, false));
    assert_eq!(round(&mut replica.crdt), Some(Verified::CorruptRecords));
}

/// The bytes without their end, or with one byte changed.
fn mutations(bytes: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    (0..bytes.len()).flat_map(move |at| {
        let with = |byte: u8| [&bytes[..at], &[byte], &bytes[at + 1..]].concat();
        [bytes[..at].to_vec(), with(bytes[at] ^ 1), with(bytes[at] ^ 4), with(!bytes[at])]
    })
}

#[test]
fn malformed_bytes_change_nothing_and_others_leave_a_sound_state() {
    let mut source = varied(1);
    let mut receiver = varied(2);
    source.close();
    receiver.close();
    let summary = source.crdt.seen().clone();
    let start = Position::default();
    let chunks = receiver.snapshot();
    let own = receiver.log.len();
    let fresh = || Crdt::load(&tight(), Actor(3), &chunks).expect("sound");
    let mut ask = Vec::new();
    let mut part = Vec::new();
    let original = fresh();
    original.ask(&start, &mut ask);
    source.crdt.chunk(&ask, usize::MAX, &mut part).expect("sound");
    receiver.learn_from(&source);
    let entries = [&source.log[..], &receiver.log[own..]].concat();
    let mut refused = 0;
    let mut offer = |take: &dyn Fn(&mut Crdt) -> bool| {
        if take(&mut receiver.crdt) {
            receiver.check();
            receiver.crdt = fresh();
        } else {
            assert_eq!(receiver.crdt.digest(), original.digest());
            assert_eq!(receiver.crdt.seen(), original.seen());
            refused += 1;
        }
    };
    offer(&|_| true);
    for entry in entries.iter().flat_map(|entry| mutations(entry)) {
        offer(&|crdt| crdt.replay(&entry).is_ok());
    }
    for part in mutations(&part) {
        offer(&|crdt| {
            matches!(crdt.take_chunk(&start, &part, &summary, &mut Vec::new()), Ok(Some(_)))
        });
    }
    for ask in mutations(&ask) {
        offer(&|crdt| crdt.chunk(&ask, 100, &mut Vec::new()).is_ok());
    }
    for (at, chunk) in chunks.iter().enumerate() {
        for wrong in mutations(chunk) {
            let chunks = [&chunks[..at], &[wrong], &chunks[at + 1..]].concat();
            offer(&|crdt| Crdt::load(&tight(), Actor(3), &chunks).map(|new| *crdt = new).is_ok());
        }
    }
    assert!(refused > 1000, "only {refused} were refused");
    let unknown = |bytes: &[u8]| [&[2], &bytes[1..]].concat();
    assert_eq!(source.crdt.take_batch(&unknown(&entries[0]), None), Err(Malformed));
    assert_eq!(source.crdt.chunk(&unknown(&ask), 100, &mut Vec::new()), Err(Malformed));
    let elsewhere = Position::of_range(1);
    assert_eq!(fresh().take_chunk(&elsewhere, &part, &summary, &mut Vec::new()), Ok(None));
}
