//! Random writes, crashes and bit rot: promises are kept, and damage is reported.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::model::Model;
use super::{Bench, Disk};
use crate::config::Fsync;
use crate::event::Event;
use crate::ids::{NodeId, PartitionId, Term};
use crate::outputs::FileId;
use crate::rng::{Rng, Seed};
use crate::wal::Durable;

const PARTITIONS: u32 = 4;
const SEEDS: u64 = 200;

struct World {
    bench: Bench,
    models: Vec<Model>,
    rng: Rng,
    unique: u64,
    seed: u64,
    reported_boot: u64,
}

impl World {
    fn new(seed: u64, fsync: Fsync) -> Self {
        let mut rng = Rng::new(Seed::from_number(seed), 7);
        let segment_bytes = rng.between(1, 4) * rng.between(1, 2500);
        let disk = Disk::default();
        Self {
            bench: Bench::start_with(disk, segment_bytes, fsync),
            models: (1..=PARTITIONS).map(Model::new).collect(),
            rng,
            unique: 0,
            seed,
            reported_boot: 0,
        }
    }

    /// Takes some random turns, in which syncs may complete.
    fn work(&mut self) {
        for _ in 0..self.rng.up_to(25) {
            for _ in 0..self.rng.up_to(3) {
                let partition = self.rng.up_to(u64::from(PARTITIONS) - 1) as usize;
                self.models[partition].act(&mut self.bench, &mut self.unique, &mut self.rng);
            }
            self.bench.flush();
            while self.rng.chance(1, 2) {
                let requests = &mut self.bench.disk.in_flight;
                let first = self.rng.up_to(requests.len() as u64);
                requests.rotate_left(first as usize);
                let reported = self.bench.sync();
                self.note(&reported);
            }
        }
    }

    fn note(&mut self, reported: &[Durable]) {
        for &durable in reported {
            if durable == Durable::Begun {
                self.reported_boot = self.bench.wal.boot().0;
            }
            for model in &mut self.models {
                model.on_durable(durable);
            }
        }
    }

    fn crash(&mut self) {
        if self.rng.chance(1, 3) {
            self.bench.disk.crash();
        } else {
            self.bench.disk.cut_power(&mut self.rng);
            if self.bench.fsync != Fsync::Always {
                self.models.iter_mut().for_each(Model::lose_entries);
            }
        }
        self.bench.restart();
    }

    fn check(&mut self) {
        let seed = self.seed;
        assert!(self.bench.wal.boot().0 > self.reported_boot, "seed {seed}: a life was reused");
        let damaged = self.bench.recovered.partitions.values().any(|found| found.damaged);
        let events = &self.bench.recovered.events;
        let damaged = damaged || self.bench.recovered.damaged;
        assert!(!damaged, "seed {seed}: a torn tail was treated as damage: {events:?}");
        for (partition, model) in (1..).zip(&mut self.models) {
            model.check(self.bench.recovered.partitions.get(&PartitionId(partition)), seed);
        }
    }

    /// Destroys one sector below the last mark.
    fn rot(&mut self) -> FileId {
        // A full segment gets no further mark.
        self.bench.wal.segment_bytes = 1 << 20;
        let reported = self.bench.settle();
        self.models[0].act(&mut self.bench, &mut self.unique, &mut self.rng);
        self.note(&reported);
        let reported = self.bench.settle();
        self.note(&reported);
        let wal = &self.bench.wal;
        let old = wal.segments.iter().filter(|old| old.0 >= wal.boot.number().max(wal.oldest));
        let mut victims: Vec<(u64, u64)> = old.copied().collect();
        victims.last_mut().expect("there is a current segment").1 = wal.marked;
        victims.retain(|victim| victim.1 >= 512);
        let victim = victims[self.rng.up_to(victims.len() as u64 - 1) as usize];
        let file = FileId::Segment(victim.0);
        // A gap holds nothing that could be destroyed.
        let is_gap = |bytes: &[u8], sector: usize| {
            bytes[sector * 512..(sector + 1) * 512].iter().all(|byte| *byte == 0)
        };
        let sector = loop {
            let sector = self.rng.up_to(victim.1 / 512 - 1);
            let bytes = self.bench.disk.read(file).bytes;
            if !is_gap(&bytes, sector as usize) {
                break sector;
            }
        };
        let garbage: Vec<u8> = (0..512).map(|_| self.rng.bits() as u8).collect();
        self.bench.disk.rot(file, sector * 512, &garbage);
        file
    }

    fn check_damaged(&mut self, file: FileId) {
        let seed = self.seed;
        let events = &self.bench.recovered.events;
        let is_reported =
            |event: &&Event| matches!(event, Event::Damaged { file: of, .. } if *of == file);
        assert!(events.iter().any(|event| is_reported(&event)), "seed {seed}: {events:?}");
        for (partition, model) in (1..).zip(&self.models) {
            let found = self.bench.recovered.partitions.get(&PartitionId(partition));
            model.check_damaged(found, seed);
        }
    }
}

fn crashes(seed: u64) {
    let fsync = [Fsync::Always, Fsync::Interval, Fsync::Never][seed as usize % 3];
    let mut world = World::new(seed, fsync);
    for _ in 0..6 {
        world.work();
        world.crash();
        world.check();
    }
}

fn rots(seed: u64) {
    let mut world = World::new(seed, Fsync::Always);
    for _ in 0..world.rng.up_to(2) {
        world.work();
        world.crash();
        world.check();
    }
    world.work();
    let file = world.rot();
    world.bench.disk.crash();
    world.bench.restart();
    world.check_damaged(file);
    world.bench.settle();
    world.bench.disk.lose_unsynced();
    world.bench.restart();
    for partition in 1..=PARTITIONS {
        assert!(world.bench.is_damaged(partition), "seed {seed}: the damage was forgotten");
        world.bench.wal.repaired(PartitionId(partition));
    }
    world.bench.settle();
    world.bench.restart();
    for partition in 1..=PARTITIONS {
        assert!(!world.bench.is_damaged(partition), "seed {seed}: the repair was forgotten");
    }
}

/// Repeats damage and repair. Known damage is not reported again. Each boot recovers the same state
/// as the one before, even if more is readable by then.
fn rots_again(seed: u64) {
    let mut world = World::new(seed, Fsync::Always);
    for _ in 0..world.rng.between(1, 3) {
        world.work();
        world.crash();
        world.check();
    }
    let World { bench, rng, .. } = &mut world;
    bench.settle();
    for _ in 0..4 {
        harm(bench, rng);
        bench.restart();
        let events = bench.recovered.events.clone();
        let found = contents(bench);
        for partition in 1..=PARTITIONS {
            bench.wal.repaired(PartitionId(partition));
        }
        bench.settle();
        for _ in 0..2 {
            if rng.chance(1, 2) {
                bench.disk.mend();
            }
            bench.disk.cut_power(rng);
            bench.restart();
            let now = contents(bench);
            let again = &bench.recovered.events;
            let damaged = (1..=PARTITIONS).any(|partition| bench.is_damaged(partition));
            assert!(!damaged, "seed {seed}: {events:?}, {again:?}");
            assert_eq!(found, now, "seed {seed}: {events:?}, {again:?}");
            bench.settle();
        }
    }
}

/// Damages a snapshot or an old segment, if there is one.
fn harm(bench: &mut Bench, rng: &mut Rng) {
    let current = bench.wal.number;
    // Snapshots sort before segments.
    let is_old = |(file, size): &(FileId, u64)| *size > 0 && *file < FileId::Segment(current);
    let victims: Vec<_> = bench.disk.listing().into_iter().filter(is_old).collect();
    if victims.is_empty() {
        return;
    }
    let (file, size) = victims[rng.up_to(victims.len() as u64 - 1) as usize];
    let at = rng.up_to(size - 1);
    match rng.up_to(3) {
        0 => bench.disk.break_file(file),
        1 => bench.disk.shorten(file, at),
        2 => bench.disk.lose_file(file),
        _ => bench.disk.rot(file, at, &[!0; 100][..(size - at).min(100) as usize]),
    }
}

/// Votes, snapshots and entries of all partitions.
fn contents(bench: &Bench) -> Vec<String> {
    let partitions = (1..=PARTITIONS).map(|partition| {
        match bench.recovered.partitions.get(&PartitionId(partition)) {
            Some(found) => {
                format!("{:?} {:?} {:?}", found.hard_state, found.snapshot, found.entries)
            }
            None => format!("{:?} None []", (Term(0), None::<NodeId>)),
        }
    });
    partitions.collect()
}

/// Overwrites a synced record with another one of the same length, as a misdirected write does.
fn misdirects(seed: u64) {
    let mut bench = Bench::start(Disk::default(), 1 << 20);
    bench.settle();
    let mut rng = Rng::new(Seed::from_number(seed), 8);
    let mut positions = Vec::new();
    for index in 1..=6 {
        positions.push(bench.wal.end().offset);
        bench.entry(1, 1, index, &[index as u8; 40]);
        bench.flush();
    }
    bench.settle();
    let file = FileId::Segment(1);
    let from = rng.up_to(2) as usize;
    let to = rng.between(3, 5) as usize;
    let length = (positions[1] - positions[0]) as usize;
    let from = positions[from] as usize;
    let bytes = bench.disk.read(file).bytes[from..from + length].to_vec();
    bench.disk.rot(file, positions[to], &bytes);
    bench.restart();
    assert!(bench.is_damaged(1), "seed {seed}: a misplaced record was accepted");
    assert_eq!(bench.indexes(1), (1..=to as u64).collect::<Vec<_>>());
}

#[test]
fn a_misdirected_write_is_damage() {
    for seed in 0..20 {
        misdirects(seed);
    }
}

#[test]
fn promises_survive_any_crash() {
    for seed in 0..5 * SEEDS {
        crashes(seed);
    }
}

#[test]
fn a_lost_sector_is_reported_and_destroys_no_vote() {
    for seed in 0..SEEDS {
        rots(seed);
    }
}

#[test]
fn each_damage_is_reported_once() {
    for seed in 0..SEEDS {
        rots_again(seed);
    }
}
