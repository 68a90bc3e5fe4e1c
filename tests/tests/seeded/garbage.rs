//! Every decoder with damaged samples, from a seeded generator. The fuzz targets in `fuzz/` run the
//! same functions endlessly.

use std::panic::{AssertUnwindSafe, catch_unwind};

use driftless_core::rng::{Rng, Seed};
use driftless_tests::cargo::root;
use driftless_tests::decoders::{DECODERS, Decoder};

const ROUNDS: u64 = 1_500;

fn check(name: &str) {
    let &(_, decode, samples): &Decoder =
        DECODERS.iter().find(|decoder| decoder.0 == name).expect("the decoder is in the list");
    let samples = samples();
    for sample in &samples {
        decode(sample);
    }
    for round in 0..ROUNDS {
        let mut rng = Rng::new(Seed::from_number(round), 0);
        let mut bytes = pick(&samples, &mut rng).clone();
        for _ in 0..rng.between(1, 4) {
            damage(&mut bytes, &samples, &mut rng);
        }
        let outcome = catch_unwind(AssertUnwindSafe(|| decode(&bytes)));
        assert!(outcome.is_ok(), "{name} panics in round {round} on {bytes:02x?}");
    }
}

fn pick<'a>(samples: &'a [Vec<u8>], rng: &mut Rng) -> &'a Vec<u8> {
    &samples[rng.up_to(samples.len() as u64 - 1) as usize]
}

fn place(bytes: &[u8], rng: &mut Rng) -> usize {
    rng.up_to(bytes.len() as u64) as usize
}

fn damage(bytes: &mut Vec<u8>, samples: &[Vec<u8>], rng: &mut Rng) {
    let at = place(bytes, rng);
    match rng.up_to(7) {
        0 => bytes.truncate(at),
        1 => drop(bytes.drain(..at)),
        2 => bytes.insert(at, rng.bits() as u8),
        3 => bytes.splice(at..at, pick(samples, rng).iter().copied()).for_each(drop),
        4 => overwrite(bytes, at, &u32::MAX.to_le_bytes()),
        5 => overwrite(bytes, at, &[0; 8]),
        6 => overwrite(bytes, at, &rng.bits().to_le_bytes()),
        7 if at < bytes.len() => bytes[at] ^= 1 << rng.up_to(7),
        _ => bytes.push(0),
    }
}

fn overwrite(bytes: &mut [u8], at: usize, with: &[u8]) {
    for (byte, new) in bytes[at..].iter_mut().zip(with) {
        *byte = *new;
    }
}

#[test]
fn every_decoder_has_a_fuzz_target_and_a_seeded_test() {
    let tests = include_str!("garbage.rs");
    let targets = root().join("fuzz/Cargo.toml");
    let targets = std::fs::read_to_string(targets).expect("the targets are listed");
    for (name, _, _) in DECODERS {
        assert!(tests.contains(&format!("check(\"{name}\")")), "{name} has no test here");
        assert!(targets.contains(&format!("name = \"{name}\"")), "{name} is no target");
        let target = root().join(format!("fuzz/fuzz_targets/{name}.rs"));
        let text = std::fs::read_to_string(&target).expect("the target exists");
        assert!(text.contains(&format!("decoders::{name}(bytes)")), "{name}");
    }
}

#[test]
fn commands_of_clients() {
    check("resp");
}

#[test]
fn arguments_of_forwarded_commands() {
    check("arguments");
}

#[test]
fn batches_and_entries_of_eventual_partitions() {
    check("batches");
}

#[test]
fn requests_and_chunks_of_comparisons() {
    check("comparisons");
}

#[test]
fn snapshots_of_eventual_partitions() {
    check("records");
}

#[test]
fn frames_of_other_nodes() {
    check("frames");
}

#[test]
fn messages_of_other_nodes() {
    check("messages");
}

#[test]
fn datagrams_of_other_members() {
    check("datagrams");
}

#[test]
fn segments_of_the_log() {
    check("wal");
}

#[test]
fn chunks_of_state_snapshots() {
    check("chunk");
}

#[test]
fn writes_out_of_entries() {
    check("ops");
}

#[test]
fn payloads_of_restore() {
    check("restore");
}

#[test]
fn files_of_state_snapshots() {
    check("snapshot");
}

#[test]
fn entries_of_a_log() {
    check("entries");
}

#[test]
fn sources_of_scripts() {
    check("lua");
}

#[test]
fn texts_of_documents() {
    check("json");
}

#[test]
fn documents_in_cbor() {
    check("cbor");
}

#[test]
fn paths_in_documents() {
    check("json_paths");
}

#[test]
fn definitions_and_queries() {
    check("search");
}

#[test]
fn rows_of_other_partitions() {
    check("partial_rows");
}

#[test]
fn json_in_scripts() {
    check("cjson");
}

#[test]
fn messagepack_in_scripts() {
    check("cmsgpack");
}

#[test]
fn structs_in_scripts() {
    check("structs");
}

#[test]
fn replies_of_nodes() {
    check("replies");
}

#[test]
fn greetings_of_other_nodes() {
    check("greeting");
}

#[test]
fn files_of_settings() {
    check("settings");
}

#[test]
fn stories_of_the_simulator() {
    check("stories");
}

#[test]
fn data_of_format_1() {
    check("format1");
}

#[test]
fn files_to_load() {
    check("files");
}

#[test]
fn rings_of_other_nodes() {
    check("ring");
}

#[test]
fn changes_of_the_ring() {
    check("changes");
}

#[test]
fn recordings_of_nodes() {
    check("recording");
}
