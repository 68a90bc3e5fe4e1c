//! Clients that append to journals: lists on which all features meet. Plain commands, transactions
//! and scripts write them. They grow until they have many pages and their commands run long. They
//! get a distant deadline, so a `volatile` policy may evict them.

use super::other_commands::OnAnswer;
use crate::check::Moment;
use crate::check::appended_once::{self, JOURNALS};
use crate::queue::SECOND;
use crate::world::World;

/// Appends two elements, with the turns of the script between them.
const APPEND: &str = "redis.call('RPUSH', KEYS[1], ARGV[1])
    for i = 1, tonumber(ARGV[2]) do end
    return redis.call('RPUSH', KEYS[1], ARGV[1])";
/// A time to live that no run and no error of a clock reaches, in milliseconds.
const DISTANT: &str = "1000000000";

impl World {
    /// Whether the next command is one on a journal.
    pub(super) fn wants_journal(&mut self) -> bool {
        let share = self.options.workload.journals;
        share > 0 && self.chances.extras.chance(share, 100)
    }

    /// Appends to a journal, reads it, or changes it in a way that leaves its elements.
    pub(super) fn use_journal(&mut self, client: usize) {
        let journal = self.chances.extras.up_to(JOURNALS.len() as u64 - 1) as usize;
        let (key, number, idle) = (JOURNALS[journal], self.journals.next_number(), self.idle());
        let element = &number.to_string();
        let has_scripts = self.options.workload.scripts > 0;
        // A user may lack the right to MULTI, and EXEC would forget a watched key.
        let may_queue = self.clients[client].user.is_none() && !self.is_counting(client);
        let push: &[&str] = &["RPUSH", key, element];
        let script: &[&str] = &["EVAL", APPEND, "1", key, element, &idle];
        let expire: &[&str] = &["PEXPIRE", key, DISTANT];
        // It visits all elements, and finds none.
        let search: &[&str] = &["LREM", key, "0", "absent"];
        let (commands, elements): (&[&[&str]], _) = match self.chances.extras.up_to(11) {
            0..3 => return self.read_journal(client, journal),
            3 => return self.send_texts(client, expire, OnAnswer::Nothing),
            4 => return self.send_texts(client, search, OnAnswer::Nothing),
            5 if may_queue && has_scripts => (&[&["MULTI"], push, script, &["EXEC"]], 3),
            6 if may_queue => (&[&["MULTI"], push, search, push, &["EXEC"]], 2),
            7 | 8 if may_queue => (&[&["MULTI"], push, expire, push, &["EXEC"]], 2),
            9 | 10 if has_scripts => (&[script], 2),
            _ => (&[push], 1),
        };
        self.journals.appends(Moment(self.now), client, journal, elements);
        let (last, queued) = commands.split_last().expect("there is a command");
        for words in queued {
            self.send_texts(client, words, OnAnswer::Nothing);
        }
        self.send_texts(client, last, OnAnswer::Journal(number));
    }

    fn read_journal(&mut self, client: usize, journal: usize) {
        let (number, stale) = (self.journals.next_number(), self.staleness(client));
        self.journals.reads(Moment(self.now), client, journal, stale);
        let words = ["LRANGE", JOURNALS[journal], "0", "-1"];
        self.send_texts(client, &words, OnAnswer::Journal(number));
    }

    /// The answer to a command on a journal leaves a node.
    pub(super) fn journal_answered(&mut self, number: usize, answer: &[u8]) {
        let losses = self.checkers.losses();
        if let Err(what) = self.journals.answered(Moment(self.now), number, answer, losses) {
            self.report_violation(appended_once::NAME, what);
        }
    }

    /// Once the cluster has settled, a last read checks all writes.
    pub(in crate::world) fn check_journals(&mut self) {
        if self.options.workload.journals == 0 || self.violation().is_some() {
            return;
        }
        let (client, node) = (self.add_client(), self.core().next().expect("a core is left"));
        self.start_listening(client);
        if self.connect(client, node) {
            (0..JOURNALS.len()).for_each(|journal| self.read_journal(client, journal));
            self.run_while(self.now + 5 * SECOND, |world| !world.waits(client));
        }
        self.disconnect_client(client);
    }
}
