//! Clients at all nodes subscribe, unsubscribe and hang up. Each message reaches exactly the
//! subscribers, and PUBLISH and PUBSUB count them.

use std::collections::BTreeSet;

use super::Outcome;
use super::conversation::{Conversation, Line};
use super::said::Said;

const CHANNELS: [&str; 3] = ["ab", "ac", "bc"];
const PATTERNS: [&str; 2] = ["a*", "*c"];

/// A connection, the letter before SUBSCRIBE, and a channel or pattern.
type Subscription = (Line, &'static str, &'static str);

pub(super) fn drill(talk: &mut Conversation<'_>) -> Outcome {
    let mut lines = [talk.open_listener()?, talk.open_listener()?, talk.open_listener()?];
    let (publisher, mut all) = (talk.open_listener()?, BTreeSet::<Subscription>::new());
    for _ in 0..40 {
        let at = talk.chance.up_to(2) as usize;
        match talk.chance.up_to(19) {
            0..9 => change(talk, lines[at], &mut all)?,
            9..15 => publish(talk, publisher, &lines, &all)?,
            15..19 => count(talk, publisher, &all)?,
            _ => {
                talk.close(lines[at]);
                all.retain(|(line, ..)| *line != lines[at]);
                lines[at] = talk.open_listener()?;
                talk.rest();
            }
        }
    }
    Ok(())
}

fn change(talk: &mut Conversation<'_>, line: Line, all: &mut BTreeSet<Subscription>) -> Outcome {
    let kind = talk.pick(&["", "p", "s"]);
    let name = talk.pick(if kind == "p" { &PATTERNS[..] } else { &CHANNELS });
    let joins = talk.chance.chance(2, 3);
    let command = format!("{kind}{}subscribe", if joins { "" } else { "un" });
    if joins {
        all.insert((line, kind, name));
    } else {
        all.remove(&(line, kind, name));
    }
    // Shard channels are counted apart.
    let left = all.iter().filter(|it| it.0 == line && (it.1 == "s") == (kind == "s")).count();
    talk.send(line, &format!("{command} {name}"));
    let (got, right) = (talk.next(line)?, format!(">[{command}, {name}, :{left}]"));
    got.fits(&right).then_some(()).ok_or_else(|| format!("{got} comes instead of {right}"))
}

fn publish(
    talk: &mut Conversation<'_>,
    publisher: Line,
    lines: &[Line],
    all: &BTreeSet<Subscription>,
) -> Outcome {
    let (shard, channel) = (talk.pick(&["", "", "s"]), talk.pick(&CHANNELS));
    let message_for = |&(line, kind, name): &Subscription| {
        let (start, end) = name.split_once('*').unwrap_or((name, name));
        let matches = channel.starts_with(start) && channel.ends_with(end);
        let pattern = if kind == "p" { format!("{name}, ") } else { String::new() };
        let text = format!(">[{kind}message, {pattern}{channel}, hello]");
        (matches && (kind == "s") == (shard == "s")).then_some((line, text))
    };
    let mut right: Vec<_> = all.iter().filter_map(message_for).collect();
    let command = format!("{shard}publish {channel} hello");
    talk.expect(publisher, &command, &format!(":{}", right.len()))?;
    talk.rest();
    let mut got = Vec::new();
    for &line in lines {
        got.extend(talk.arrived(line).iter().map(|said| (line, said.text().to_owned())));
    }
    got.sort();
    right.sort();
    (got == right).then_some(()).ok_or_else(|| format!("`{command}` sends {got:?}, not {right:?}"))
}

fn count(talk: &mut Conversation<'_>, line: Line, all: &BTreeSet<Subscription>) -> Outcome {
    let names = |kind| all.iter().filter(move |it| it.1 == kind).map(|it| it.2);
    let (kind, shard) = talk.pick(&[("", ""), ("s", "shard")]);
    let counts = CHANNELS
        .map(|name| format!("{name}, :{}", names(kind).filter(|other| *other == name).count()));
    let command = format!("pubsub {shard}numsub {}", CHANNELS.join(" "));
    talk.expect(line, &command, &format!("...[{}]", counts.join(", ")))?;
    let patterns = names("p").collect::<BTreeSet<_>>().len();
    talk.expect(line, "pubsub numpat", &format!(":{patterns}"))?;
    let mut listed = talk.ask(line, &format!("pubsub {shard}channels a*"))?.parts;
    listed.sort();
    let right: BTreeSet<_> = names(kind).filter(|name| name.starts_with('a')).collect();
    let is_right = listed.iter().map(Said::text).eq(right.iter().copied());
    is_right.then_some(()).ok_or_else(|| format!("PUBSUB lists {listed:?}, not {right:?}"))
}
