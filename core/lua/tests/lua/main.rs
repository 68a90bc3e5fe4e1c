//! The crate as its host sees it.

mod bounds;
mod host;
mod judge;

use std::path::Path;

use crate::judge::{Judge, Written, written};

fn programs() -> Vec<Written> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/lua/programs");
    written(&folder).into_iter().flat_map(|(_, programs)| programs).collect()
}

#[test]
fn written_programs_answer_as_in_redis() {
    let (judge, programs) = (Judge::new(), programs());
    assert!(programs.len() >= 200, "only {} programs were found", programs.len());
    let wrong = programs.iter().filter_map(|program| {
        let expected = program.intended_difference().unwrap_or(&program.in_redis);
        let (reply, ..) = judge.reply(&program.source, u64::MAX);
        (reply != expected).then(|| format!("{}\n  not {expected}\n  but {reply}", program.source))
    });
    let wrong: Vec<_> = wrong.collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_length_of_turns_changes_neither_answers_nor_counts() {
    let judge = Judge::new();
    for Written { source, .. } in programs() {
        let whole = judge.reply(&source, u64::MAX);
        for turn in [1, 7] {
            assert_eq!(judge.reply(&source, turn), whole, "turns of {turn} steps: {source}");
        }
    }
}
