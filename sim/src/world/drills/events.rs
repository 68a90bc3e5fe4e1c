//! Writes of the whole command table, one at a time. Each leaves the events that Redis would, for
//! the keys that it has changed.

use std::collections::BTreeSet;

use driftless_core::command::spec::flag;

use super::Outcome;
use super::conversation::{Conversation, Line};
use crate::check::as_modelled;
use crate::check::model::database::{Database, Place};
use crate::generate::{Generator, KEYSPACES, spec_of};

/// Commands, and their events besides `new`, `del` and `expired`. Other commands have their names.
const NAMES: [(&str, &str); 26] = [
    ("set setex psetex setnx getset mset msetnx msetex", "set expire"),
    ("incr decr decrby", "incrby"),
    ("getex", "expire persist"),
    ("pexpire expireat pexpireat", "expire"),
    ("bitfield", "setbit"),
    ("bitop", "set"),
    ("pfmerge", "pfadd"),
    ("geoadd", "zadd"),
    ("georadius georadiusbymember", "georadiusstore"),
    ("lpushx", "lpush"),
    ("rpushx", "rpush"),
    ("lmove blmove rpoplpush brpoplpush", "lpush rpush lpop rpop"),
    ("lmpop blmpop blpop brpop", "lpop rpop"),
    ("hmset hsetnx", "hset"),
    ("hsetex", "hset hexpire hdel"),
    ("hgetex hgetdel", "hexpire hpersist hdel"),
    ("hexpire hpexpire hexpireat hpexpireat", "hexpire hdel"),
    ("smove", "srem sadd"),
    ("zadd zincrby", "zadd zincr"),
    ("zmpop bzmpop bzpopmin bzpopmax", "zpopmin zpopmax"),
    ("xadd", "xadd xtrim"),
    ("xreadgroup xclaim xautoclaim", "xgroup-createconsumer"),
    ("sort", "sortstore"),
    ("copy", "copy_to"),
    ("rename renamenx", "rename_from rename_to"),
    ("move", "move_from move_to"),
];
/// These commands may change a key without an event.
const SILENT: &str = "xack xclaim xautoclaim xreadgroup flushdb flushall swapdb";
/// These commands have no event unless they change its key. Others may write what is there.
const EXACT: &str = "del unlink getdel delex setnx msetnx persist move renamenx hdel hgetdel hsetnx \
    hpersist linsert lpushx rpushx lrem lpop rpop lmpop blmpop blpop brpop sadd srem spop zrem \
    zpopmin zpopmax zmpop zremrangebyrank zremrangebyscore zremrangebylex pfadd setbit xdel xtrim \
    xgroup|create xgroup|createconsumer xgroup|delconsumer xgroup|destroy xack";

/// These commands have their own event too if they remove the last element.
const EMPTYING: &str = "ltrim lrem lpop rpop srem spop hdel hgetdel zrem zpopmin zpopmax \
    zremrangebyrank zremrangebyscore zremrangebylex";

/// A key that ends within this number of milliseconds could have events at any time.
const SOON: i64 = 600_000;

pub(super) fn drill(talk: &mut Conversation<'_>) -> Outcome {
    let (listener, writer) = (talk.open_listener()?, talk.open_listener()?);
    talk.expect(writer, "CONFIG SET notify-keyspace-events KEAn", "+OK")?;
    talk.expect(writer, "CONFIG GET notify-keyspace-*", "%[notify-keyspace-events, AnKE]")?;
    talk.send(listener, "PSUBSCRIBE __key*@[56]__:*");
    talk.next(listener)?;
    let mut generator = Generator::new(&mut talk.chance, |spec| spec.has(flag::WRITE));
    let mut before = clear(talk, writer, listener)?;
    for _ in 0..80 {
        let now = talk.world.machines.nodes[0].clock.read(talk.world.machines.now).wall.0;
        let command = generator.on_keys(&mut talk.chance, now);
        let Some(spec) = spec_of(&command) else { continue };
        talk.send_words(writer, &command.iter().map(Vec::as_slice).collect::<Vec<_>>());
        let answer = talk.answer(writer)?;
        generator.hear(&command, format!("${}\r\n{answer}\r\n", answer.text().len()).as_bytes());
        let (events, after) = (arrived_events(talk, listener)?, keys(talk));
        let ends_soon = |at: i64| at < now.cast_signed() + SOON;
        let is_spoilt = after.iter().any(|(_, item)| item.deadlines().any(ends_soon));
        if !is_spoilt && !has_expiry(&events) {
            let Some(what) = judge_all(spec.name, &events, [&before, &after]) else {
                before = after;
                continue;
            };
            // A key may just have ended, with its event still on the way.
            if !has_expiry(&arrived_events(talk, listener)?) {
                return Err(what);
            }
        }
        before = clear(talk, writer, listener)?;
    }
    Ok(())
}

fn has_expiry(events: &[(Place, String)]) -> bool {
    events.iter().any(|(_, event)| event.ends_with("expired"))
}

/// What is wrong with the events of a command.
fn judge_all(command: &str, events: &[(Place, String)], states: [&Database; 2]) -> Option<String> {
    let stored = states.iter().flat_map(|state| state.iter()).map(|(place, _)| place);
    let places: BTreeSet<_> = stored.chain(events.iter().map(|(place, _)| place)).collect();
    places.into_iter().find_map(|place| {
        let own = events.iter().filter(|it| it.0 == *place).map(|it| it.1.as_str());
        let (own, key) = (own.collect::<Vec<_>>(), place.1.escape_ascii());
        let what = judge(command, &own, place, states)?;
        Some(format!("{command} leaves the events {own:?} of {key}, {what}"))
    })
}

/// What is wrong with the events of a key.
fn judge(
    command: &str,
    events: &[&str],
    place: &Place,
    states: [&Database; 2],
) -> Option<&'static str> {
    let is_in = |names: &str, name: &str| names.split_whitespace().any(|it| it == name);
    let [before, after] = states.map(|state| state.get(place));
    let own = command.replace('|', "-");
    let names = NAMES.iter().find(|it| is_in(it.0, command)).map_or(own.as_str(), |it| it.1);
    let has = |names: &str| events.iter().any(|event| is_in(names, event));
    let replaces = is_in("rename copy restore", command);
    if events.iter().any(|event| !is_in(names, event) && !is_in("new del", event)) {
        Some("but has no such event")
    } else if before == after {
        (is_in(EXACT, command) && !events.is_empty()).then_some("but has not changed it")
    } else if is_in(SILENT, command) {
        None
    } else if has("new") != before.is_none() && !(replaces && before.is_some()) {
        Some("but `new` must show that it was created")
    } else if has("del rename_from move_from") != after.is_none() {
        Some("but `del` must show that it is gone")
    } else {
        // An overflow that fails leaves the string longer, as in Redis.
        let has_own = after.is_some() && command != "bitfield" || is_in(EMPTYING, command);
        (has_own && !has(names)).then_some("but has changed it")
    }
}

/// The events that have arrived. Each must come in both of its channels.
fn arrived_events(talk: &mut Conversation<'_>, listener: Line) -> Outcome<Vec<(Place, String)>> {
    let (mut by_key, mut by_name) = (Vec::new(), Vec::new());
    let arriving = std::iter::from_fn(|| {
        talk.rest();
        Some(talk.arrived(listener)).filter(|messages| !messages.is_empty())
    });
    for message in arriving.flatten() {
        let [_, _, channel, text] = &message.parts[..] else { return Err(message.to_string()) };
        let (kind, name) = channel.text().split_once("__:").ok_or_else(|| message.to_string())?;
        let keyspace = KEYSPACES[usize::from(kind.ends_with('6'))];
        if kind.starts_with("__keyspace") {
            by_key.push(((keyspace, name.into()), text.text().to_owned()));
        } else {
            by_name.push(((keyspace, text.text().into()), name.to_owned()));
        }
    }
    if by_key == by_name { Ok(by_key) } else { Err(format!("{by_key:?} is not {by_name:?}")) }
}

/// The keys that the leaders hold. Their names are text, like those in the events.
fn keys(talk: &Conversation<'_>) -> Database {
    let (world, mut all) = (&*talk.world, Database::default());
    for view in world.partitions().filter_map(|id| world.machines.view(world.leader(id)?, id)) {
        for ((keyspace, name), item) in as_modelled::keys_in(view.store(), 0).iter() {
            let name = String::from_utf8_lossy(name).into_owned();
            all.put((*keyspace, name.into()), Some(item.clone()));
        }
    }
    all
}

fn clear(talk: &mut Conversation<'_>, writer: Line, listener: Line) -> Outcome<Database> {
    for keyspace in KEYSPACES.into_iter().rev() {
        talk.expect(writer, &format!("SELECT {keyspace}"), "+OK")?;
        talk.expect(writer, "FLUSHDB", "+OK")?;
    }
    talk.rest();
    talk.arrived(listener);
    Ok(Database::default())
}
