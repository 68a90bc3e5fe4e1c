//! What a comparison on several partitions leaves out. Any `CROSSSLOT` that remains is a
//! difference.

use driftless_core::command::Scope;
use driftless_core::resp::ArgsBuffer;
use driftless_tests::cluster::Cluster;
use driftless_tests::info::connect;
use driftless_tests::ring::settled;

use crate::Failure;
use crate::same_as_redis::commands::Command;

const LEFT_OUT: [&str; 6] = [
    "SWAPDB: it gets CROSSSLOT",
    "SORT with BY or GET: patterns cannot name keys of other partitions",
    "commands on all keys in MULTI: they get CROSSSLOT",
    "scripts that use undeclared keys, or other keyspaces: they get CROSSSLOT",
    "the events of keys: each partition publishes its own",
    "waiting connections: a transaction may overtake them",
];

/// Makes MSET, MGET and DEL atomic, and prints what is left out.
pub(super) fn prepare(cluster: &Cluster) -> Result<(), Failure> {
    settled(cluster, 0);
    let words = ["SET", "atomic-multi-key", "yes"];
    settled(cluster, redis::cmd("RING").arg(&words).query(&mut connect(&cluster.url(0))?)?);
    for what in LEFT_OUT {
        println!("left out on several partitions: {what}");
    }
    Ok(())
}

/// Removes the commands that are left out, and lets scripts declare their keys.
pub(super) fn adapt(commands: &mut Vec<Command>) {
    let mut is_queued = false;
    commands.retain_mut(|command| {
        let spec = command.spec;
        let has =
            |name: &str| command.words.iter().any(|it| it.eq_ignore_ascii_case(name.as_bytes()));
        let is_wrapped = command.words[0] == b"EVAL" && spec.name != "eval";
        let is_left_out = match (spec.name, spec.scope) {
            ("swapdb", _) => true,
            ("sort" | "sort_ro", _) => has("BY") || has("GET"),
            ("move", _) => is_wrapped,
            ("copy", _) => is_wrapped && has("DB"),
            _ if command.words.iter().any(|it| it.starts_with(b"redis.call('select'")) => true,
            (_, Scope::EveryRead(_) | Scope::EveryWrite(_) | Scope::RandomKey) => is_queued,
            _ => false,
        };
        is_queued = spec.name == "multi" || is_queued && !matches!(spec.name, "exec" | "discard");
        if is_wrapped {
            declare_keys(command);
        }
        !is_left_out
    });
}

/// Turns `EVAL script 0 command...` into a call that names the keys of the command.
fn declare_keys(Command { spec, words }: &mut Command) {
    let inner: Vec<&[u8]> = words[3..].iter().map(Vec::as_slice).collect();
    if spec.accepts(inner.len()) {
        let (mut buffer, mut bytes) = (ArgsBuffer::default(), Vec::new());
        let args = buffer.compose(&mut bytes, &inner);
        let keys: Vec<_> = spec.keys_in(&args).map(|(at, _)| inner[at].to_vec()).collect();
        words[2] = keys.len().to_string().into();
        words.splice(3..3, keys);
    }
}
