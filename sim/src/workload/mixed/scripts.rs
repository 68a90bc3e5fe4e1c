//! Clients that use scripts. They take and free locks, write several keys together, and send
//! commands of other workloads within a script, so that the checkers of those judge scripts too.

use crate::check::whole_transaction::KEYS;
use crate::check::{OperationId, one_holder};
use crate::connections::Clients;
use crate::coverage::Situation;
use crate::hardware::queue::MS;
use crate::workload::mixed::Mixed;
use crate::workload::mixed::other_commands::OnReply;
use crate::workload::mixed::transactions::is_counting;

/// Runs a command on the declared key, and then idles. So it may end in a later turn.
const WRAPPER: &str = "local answer = redis.call(ARGV[2], KEYS[1], unpack(ARGV, 3))
    for i = 1, tonumber(ARGV[1]) do end
    return answer";
/// Takes a lock, with the turns of its script between the test and the write.
const TAKE: &str = "if redis.call('EXISTS', KEYS[1]) == 1 then return 0 end
    for i = 1, tonumber(ARGV[3]) do end
    redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])
    return 1";
const FREE: &str =
    "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end";
/// Gives three keys one random value. It declares only the first, and may idle without end.
const TOGETHER: &str = "local value = math.random(1e9)
    redis.call('SET', KEYS[1], value)
    for i = 1, tonumber(ARGV[1]) do end
    return redis.call('MSET', '{t}1', value, '{t}2', value)";
const READ_TOGETHER: &str = "local first = redis.call('GET', KEYS[1])
    for i = 1, tonumber(ARGV[1]) do end
    return {first, redis.call('GET', '{t}1'), redis.call('GET', '{t}2')}";
/// Rounds of an idle loop that stay within the limit of steps.
const MAX_IDLE: u64 = 3_000;
const LOCKS: [&str; 2] = ["lock0", "lock1"];

impl Mixed {
    /// Sends a script of this workload, or a command that concerns them.
    pub(super) fn use_scripts(&mut self, client: usize, clients: &mut Clients<'_>) {
        let idle = idle(clients);
        let first = KEYS[0];
        let sha = sha1_smol::Sha1::from(TOGETHER).digest().to_string();
        // A user may lack the right to MULTI, and EXEC would forget a watched key.
        let may_queue = clients.connections[client].user.is_none() && !is_counting(client, clients);
        let (words, on_reply): (&[&str], _) = match clients.machines.rngs.scripts.up_to(39) {
            0..16 => return self.use_lock(client, clients),
            16..20 => (&["EVALSHA", &sha, "1", first, &idle], OnReply::Nothing),
            20..23 => (&["EVAL", TOGETHER, "1", first, &idle], OnReply::Nothing),
            23 => (&["EVAL", TOGETHER, "1", first, "1e18"], OnReply::Undone),
            24 => (&["SCRIPT", "FLUSH"], OnReply::Nothing),
            25 => (&["SCRIPT", "LOAD", TOGETHER], OnReply::Nothing),
            26 => (&["SCRIPT", "KILL"], OnReply::Nothing),
            27..30 if may_queue => {
                for words in [&["MULTI"][..], &["EVAL", TOGETHER, "1", first, &idle]] {
                    send_texts(client, words, OnReply::Nothing, clients);
                }
                send_texts(
                    client,
                    &["EVALSHA", &sha, "1", first, &idle],
                    OnReply::Nothing,
                    clients,
                );
                (&["EXEC"], OnReply::Nothing)
            }
            27..34 => (&["EVAL_RO", READ_TOGETHER, "1", first, &idle], OnReply::Together),
            _ => (&["MGET", first, KEYS[1], KEYS[2]], OnReply::Together),
        };
        send_texts(client, words, on_reply, clients);
    }

    /// Tries to take a lock, or frees it with the token of its latest holder.
    fn use_lock(&mut self, client: usize, clients: &mut Clients<'_>) {
        let rng = &mut clients.machines.rngs.scripts;
        let lock = rng.up_to(1) as usize;
        let millis = [300, 5_000][rng.up_to(1) as usize];
        if let Some(token) = self.locks.holder(lock).filter(|_| rng.chance(1, 3)) {
            self.locks.freed(token);
            let words = ["EVAL", FREE, "1", LOCKS[lock], &token.to_string()];
            return send_texts(client, &words, OnReply::Nothing, clients);
        }
        let token = self.locks.asked(lock, clients.machines.now, millis * MS, era(lock, clients));
        let [value, millis, idle] = [token.to_string(), millis.to_string(), idle(clients)];
        let words = ["EVAL", TAKE, "1", LOCKS[lock], &value, &millis, &idle];
        send_texts(client, &words, OnReply::Locked(token), clients);
    }

    /// The reply to a client that has tried to take a lock.
    pub(super) fn locked(&mut self, token: usize, reply: &[u8], clients: &mut Clients<'_>) {
        if reply != b":1\r\n" {
            return;
        }
        match self.locks.granted(
            token,
            clients.machines.now,
            era(self.locks.lock_of(token), clients),
        ) {
            Ok(()) => clients.counts.coverage.reach(Situation::LockTakenByScript),
            Err(what) => clients.report_violation(one_holder::NAME, what),
        }
    }
}

/// Whether the next command is a script, or within one.
pub(super) fn wants_script(clients: &mut Clients<'_>) -> bool {
    let share = clients.options.workload.scripts;
    share > 0 && !clients.machines.settling && clients.machines.rngs.scripts.chance(share, 100)
}

/// Sends a command whose first argument is its key within a script.
pub(crate) fn send_in_script(
    client: usize,
    parts: &[&[u8]],
    operations: (OperationId, u32),
    clients: &mut Clients<'_>,
) {
    let idle = idle(clients);
    let head = [b"EVAL", WRAPPER.as_bytes(), b"1", parts[1], idle.as_bytes(), parts[0]];
    let text = format!("in a script: {}", parts[..2].join(&b' ').escape_ascii());
    clients.send_command(client, &[&head, &parts[2..]].concat(), operations, text);
    let partition =
        (operations.1 == 1).then(|| clients.machines.partitioning().partition_of(parts[1]));
    clients.connections[client].pending.back_mut().expect("it was just sent").partition = partition;
}

/// The reply to a script that writes and then loops without end.
pub(super) fn undone(reply: &[u8], clients: &mut Clients<'_>) {
    if reply.starts_with(b"-ERR the script took more than") {
        clients.counts.coverage.reach(Situation::ScriptUndone);
    }
}

/// A number that grows when a lock is evicted, when an entry with it is lost, and with each 100 ms
/// by which its log has had reason to jump. The checker's margin covers shorter jumps.
fn era(lock: usize, clients: &Clients<'_>) -> u64 {
    let name = LOCKS[lock];
    let losses = clients.checkers.losses();
    let home = clients.machines.partitioning().partition_of(name.as_bytes());
    let jumped: u64 = clients.checkers.ttl_kept.clocks.jumps(home).map(|(_, millis)| millis).sum();
    let evicted = losses.evictions().iter().filter(|it| it.key().name == name.as_bytes()).count();
    jumped / 100 + (evicted + losses.count_of(name)) as u64
}

/// The rounds of an idle loop: none in half of the scripts.
pub(super) fn idle(clients: &mut Clients<'_>) -> String {
    let rng = &mut clients.machines.rngs.scripts;
    (rng.up_to(1) * rng.up_to(MAX_IDLE)).to_string()
}

pub(super) fn send_texts(
    client: usize,
    words: &[&str],
    on_reply: OnReply,
    clients: &mut Clients<'_>,
) {
    let parts: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
    clients.send_unrecorded(client, &parts, on_reply);
}
