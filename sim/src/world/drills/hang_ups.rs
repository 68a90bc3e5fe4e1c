//! A client hangs up around the moment at which it is woken. If its node has taken elements for it,
//! they go back to where they were.

use super::Outcome;
use super::conversation::Conversation;

/// A command that waits, and the elements that it leaves of `a b c`.
const WAITS: [(&str, &str); 8] = [
    ("BLPOP drilled 0", "[b, c]"),
    ("BRPOP drilled 0", "[a, b]"),
    ("BLMPOP 0 1 drilled LEFT COUNT 2", "[c]"),
    ("BLMPOP 0 1 drilled RIGHT COUNT 2", "[a]"),
    ("BZPOPMIN drilled 0", "[b, 2, c, 3]"),
    ("BZPOPMAX drilled 0", "[a, 1, b, 2]"),
    ("BZMPOP 0 1 drilled MIN COUNT 2", "[c, 3]"),
    ("BZMPOP 0 1 drilled MAX COUNT 2", "[a, 1]"),
];

pub(super) fn drill(talk: &mut Conversation<'_>) -> Outcome {
    let place = talk.any_place();
    let pusher = talk.open(place);
    for _ in 0..10 {
        let ((wait, rest), place) = (talk.pick(&WAITS), talk.any_place());
        let (push, read, all) = if wait.starts_with("BZ") {
            ("ZADD drilled 1 a 2 b 3 c", "ZRANGE drilled 0 9 WITHSCORES", "[a, 1, b, 2, c, 3]")
        } else {
            ("RPUSH drilled a b c", "LRANGE drilled 0 9", "[a, b, c]")
        };
        let waiter = talk.open(place);
        if talk.chance.chance(1, 2) {
            talk.expect(waiter, "HELLO 3", "%[...]")?;
        }
        talk.send(waiter, wait);
        talk.rest();
        talk.send(pusher, push);
        let delay = talk.chance.up_to(3 * talk.hop() + talk.sync() / 2);
        talk.pass(delay);
        talk.close(waiter);
        talk.answer(pusher)?;
        talk.rest();
        // The pop and its undoing are two writes.
        talk.rest();
        let right = if talk.arrived(waiter).is_empty() { all } else { rest };
        let got = talk.ask(pusher, read)?;
        if !got.fits(right) {
            return Err(format!("a client hangs up in `{wait}`, and leaves {got}, not {right}"));
        }
        talk.expect(pusher, "DEL drilled", ":1")?;
    }
    Ok(())
}
