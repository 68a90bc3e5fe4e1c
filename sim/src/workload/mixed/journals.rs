//! Clients that append to journals: lists on which all features meet. Plain commands, transactions
//! and scripts write them. They grow until they have many pages and their commands run long. They
//! get a distant deadline, so a `volatile` policy may evict them.

use crate::check::Moment;
use crate::check::appended_once::{self, JOURNALS};
use crate::connections::Clients;
use crate::machines::rngs::Indices as _;
use crate::workload::mixed::other_commands::OnReply;
use crate::workload::mixed::scripts::{idle, send_texts};
use crate::workload::mixed::transactions::is_counting;

/// Appends two elements, with the turns of the script between them.
const APPEND: &str = "redis.call('RPUSH', KEYS[1], ARGV[1])
    for i = 1, tonumber(ARGV[2]) do end
    return redis.call('RPUSH', KEYS[1], ARGV[1])";
/// A time to live that no run and no error of a clock reaches, in milliseconds.
const DISTANT: &str = "1000000000";

/// Whether the next command is one on a journal.
pub(super) fn wants_journal(clients: &mut Clients<'_>) -> bool {
    let share = clients.options.workload.journals;
    share > 0 && clients.machines.rngs.extras.chance(share, 100)
}

/// Appends to a journal, reads it, or changes it in a way that leaves its elements.
pub(super) fn use_journal(client: usize, clients: &mut Clients<'_>) {
    let journal = clients.machines.rngs.extras.index(JOURNALS.len());
    let key = JOURNALS[journal];
    let number = clients.connections.journals.next_number();
    let idle = idle(clients);
    let element = &number.to_string();
    let has_scripts = clients.options.workload.scripts > 0;
    // A user may lack the right to MULTI, and EXEC would forget a watched key.
    let may_queue = clients.connections[client].user.is_none() && !is_counting(client, clients);
    let push: &[&str] = &["RPUSH", key, element];
    let script: &[&str] = &["EVAL", APPEND, "1", key, element, &idle];
    let expire: &[&str] = &["PEXPIRE", key, DISTANT];
    // It visits all elements, and finds none.
    let search: &[&str] = &["LREM", key, "0", "absent"];
    let (commands, elements): (&[&[&str]], _) = match clients.machines.rngs.extras.up_to(11) {
        0..3 => return read_journal(client, journal, clients),
        3 => return send_texts(client, expire, OnReply::Nothing, clients),
        4 => return send_texts(client, search, OnReply::Nothing, clients),
        5 if may_queue && has_scripts => (&[&["MULTI"], push, script, &["EXEC"]], 3),
        6 if may_queue => (&[&["MULTI"], push, search, push, &["EXEC"]], 2),
        7 | 8 if may_queue => (&[&["MULTI"], push, expire, push, &["EXEC"]], 2),
        9 | 10 if has_scripts => (&[script], 2),
        _ => (&[push], 1),
    };
    clients.connections.journals.appends(Moment(clients.machines.now), client, journal, elements);
    let (last, queued) = commands.split_last().expect("there is a command");
    for words in queued {
        send_texts(client, words, OnReply::Nothing, clients);
    }
    send_texts(client, last, OnReply::Journal(number), clients);
}

pub(crate) fn read_journal(client: usize, journal: usize, clients: &mut Clients<'_>) {
    let number = clients.connections.journals.next_number();
    let stale = clients.staleness(client);
    clients.connections.journals.reads(Moment(clients.machines.now), client, journal, stale);
    let words = ["LRANGE", JOURNALS[journal], "0", "-1"];
    send_texts(client, &words, OnReply::Journal(number), clients);
}

/// The reply to a command on a journal leaves a node.
pub(super) fn journal_replied(number: usize, reply: &[u8], clients: &mut Clients<'_>) {
    let losses = clients.checkers.losses();
    if let Err(what) =
        clients.connections.journals.replied(Moment(clients.machines.now), number, reply, losses)
    {
        clients.report_violation(appended_once::NAME, what);
    }
}
