use driftless_core::command::spec::flag;
use driftless_core::command::{self, Spec};
use driftless_core::resp::ArgsBuffer;

use super::Route;

/// Arguments that decide where keys are: counts, wrong counts and keywords.
const WORDS: [&str; 9] = ["k", "0", "1", "2", "01", "+1", "-1", "streams", "GROUP"];

#[test]
fn a_client_routes_each_command_as_a_node_does() {
    command::every().for_each(compare_routes);
}

#[test]
fn an_unknown_command_has_no_key_and_may_write() {
    for words in [&[][..], &["nosuch", "k"], &["object", "nosuch", "k"], &["object|freq", "k"]] {
        assert_eq!(Route::of(words), Route::default(), "{words:?}");
    }
}

/// Tries a command with up to 9 arguments, of which any one, or any two neighbours, are special.
fn compare_routes(spec: &Spec) {
    let name = spec.name.to_uppercase();
    let head: Vec<&str> = name.split('|').collect();
    compare(&head);
    for count in 1..=9 {
        for at in head.len()..head.len() + count {
            let mut words = head.clone();
            words.resize(head.len() + count, "k");
            for (one, other) in WORDS.iter().flat_map(|one| ["k", "streams"].map(|it| (one, it))) {
                words[at] = one;
                if let Some(next) = words.get_mut(at + 1) {
                    *next = other;
                }
                compare(&words);
            }
        }
    }
}

fn compare(words: &[&str]) {
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let raw: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
    let args = buffer.compose(&mut bytes, &raw);
    let spec = command::resolve(&args).ok();
    let route = Route::of(words);
    assert_eq!(route.only_reads, spec.is_some_and(|it| it.has(flag::READONLY)), "{words:?}");
    let first_key = spec.and_then(|it| it.keys_in(&args).next()).map(|(at, _)| at);
    assert_eq!(route.first_key, first_key, "{words:?}");
}
