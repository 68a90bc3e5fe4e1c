//! The accounts, the tellers who move money between them, and the audits of their sum.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use driftless_core::resp::{Value, decode};
use driftless_core::rng::{Chance, Seed};
use driftless_tests::info::connect;
use redis::{Commands as _, Connection, RedisResult, cmd, pipe};

use crate::table::pause;

const ACCOUNTS: u64 = 64;
/// It writes what it has read, so a lost update changes the sum.
const SCRIPT: &str = "for at, sign in ipairs({-1, 1}) do \
    redis.call('SET', KEYS[at], (redis.call('GET', KEYS[at]) or 0) + sign * ARGV[1]) end \
    return redis.call('INCR', KEYS[3])";
/// The errors that faults cause, and after which nothing is applied.
const REFUSALS: [&str; 5] = ["TRYAGAIN", "CLUSTERDOWN", "NORETRY", "LOADING", "EXECABORT"];

/// What all threads share. Accounts begin empty and may be overdrawn, so their sum is always 0.
#[derive(Default)]
pub(super) struct Bank {
    nodes: Vec<SocketAddr>,
    accounts: Vec<String>,
    tag: &'static str,
    pub(super) transfers: AtomicU64,
    pub(super) audits: AtomicU64,
    pub(super) backups: AtomicU64,
    /// All threads end once this is set.
    pub(super) outcome: OnceLock<Result<(), String>>,
}

/// The transfers of one teller. Each also increments the teller's own key.
pub(super) struct Receipts {
    pub(super) key: String,
    pub(super) acknowledged: u64,
    pub(super) unknown: u64,
}

impl Bank {
    /// All keys begin with `tag`.
    pub(super) fn new(nodes: Vec<SocketAddr>, tag: &'static str) -> Self {
        let accounts = (0..ACCOUNTS).map(|number| format!("{tag}account:{number}")).collect();
        Self { nodes, accounts, tag, ..Self::default() }
    }

    /// Makes transfers until the end.
    pub(super) fn run_teller(&self, teller: usize) -> Receipts {
        let key = format!("{}teller:{teller}", self.tag);
        let (mut chance, mut acknowledged) = (Chance::new(Seed::from_number(teller as u64), 0), 0);
        let unknown = self.repeat(teller, |connection| {
            let count = u64::from(self.transfer(&key, &mut chance, connection)?);
            acknowledged += count;
            self.transfers.fetch_add(count, Ordering::Relaxed);
            Ok(())
        });
        Receipts { key, acknowledged, unknown }
    }

    /// Reads all accounts in a transaction, until the end.
    pub(super) fn run_auditor(&self) {
        self.repeat(0, |connection| {
            self.check_sum("a transaction", self.sum(connection)?, &self.audits);
            pause(Duration::from_millis(20));
            Ok(())
        });
    }

    /// Saves backups until the end. One that meets a fault may fail.
    pub(super) fn run_backups(&self, program: &Path) {
        for node in self.nodes.iter().cycle().take_while(|_| self.outcome.get().is_none()) {
            let words = ["cli", "--save", "-", "-p", &node.port().to_string()];
            let output = Command::new(program).args(words).output().expect("the program starts");
            if output.status.success() {
                let balances = self.balances_in(&output.stdout);
                if !balances.is_empty() {
                    self.check_sum("a backup", balances.iter().sum(), &self.backups);
                }
            }
            pause(Duration::from_millis(500));
        }
    }

    /// Writes each account by itself, which no lock may prevent. Then returns their sum.
    pub(super) fn touch_all(&self, connection: &mut Connection) -> RedisResult<i64> {
        self.accounts.iter().try_for_each(|account| connection.incr::<_, _, ()>(account, 0))?;
        self.sum(connection)
    }

    fn sum(&self, connection: &mut Connection) -> RedisResult<i64> {
        let mut reads = pipe();
        for account in &self.accounts {
            reads.get(account);
        }
        let balances: Vec<Option<i64>> = reads.atomic().query(connection)?;
        Ok(balances.into_iter().flatten().sum())
    }

    fn check_sum(&self, reader: &str, sum: i64, checks: &AtomicU64) {
        checks.fetch_add(1, Ordering::Relaxed);
        if sum != 0 {
            _ = self.outcome.set(Err(format!("{reader} shows a sum that is off by {sum}")));
        }
    }

    fn balances_in(&self, mut backup: &[u8]) -> Vec<i64> {
        let mut balances = Vec::new();
        while let Ok(Some((Value::Array(words), length))) = decode(backup) {
            if let [Value::Bulk(b"SET"), Value::Bulk(key), Value::Bulk(text)] =
                words.collect::<Vec<_>>()[..]
                && self.accounts.iter().any(|account| account.as_bytes() == key)
            {
                balances.push(String::from_utf8_lossy(text).parse().expect("it is a balance"));
            }
            backup = &backup[length..];
        }
        balances
    }

    /// One transfer by MULTI, WATCH or a script. Returns `false` if a watched key has changed.
    fn transfer(
        &self,
        own: &str,
        chance: &mut Chance,
        connection: &mut Connection,
    ) -> RedisResult<bool> {
        let (first, amount) = (chance.up_to(ACCOUNTS - 1), chance.between(1, 1_000).cast_signed());
        let second = (first + chance.between(1, ACCOUNTS - 1)) % ACCOUNTS;
        let [from, to] = [first, second].map(|at| self.accounts[at as usize].as_str());
        let mut writes = pipe();
        match chance.up_to(2) {
            0 => writes.decr(from, amount).incr(to, amount),
            1 => {
                cmd("WATCH").arg(&[from, to]).exec(connection)?;
                let old: [Option<i64>; 2] = pipe().get(from).get(to).query(connection)?;
                writes.set(from, old[0].unwrap_or(0) - amount).set(to, old[1].unwrap_or(0) + amount)
            }
            _ => {
                cmd("EVAL").arg(&[SCRIPT, "3", from, to, own]).arg(amount).exec(connection)?;
                return Ok(true);
            }
        };
        Ok(writes.incr(own, 1).atomic().query::<Option<()>>(connection)?.is_some())
    }

    /// Repeats a request until the end, and goes to the next node after an error. Returns the
    /// number of requests whose outcome is unknown.
    fn repeat(
        &self,
        first: usize,
        mut request: impl FnMut(&mut Connection) -> RedisResult<()>,
    ) -> u64 {
        let (mut unknown, goes_on) = (0, || self.outcome.get().is_none());
        for node in self.nodes.iter().cycle().skip(first).take_while(|_| goes_on()) {
            pause(Duration::from_millis(10));
            let Ok(mut connection) = connect(&format!("redis://{node}/")) else { continue };
            // A node that is still loading could refuse MULTI, and run the commands behind it.
            if connection.exists::<_, bool>(&self.accounts[0]).is_err() {
                continue;
            }
            while goes_on() {
                let Err(error) = request(&mut connection) else { continue };
                // The error of a pipeline holds those of its commands.
                let all = error.clone().into_server_errors().unwrap_or_default();
                match all.first().map(|(_, first)| first.code()) {
                    Some(code) if REFUSALS.contains(&code) => {}
                    None | Some("UNKNOWN") => unknown += 1,
                    _ => _ = self.outcome.set(Err(format!("no fault explains this: {error}"))),
                }
                break;
            }
        }
        unknown
    }
}
