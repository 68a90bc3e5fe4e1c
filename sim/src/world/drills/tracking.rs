//! Clients track keys in all modes. Each write invalidates exactly the keys that Redis would.

use std::collections::BTreeSet;

use super::Outcome;
use super::conversation::{Conversation, Line};

const KEYS: [&str; 4] = ["drilled:a1", "drilled:a2", "drilled:b1", "drilled:b2"];
const PREFIX: &str = "drilled:a";

/// A tracking client, and what its node must remember of it.
#[derive(Debug)]
struct Tracker {
    line: Line,
    /// The connection that gets its invalidations.
    inbox: Line,
    mode: &'static str,
    no_loop: bool,
    cached: BTreeSet<&'static str>,
}

pub(super) fn drill(talk: &mut Conversation<'_>) -> Outcome {
    // A leader without room for the questions of all engines makes them invalidate all keys.
    let options = &talk.world.options;
    if options.limits.waiting_reads < 64 || options.settings_differ {
        return Ok(());
    }
    let mut trackers = [Tracker::begin(talk)?, Tracker::begin(talk)?, Tracker::begin(talk)?];
    for step in 0..50 {
        let (at, key) = (talk.chance.up_to(2) as usize, talk.pick(&KEYS));
        match talk.chance.up_to(19) {
            0..11 => trackers[at].read(talk, key)?,
            11..19 => {
                let author = trackers[at].line;
                talk.expect(author, &format!("SET {key} {step}"), "+OK")?;
                talk.rest();
                trackers.iter_mut().try_for_each(|it| it.is_told(talk, key, author))?;
            }
            _ => {
                talk.expect(trackers[at].line, "CLIENT TRACKING OFF", "+OK")?;
                let before = std::mem::replace(&mut trackers[at], Tracker::begin(talk)?);
                talk.close(before.line);
            }
        }
    }
    Ok(())
}

impl Tracker {
    fn begin(talk: &mut Conversation<'_>) -> Outcome<Self> {
        let (node, _) = talk.any_place();
        let [line, other] = [(); 2].map(|()| talk.place_at(node)).map(|place| talk.open(place));
        let inbox = talk.pick(&[line, line, other]);
        talk.expect(inbox, "HELLO 3", "%[...]")?;
        let id = talk.ask(inbox, "CLIENT ID")?.number().ok_or("CLIENT ID gets no number")?;
        let mode = talk.pick(&["", "", "optin", "optout", "bcast"]);
        let no_loop = talk.chance.chance(1, 2);
        let options = [
            (mode == "bcast", format!("PREFIX {PREFIX}")),
            (no_loop, "NOLOOP".into()),
            (inbox != line, format!("REDIRECT {id}")),
        ];
        let options: Vec<_> = options.into_iter().filter(|it| it.0).map(|it| it.1).collect();
        talk.expect(line, &format!("CLIENT TRACKING ON {mode} {}", options.join(" ")), "+OK")?;
        let redirect = if inbox == line { 0 } else { id };
        talk.expect(line, "CLIENT GETREDIR", &format!(":{redirect}"))?;
        let flags = ["on", mode, if no_loop { "noloop" } else { "" }];
        let flags: Vec<_> = flags.into_iter().filter(|flag| !flag.is_empty()).collect();
        let prefix = if mode == "bcast" { PREFIX } else { "" };
        let info =
            format!("...[{}], redirect, :{redirect}, prefixes, [{prefix}]]", flags.join(", "));
        talk.expect(line, "CLIENT TRACKINGINFO", &info)?;
        talk.rest();
        Ok(Self { line, inbox, mode, no_loop, cached: BTreeSet::new() })
    }

    fn read(&mut self, talk: &mut Conversation<'_>, key: &'static str) -> Outcome {
        let (word, mode) = talk.pick(&[("", ""), ("YES", "optin"), ("NO", "optout")]);
        let has_chosen = !word.is_empty() && mode == self.mode;
        if !word.is_empty() {
            let right = if has_chosen { "+OK" } else { "-ERR..." };
            talk.expect(self.line, &format!("CLIENT CACHING {word}"), right)?;
        }
        let read = talk.pick(&["GET", "STRLEN", "MGET", "EXISTS"]);
        talk.ask(self.line, &format!("{read} {key}"))?;
        if has_chosen == (self.mode == "optin") {
            self.cached.insert(key);
        }
        Ok(())
    }

    /// Checks the invalidations after a write.
    fn is_told(&mut self, talk: &mut Conversation<'_>, key: &str, author: Line) -> Outcome {
        let is_own = self.no_loop && author == self.line;
        // The author of a write knows the new value, and goes on caching it.
        let was_cached = if is_own { false } else { self.cached.remove(key) };
        let is_due = if self.mode == "bcast" { key.starts_with(PREFIX) } else { was_cached };
        let right = Vec::from_iter((is_due && !is_own).then(|| format!(">[invalidate, [{key}]]")));
        let got: Vec<_> = talk.arrived(self.inbox).iter().map(ToString::to_string).collect();
        let wrong = || format!("{self:?} gets {got:?} after {author:?} has written {key}");
        (got == right).then_some(()).ok_or_else(wrong)
    }
}
