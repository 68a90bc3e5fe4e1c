//! Stories about consensus alone: several [`Raft`](super::Raft) values, and a script that decides
//! about each message, sync, crash and timeout. `stories/README.md` describes the language.

extern crate std;

mod play;
mod safety;

use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};
use std::path::{Path, PathBuf};
use std::{env, fs, panic};

use play::play;

fn directory() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/src/raft/tests/stories"))
}

fn read(name: &str) -> String {
    fs::read_to_string(directory().join(name).with_extension("story")).expect("a story is text")
}

/// The names of all stories, in order.
fn stories() -> Vec<String> {
    let files = fs::read_dir(directory()).expect("there are stories");
    let paths = files.map(|file| file.expect("directories can be read").path());
    let stories = paths.filter(|path| path.extension().is_some_and(|it| it == "story"));
    let name = |path: PathBuf| path.file_stem().and_then(|name| name.to_str()).map(String::from);
    let mut names: Vec<String> = stories.filter_map(name).collect();
    names.sort();
    names
}

/// Plays a story and compares its trace with the snapshot beside it.
fn check(name: &str) {
    let story = read(name);
    assert!(story.starts_with("# "), "the first line says what the story shows");
    match play(&story) {
        Ok(trace) => insta::assert_snapshot!(name, trace),
        Err(failure) => panic!("{failure}"),
    }
}

/// `STORY=name` selects one story.
#[test]
fn stories_go_as_told() {
    let names = env::var("STORY").map_or_else(|_| stories(), |name| vec![name]);
    let mut failed = Vec::new();
    insta::with_settings!({
        snapshot_path => directory(), prepend_module_to_snapshot => false, omit_expression => true,
    }, {
        for name in names {
            if panic::catch_unwind(|| check(&name)).is_err() {
                failed.push(format!("STORY={name} cargo test -p driftless-core --lib raft::tests"));
            }
        }
    });
    assert!(failed.is_empty(), "these stories failed; to replay them:\n{}", failed.join("\n"));
}

#[test]
fn a_story_can_fail() {
    let begins = "cluster nodes=3 leader=1\n";
    assert!(play(&format!("{begins}expect 1 leader term=1")).is_ok());
    for wrong in ["expect 1 follower", "expect 1 not leader", "sing 1", "deliver 1", "expect 4 up"]
    {
        assert!(play(&format!("{begins}{wrong}")).is_err(), "{wrong}");
    }
}
