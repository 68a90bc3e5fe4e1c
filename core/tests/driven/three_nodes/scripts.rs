//! Scripts and functions at several nodes. Where Redis has the same case, the reply is its own.

use crate::three_nodes::three::{MS, Three};

/// Runs lines of `node command -> answer`. Double quotes keep a word together, and `...` at the end
/// of a reply stands for any rest. Of two partitions, `a` and `b` lie in different ones.
fn play(partitions: u32, story: &str) {
    let mut three = Three::new(partitions);
    three.run(3_000 * MS);
    for line in story.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (command, wanted) = line.split_once(" -> ").expect("a command and its answer");
        let command = command.replace("\\n", "\n");
        let parts = command.split('"').enumerate();
        let words: Vec<&str> = parts
            .flat_map(
                |(at, part)| {
                    if at % 2 == 1 { vec![part] } else { part.split_whitespace().collect() }
                },
            )
            .collect();
        let node: usize = words[0].parse().expect("a node");
        let reply = three.ask(node - 1, &words[1..]).trim_end().replace("\r\n", " ");
        match wanted.strip_suffix("...") {
            Some(start) => assert!(reply.starts_with(start), "{command}: {reply}"),
            None => assert_eq!(reply, wanted, "{command}"),
        }
    }
}

#[test]
fn values_are_translated_as_in_redis() {
    play(
        1,
        r#"1 EVAL "return {KEYS[1], ARGV[1], 3.9, true, false, {ok='a'}, nil, 1}" 1 k v -> *6 $1 k $1 v :3 :1 $-1 +a
           2 EVAL "return {redis.call('set', 'a', 0.1), redis.call('mget', 'a', 'b')}" 0 -> *2 +OK *2 $3 0.1 $-1
           3 EVAL "return redis.call('echo', 2^53)" 0 -> $16 9007199254740992
           3 EVAL "return redis.call('blpop', 'list', 0)" 0 -> $-1
           1 EVAL "return redis.error_reply('x')" 0 -> -ERR x
           1 EVAL "return redis.pcall('incr', 'a')" 0 -> -ERR value is not an integer or out of range
           1 EVAL "return redis.sha1hex('')" 0 -> $40 da39a3ee5e6b4b0d3255bfef95601890afd80709
           1 HELLO 3 -> %...
           1 EVAL "redis.call('zadd', 'z', 1.5, 'm') return redis.call('zscore', 'z', 'm')" 0 -> $3 1.5
           1 EVAL "redis.setresp(3) return {redis.call('zscore', 'z', 'm'), false}" 0 -> *2 ,1.5 #f
           1 EVAL "return {{map={a=1}}, {set={b=true}}, {big_number='7'}}" 0 -> *3 %1 $1 a :1 ~1 $1 b (7"#,
    );
}

/// `os.clock` shows the count of steps. Old entries must pass their limit where they did before, so
/// this reply must never change.
#[test]
fn calls_count_the_same_steps_in_every_release() {
    let script = "local before = os.clock() redis.call('sadd', 's', unpack({1, 2, 3})) \
                  for i = 1, 100 do redis.call('rpush', 'l', i) end redis.call('lrange', 'l', 0, -1) \
                  redis.call('ltrim', 'l', 50, -1) redis.call('keys', '*') \
                  return tostring(os.clock() - before)";
    play(1, &format!("1 EVAL \"{script}\" 0 -> $10 0.00015157"));
}

#[test]
fn calls_with_short_replies_count_their_work() {
    let took = |call: &str| {
        format!(
            "local t = os.clock() redis.pcall({call}) return os.clock() - t > 0.0002 and 1 or 0"
        )
    };
    let story = [
        "for i = 1, 2000 do redis.call('sadd', 's', i) end return 1".to_owned(),
        "redis.call('hset', string.rep('a', 1000), string.rep('f', 1e6), 1) return 1".to_owned(),
        took("'sscan', 's', 0, 'match', 'x*', 'count', 2000"),
        took("'keys', '*' .. string.rep('a', 200) .. 'b'"),
        took("'hrandfield', string.rep('a', 1000), -100"),
    ];
    play(1, &story.map(|script| format!("1 EVAL \"{script}\" 0 -> :1")).join("\n"));
}

#[test]
fn a_script_that_fails_by_itself_keeps_its_writes() {
    play(
        1,
        r##"1 EVAL "redis.call('set', 'a', 'b')\nreturn redis.call('incr', 'a')" 0 -> -ERR value is not an integer or out of range script: ...
           2 GET a -> $1 b
           1 EVAL "retur 1" 0 -> -ERR Error compiling script (new function): user_script:1: '=' expected near '1'
           1 EVAL "return 1" 2 a -> -ERR Number of keys can't be greater than number of args
           1 EVAL "return redis.call('multi')" 0 -> -ERR This Redis command is not allowed from script script: ...
           1 EVAL "return redis.pcall('flushall')" 0 -> -ERR This Redis command is not allowed from script
           1 EVAL "return redis.pcall('object', 'freq', 'a')" 0 -> -ERR This Redis command is not allowed from script
           1 EVAL_RO "return redis.pcall('del', 'a')" 0 -> -ERR Write commands are not allowed from read-only scripts.
           1 EVAL "#!lua flags=no-writes\nreturn redis.pcall('del', 'a')" 0 -> -ERR Write commands are not allowed from read-only scripts.
           1 EVAL_RO "#!lua\nreturn 1" 0 -> -ERR Can not execute a script with write flag using *_ro command.
           1 EVAL "#!lua flags=x\n" 0 -> -ERR Unexpected flag in script shebang: x"##,
    );
}

#[test]
fn a_script_that_passes_a_limit_changes_nothing() {
    play(
        1,
        r#"1 SET a old EX 100 -> +OK
           1 EVAL "redis.call('del', 'a') redis.call('set', 'b', 1) return pcall(string.rep, 'x', 1e9)" 0 -> -ERR the script needed more than 64 MB; nothing was changed...
           2 EVAL "redis.call('del', 'a') local t = {string.rep('x', 1e6)} for i = 1, 9 do t = {t, t} end return t" 0 -> -ERR the script needed more than 64 MB; nothing was changed...
           3 MGET a b -> *2 $3 old $-1
           3 PERSIST a -> :1
           1 MULTI -> +OK
           1 SET b 1 -> +QUEUED
           1 EVAL "redis.call('incr', 'b') return string.rep('x', 1e9)" 0 -> +QUEUED
           1 EXEC -> *2 +OK -ERR the script needed more than 64 MB...
           2 GET b -> $1 1"#,
    );
}

#[test]
fn a_script_uses_the_keys_of_all_partitions() {
    play(
        2,
        r#"1 EVAL "return 1" 2 a b -> :1
           1 EVAL "return redis.call('set', '{a}undeclared', 1)" 1 a -> +OK
           1 EVAL "return redis.call('get', 'b')" 1 a -> $-1
           2 EVAL "return redis.call('incr', ARGV[1])" 0 a -> :1
           2 EVAL "return redis.call('incr', ARGV[1])" 0 b -> :1
           2 EVAL "return redis.call('incr', ARGV[1])" 0 a -> :2
           3 EVAL "return redis.call('mget', 'a', 'b')" 0 -> *2 $1 2 $1 1
           3 EVAL "return redis.call('dbsize')" 0 -> :3
           3 EVAL "redis.call('select', 0) return 1" 0 -> :1"#,
    );
}

#[test]
fn all_partitions_know_a_script_until_it_is_flushed() {
    play(
        2,
        r#"1 EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0 -> -NOSCRIPT No matching script. Please use EVAL.
           1 SCRIPT LOAD "return 1" -> $40 e0e1f9fabfc9d4800c877a703b823ac0578ff8db
           2 EVALSHA E0E1F9FABFC9D4800C877A703B823AC0578FF8DB 1 a -> :1
           3 EVALSHA_RO e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 b -> :1
           3 SCRIPT EXISTS no e0e1f9fabfc9d4800c877a703b823ac0578ff8db -> *2 :0 :1
           2 FLUSHALL -> +OK
           2 SCRIPT EXISTS e0e1f9fabfc9d4800c877a703b823ac0578ff8db -> *1 :1
           2 SCRIPT FLUSH -> +OK
           1 EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 a -> -NOSCRIPT...
           1 EVAL "return 1" 1 a -> :1
           1 EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 b -> :1
           1 SCRIPT KILL -> -NOTBUSY No scripts in execution right now."#,
    );
}

#[test]
fn scripts_run_within_transactions_and_change_watched_keys() {
    play(
        2,
        r#"1 MULTI -> +OK
           1 EVAL "return 1" 0 -> +QUEUED
           1 SET a 5 -> +QUEUED
           1 EVAL "for i = 1, 300000 do end return redis.call('incr', KEYS[1])" 1 a -> +QUEUED
           1 PING -> +QUEUED
           1 EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0 -> +QUEUED
           1 EVAL_RO "return redis.call('get', 'a')" 0 -> +QUEUED
           1 EXEC -> *6 :1 +OK :6 +PONG :1 $1 6
           1 WATCH a -> +OK
           2 EVAL "return redis.call('incr', 'a')" 1 {a}other -> :7
           1 MULTI -> +OK
           1 EVAL "return redis.call('incr', 'a')" 0 -> +QUEUED
           1 EXEC -> *-1
           3 EVAL "for i = 1, 300000 do end return redis.call('get', 'a')" 1 a -> $1 7"#,
    );
}

#[test]
fn functions_are_registered_by_libraries() {
    play(
        2,
        r##"1 FUNCTION LOAD "#!lua name=l\nlocal n = 0 redis.register_function('add', function(k, a) n = n + a[1] return redis.call('incrby', k[1], n) end)" -> $1 l
           2 FCALL add 1 a 2 -> :2
           3 FCALL ADD 1 b 3 -> :3
           3 FCALL add 1 b 3 -> :6
           3 FCALL_RO add 1 b 3 -> -ERR Can not execute a script with write flag using *_ro command.
           1 FUNCTION LOAD "#!lua name=l\nredis.register_function('x', type)" -> -ERR Library 'l' already exists
           1 FUNCTION LOAD "#!lua name=m\nredis.register_function('add', type)" -> -ERR Function add already exists
           1 FUNCTION LOAD "#!lua name=m\nwhile true do end" -> -ERR Error registering functions: ERR FUNCTION LOAD timeout
           1 FUNCTION LOAD REPLACE "#!lua name=l\nredis.register_function{function_name='get', flags={'no-writes'}, callback=function(k) return redis.call('get', k[1]) end}" -> $1 l
           2 FCALL add 1 a 2 -> -ERR Function not found
           2 FCALL_RO get 1 b -> $1 6
           2 FUNCTION LIST -> *1 *6 $12 library_name $1 l $6 engine $3 LUA $9 functions *1 *6 $4 name $3 get $11 description $-1 $5 flags *1 +no-writes
           3 FUNCTION RESTORE nonsense -> -ERR DUMP payload version or checksum are wrong
           3 FUNCTION DELETE l -> +OK
           1 FCALL get 1 b -> -ERR Function not found"##,
    );
}

#[test]
fn time_stands_still_within_a_script_and_rises_from_each_to_the_next() {
    let time = "local t = redis.call('time') assert(t[2] == redis.call('time')[2]) \
                return t[1] * 1000000 + t[2]";
    let writer = format!("redis.call('incr', KEYS[1]) {time}");
    let mut three = Three::new(1);
    three.run(3_000 * MS);
    let mut times: Vec<u64> = Vec::new();
    for at in 0..3 {
        for kind in "wwwwrrwoowr(wwro)ww".repeat(10).chars() {
            let words = match kind {
                'w' => vec!["EVAL", &writer, "1", "a"],
                'r' => vec!["EVAL", time, "1", "a"],
                'o' => vec!["EVAL_RO", time, "1", "a"],
                '(' => vec!["MULTI"],
                _ => vec!["EXEC"],
            };
            three.nodes[at].pipeline.push_back(words.into_iter().map(String::from).collect());
        }
        let replies = three.ask(at, &["PING"]);
        times.extend(replies.lines().filter_map(|it| it.strip_prefix(':')?.parse::<u64>().ok()));
    }
    assert_eq!(times.len(), 510);
    assert!(times.is_sorted_by(|one, next| one < next), "{times:?}");
    assert!(times.iter().all(|time| (1_700_000_003..1_700_000_008).contains(&(time / 1_000_000))));
}
