//! Commands that choose at random. One answer shows nothing, so each command is sent many times.

use std::collections::BTreeSet;

use super::Outcome;
use super::conversation::Conversation;

/// With 8 elements, fewer than 4 different answers have a probability below one in 10^11.
const TRIES: usize = 32;
const LEAST_DIFFERENT: usize = 4;

const MEMBERS: &str = "SADD drilled a b c d e f g h";
const FIELDS: &str = "HSET drilled a 1 b 1 c 1 d 1 e 1 f 1 g 1 h 1";
const SCORES: &str = "ZADD drilled 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h";

/// What fills the key before each try, and what chooses.
const CHOICES: [(&str, &str); 6] = [
    (MEMBERS, "SRANDMEMBER drilled"),
    (MEMBERS, "SRANDMEMBER drilled 2"),
    (MEMBERS, "SPOP drilled"),
    (FIELDS, "HRANDFIELD drilled -1"),
    (SCORES, "ZRANDMEMBER drilled"),
    (SCORES, "EVAL \"return math.random(8)\" 1 drilled"),
];

pub(super) fn drill(talk: &mut Conversation<'_>) -> Outcome {
    let place = talk.any_place();
    let line = talk.open(place);
    for (fill, choose) in CHOICES {
        talk.expect(line, "DEL drilled", ":...")?;
        let mut answers = BTreeSet::new();
        for _ in 0..TRIES {
            talk.expect(line, fill, ":...")?;
            answers.insert(talk.ask(line, choose)?.to_string());
            if answers.len() == LEAST_DIFFERENT {
                break;
            }
        }
        if answers.len() < LEAST_DIFFERENT {
            return Err(format!("`{choose}` gets only {answers:?} in {TRIES} tries"));
        }
    }
    Ok(())
}
