//! Commands cannot tell whether a set holds numbers or text. A command that borrows the text of
//! numbers fails an assertion of the store.

use super::*;
use crate::command::table::every;

const NUMBERS: &str = "0 1 2 7 10 300 70000 123456789 18446744073709551615";

/// Runs a command on the sets `1` and `2`, in both forms.
fn compare(line: &str, steps: usize) {
    let [of_text, of_numbers] = [16, 4096].map(|page| {
        let mut leader = Leader { store: Store::with_layout(7, 0, page), steps, ..Leader::new() };
        leader.line(&format!("SADD 1 {NUMBERS}"));
        leader.line("SADD 2 1 2 3 4 300");
        leader.line("ZADD z 5 300 6 x");
        leader.line("MSET w7 -1 w10 5");
        let reply = leader.raw(&words_of(line));
        leader.store.check();
        (reply, leader.store.digest())
    });
    assert_eq!(of_text, of_numbers, "{line}");
}

/// `1` and `2` serve as keys, members, counts and cursors.
#[test]
fn every_command_gives_the_same_result() {
    let on_keys = every().filter(|spec| matches!(spec.run, Run::Read(_) | Run::Write(_)));
    for spec in on_keys.filter(|spec| !spec.keys.is_empty() && spec.name != "memory|usage") {
        for words in ["1", "1 2", "2 1 2", "1 2 1 2"] {
            let line = format!("{} {words}", spec.name.replace('|', " "));
            if spec.accepts(words_of(&line).len()) {
                compare(&line, usize::MAX);
                compare(&line, 0);
            }
        }
    }
}

#[test]
fn options_give_the_same_result() {
    for line in [
        "SADD 1 5 word 6",
        "SPOP 1 100",
        "SRANDMEMBER 1 -20",
        "SSCAN 1 2000000000 COUNT 2 MATCH *0*",
        "SSCAN 1 18446744073709551615",
        "SORT 1 BY w* GET # GET w* DESC",
        "SORT 1 BY nothing STORE to",
        "SORT_RO 1 ALPHA LIMIT 1 5",
        "ZUNION 3 1 2 z WEIGHTS 2 3 4 WITHSCORES",
        "ZINTERSTORE to 2 z 1",
    ] {
        compare(line, usize::MAX);
        compare(line, 0);
    }
}

#[test]
fn eventual_sets_hold_numbers_too() {
    let ids: Vec<_> = (100_000_000..100_000_200).map(|id: u32| id.to_string()).collect();
    check_story(&format!("SADD s {} -> :200\nSREM s 100000007 -> :1", ids.join(" ")));
}
