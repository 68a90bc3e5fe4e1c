//! Scripts and functions among the random commands.

use driftless_core::command::spec::flag::NOSCRIPT;
use driftless_core::rng::Rng;

use crate::same_as_redis::commands::Command;

/// They pass their arguments on as a command. The last one speaks RESP3.
const WRAPPERS: [&str; 3] = [
    "return redis.call(unpack(ARGV))",
    "return redis.pcall(unpack(ARGV))",
    "redis.setresp(3) return redis.pcall(unpack(ARGV))",
];

/// Scripts that use the table `redis`, rightly and wrongly.
const SCRIPTS: [&str; 18] = [
    "return {KEYS, ARGV, 3.9, -3.9, 1e30, true, false, type, {ok='a\\nb'}, {err='x'}, nil, 1}",
    "return {{double=0.1}, {big_number='12'}, {map={a=1}}, {set={a=true}}}",
    "redis.setresp(3) return {true, false, {verbatim_string={format='md', string='hi'}}}",
    "redis.call('set', KEYS[1], 1/3) return redis.call('incr', KEYS[1])",
    "return {pcall(redis.call, 'lpush', KEYS[1], 1e15, 1e-7, 1e21)}",
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end",
    "redis.call('select', 1) return redis.call('incr', KEYS[1])",
    "return {redis.pcall('nothing'), redis.pcall('get'), redis.pcall('get', {}), redis.pcall()}",
    "return redis.call('multi')",
    "return {redis.error_reply(ARGV[1]), redis.status_reply(ARGV[1]), redis.error_reply()}",
    "return {redis.sha1hex(ARGV[1]), redis.acl_check_cmd('get', 'a'), redis.replicate_commands()}",
    "redis.set_repl(ARGV[1]) redis.setresp(ARGV[1])",
    "error({err='MINE ' .. ARGV[1]})",
    "return undeclared",
    "#!lua flags=no-writes,allow-oom\nreturn redis.call('del', KEYS[1])",
    "#!lua\nreturn redis.call('blpop', KEYS[1], 0)",
    "#!lua flags=wrong\n",
    "retur 1",
];

const LIBRARIES: [&str; 5] = [
    "#!lua name=l\nredis.register_function('f', function(k, a) return redis.call('append', k[1], a[1]) end)",
    "#!lua name=l\nredis.register_function{function_name='g', description='d', flags={'no-writes'}, \
     callback=function(k) return redis.call('type', k[1]) end}",
    "#!lua name=m\nredis.register_function('f', function() return KEYS end)",
    "#!lua name=l\nredis.register_function('f')",
    "#!lua\n",
];

/// The same command within a script, if its reply can be compared there. It keeps its own row,
/// which says how.
pub(super) fn within_script(command: Command, rng: &mut Rng) -> Command {
    let Command { spec, words } = &command;
    let is_plain = !spec.keys.is_empty() && !spec.has(NOSCRIPT) && !spec.name.contains('|');
    if !is_plain || spec.name.ends_with("scan") {
        return command;
    }
    let head = ["EVAL", one_of(&WRAPPERS, rng), "0"].map(Vec::from);
    Command { spec, words: [&head, &words[..]].concat() }
}

/// A few commands on scripts or on functions.
pub(super) fn series(key: &str, value: &str, rng: &mut Rng) -> Vec<Command> {
    // Redis cuts errors at a zero, and a line break in one breaks its protocol.
    let value = if value.contains('\n') { "plain" } else { value };
    let script = one_of(&SCRIPTS, rng);
    let sha = sha1_smol::Sha1::from(script).digest().to_string();
    let [one, other] = [(); 2].map(|()| one_of(&LIBRARIES, rng));
    let name = one_of(&["f", "F", "g"], rng);
    let lines: &[&[&str]] = match rng.up_to(3) {
        0 => &[&[one_of(&["EVAL", "EVAL_RO"], rng), script, "1", key, value]],
        1 => &[
            &["SCRIPT", "FLUSH"],
            &["EVALSHA", &sha, "0"],
            &[one_of(&["EVAL", "EVAL_RO"], rng), script, "1", key, value],
            &["SCRIPT", "EXISTS", &sha, value],
        ],
        2 => &[
            &["SCRIPT", "FLUSH"],
            &["SCRIPT", "LOAD", script],
            &["EVALSHA", &sha, "1", key, value],
        ],
        _ => &[
            &["FUNCTION", "FLUSH"],
            &["FUNCTION", "LOAD", one],
            &["FUNCTION", "LOAD", one_of(&["REPLACE", "REPLACE", "OTHER"], rng), other],
            &[one_of(&["FCALL", "FCALL_RO"], rng), name, "1", key, value],
            &["FUNCTION", "LIST", "LIBRARYNAME", "l", "WITHCODE"],
            &["FUNCTION", "STATS"],
            &["FUNCTION", "DELETE", "l"],
        ],
    };
    lines.iter().map(|words| Command::of(words)).collect()
}

fn one_of<'a>(all: &[&'a str], rng: &mut Rng) -> &'a str {
    all[rng.up_to(all.len() as u64 - 1) as usize]
}
