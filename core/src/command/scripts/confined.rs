//! Proves from its text that a script uses only its declared keys. Such a script is *confined*: it
//! never leaves their partition, so commands for other partitions need not wait for it.

use alloc::vec::Vec;

use driftless_lua::{Argument, HostCall, calls_only};

use crate::command::scripts::shebang;
use crate::command::scripts::texts::{Sha, text_of};
use crate::command::spec::{KeySpec, Places, Spec};
use crate::command::table::{Unresolved, resolve};
use crate::resp::{Args, ArgsBuffer};
use crate::store::Store;

/// A longer text is not worth the time of a turn.
const MOST_BYTES: usize = 64 << 10;

/// Whether the script of EVAL or EVALSHA is confined. `None` if `store` lacks its text.
pub(crate) fn is_confined(spec: &Spec, args: &Args<'_>, store: Option<&Store>) -> Option<bool> {
    Some(if spec.name.starts_with("evalsha") {
        is_confined_text(&text_of(Sha::parse(args.at(1))?, store?)?.to_vec())
    } else {
        is_confined_text(args.at(1))
    })
}

fn is_confined_text(text: &[u8]) -> bool {
    text.len() <= MOST_BYTES
        && shebang::of_script(text).is_ok_and(|(_, lua)| calls_only(lua, "redis", "KEYS", stays))
}

/// Whether a call uses no other keys than items of `KEYS`.
fn stays(HostCall { function, arguments, .. }: &HostCall<'_>) -> bool {
    if !matches!(*function, b"call" | b"pcall") {
        return true;
    }
    let name = [0, 1].map(|at| match arguments.get(at) {
        Some(Argument::Literal(word)) => *word,
        _ => &[],
    });
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let (Ok(spec) | Err(Unresolved::Arity(spec))) = resolve(&buffer.compose(&mut bytes, &name))
    else {
        return false;
    };
    match spec.name {
        "echo" | "ping" | "publish" | "spublish" | "time" => true,
        // Their other arguments name keyspaces, or patterns of keys.
        "copy" | "move" | "sort" | "sort_ro" => false,
        _ => !spec.keys.is_empty() && spec.keys.iter().all(|keys| are_declared(keys, arguments)),
    }
}

fn are_declared(keys: &KeySpec, arguments: &[Argument<'_>]) -> bool {
    let Places::Range { first, last, step } = keys.places else { return false };
    let first = usize::from(first);
    let step = usize::from(step);
    let last = first + usize::try_from(last).unwrap_or(arguments.len() + step);
    let further = arguments.last().filter(|it| **it == Argument::Many);
    let mut names = (first..=last).step_by(step).filter_map(|at| arguments.get(at).or(further));
    names.all(|name| *name == Argument::Item)
}

#[cfg(test)]
mod tests {
    use super::is_confined_text;

    #[test]
    fn ordinary_scripts_are_confined() {
        for text in [
            "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.pcall('DEL', KEYS[1]) end",
            "#!lua\nredis.call('HSET', KEYS[#KEYS], unpack(ARGV)) return redis.status_reply('OK')",
            "local call, key = redis.call, KEYS[1] local function f() call('INCR', key) end f()",
            "for _, key in ipairs(KEYS) do redis.call('SET', key, redis.call('TIME')[1]) end",
            "redis.call('DEL', unpack(KEYS, 2)) redis.call('PUBLISH', ARGV[1], 1)",
            "redis.call('MSET', KEYS[1], 1, KEYS[2], ARGV[1]) redis.call('XINFO', 'GROUPS', KEYS[1])",
        ] {
            assert!(is_confined_text(text.as_bytes()), "{text}");
        }
    }

    #[test]
    fn no_way_to_another_key_is_missed() {
        for text in [
            "redis.call('GET', ARGV[1])",
            "redis.pcall('GET', KEYS[1] .. 'x')",
            "redis.call('GET', KEYS[1]:upper())",
            "redis.call('GET', KEYS[2] or 'x')",
            "redis.call(ARGV[1], KEYS[1])",
            "redis.call('RENAME', KEYS[1], 'x')",
            "redis.call('MSET', KEYS[1], unpack(ARGV))",
            "redis.call('ZUNIONSTORE', KEYS[1], 1, 'x')",
            "redis.call('SORT_RO', KEYS[1], 'BY', 'x*')",
            "redis.call('COPY', KEYS[1], KEYS[2], 'DB', 1)",
            "redis.call('SELECT', 1) redis.call('GET', KEYS[1])",
            "KEYS[1] = 'x' redis.call('GET', KEYS[1])",
            "local all = (KEYS) table.insert(all, 'x') redis.call('GET', KEYS[2])",
            "local _, all = ipairs(KEYS) all[1] = 'x' redis.call('GET', KEYS[1])",
            "local KEYS = ARGV redis.call('GET', KEYS[1])",
            "local function unpack() return 'x' end redis.call('GET', unpack(KEYS))",
            "for at in ipairs(KEYS) do redis.call('GET', at) end",
            "local key = KEYS[1] for _ = 1, 2 do redis.call('GET', key) key = 'x' end",
            "local key = KEYS[1] local function f() key = 'x' end f() redis.call('GET', key)",
            "local call = redis.call call('GET', 'x') call = nil",
            "repeat local call = redis.call until call('GET', 'x')",
            "local t = {} t[redis.call('GET', 'x')] = 1",
            "pcall(redis.call, 'GET', 'x')",
            "redis[ARGV[1]]('GET', 'x')",
            "_G.redis.call('GET', 'x')",
            "loadstring(ARGV[1])()",
        ] {
            assert!(driftless_lua::Program::compile(text.as_bytes(), "test").is_ok(), "{text}");
            assert!(!is_confined_text(text.as_bytes()), "{text}");
        }
    }
}
