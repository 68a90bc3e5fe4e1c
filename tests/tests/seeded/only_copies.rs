//! Random stories of a node with only copies. It may lose its ring, and then gets damage to its
//! keys. Short runs come between these steps. An accepted loss must keep all readable keys.

use std::fs;
use std::path::Path;

use driftless_core::PartitionId;
use driftless_core::rng::{Rng, Seed};
use driftless_sim::scenario::replay;
use driftless_sim::testing::{by_volume, on_all_cores};

const ONLY_LOGS: &str = "wal_bytes=1000000 segment_bytes=1000000";
const WITH_SNAPSHOTS: &str = "wal_bytes=4096 segment_bytes=2048 chunk_bytes=512";

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.up_to(choices.len() as u64 - 1) as usize]
}

/// Up to two runs of a node, alone or with the others, which may end at any step of a start.
fn short_runs(rng: &mut Rng, node: &str, starts: &[&str]) -> String {
    let mut lines = Vec::new();
    for _ in 0..rng.up_to(2) {
        let nodes = pick(rng, &[node, "all"]);
        lines.push(format!("{} {nodes}", pick(rng, starts)));
        lines.push(format!("run {}ms", pick(rng, &[0, 1, 5, 50, 1000])));
        lines.push(format!("{} {nodes}", pick(rng, &["crash", "power-cut"])));
    }
    lines.join("\n")
}

fn story(seed: u64) -> String {
    let rng = &mut Rng::new(Seed::from_number(seed), 0);
    let nodes = pick(rng, &[1, 3, 4, 4, 4]);
    // The fourth node has no replica of partition 0, which would give it the ring.
    let number = if rng.chance(2, 3) { nodes } else { rng.between(1, nodes) };
    let node = &format!("n{number}");
    let is_lowered = nodes > 1 && rng.chance(2, 3);
    let (factor, lowering) =
        if is_lowered { ("", "client c1: RING SET factor 1\nrun 5s") } else { ("factor=1", "") };
    let (eventual, before_first) = pick(rng, &[("", 0), ("eventual=0", nodes)]);
    // The node has only one of these partitions.
    let snapshots: Vec<_> =
        (1..=nodes).map(|id| format!("disk {node} rot p{}", before_first + id)).collect();
    // Each line damages a random segment, and those of short runs have no keys.
    let segments = vec![format!("disk {node} rot log"); 3];
    let (sizes, damage) = pick(rng, &[(ONLY_LOGS, &segments), (WITH_SNAPSHOTS, &snapshots)]);
    let damage = damage.join("\n");
    let loss_of_ring = if rng.chance(4, 5) {
        let runs = short_runs(rng, node, &["restart", "restart", "accept-loss"]);
        format!("disk {node} rot p{}\n{runs}", PartitionId::RING_COPY.0)
    } else {
        String::new()
    };
    let interrupted = short_runs(rng, node, &["accept-loss"]);
    format!(
        "cluster nodes={nodes} partitions={nodes} seed={seed} {factor} {eventual} {sizes}
run 1s
{lowering}
fill c1 199 keys of 1000 bytes
run 1s
watch-disks
allow-forks
power-cut all
{loss_of_ring}
{damage}
{interrupted}
accept-loss all
run 8s
crash all
restart all
run 5s
client c2: DBSIZE
# The damage is within three sectors, so 190 to 199 keys are readable.
expect c2 says 19
"
    )
}

#[test]
fn an_accepted_loss_keeps_the_readable_keys_of_only_copies() {
    let seeds: Vec<u64> = (0..by_volume(100, 1_000)).collect();
    let failures = on_all_cores(&seeds, |&seed| {
        let text = story(seed);
        let what = replay(&text).expect("the story is valid").failed?;
        let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("only_copies_{seed}.scn"));
        fs::write(&file, text).unwrap();
        Some(format!("{what}\n  cargo run --release -p driftless-sim -- replay {}", file.display()))
    });
    let failures: Vec<_> = failures.into_iter().flatten().collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
