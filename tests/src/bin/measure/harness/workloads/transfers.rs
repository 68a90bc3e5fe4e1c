//! Tellers move money between accounts in different partitions, by MULTI, WATCH and a script.
//!
//! Verdict: every audit and every backup shows the same sum, each transfer counts once, and no
//! account stays locked. Accounts begin empty and may be overdrawn, so the sum is 0.

use std::path::PathBuf;
use std::time::Duration;

use driftless_core::resp::{Value, decode};
use redis::pipe;

use super::ledger::Counts;
use super::{Client, Reply, Workload};
use crate::harness::client::RETRY;
use crate::harness::lock;
use crate::harness::nodes::save;
use crate::table::pause;

const TELLER: usize = 0;
const AUDITOR: usize = 1;
const ACCOUNTS: usize = 64;
/// It writes what it has read, so a lost update changes the sum.
const SCRIPT: &str = "for at, sign in ipairs({-1, 1}) do \
    redis.call('SET', KEYS[at], (redis.call('GET', KEYS[at]) or 0) + sign * ARGV[1]) end \
    return redis.call('INCR', KEYS[3])";

pub(crate) struct Transfers {
    tellers: Option<usize>,
    tag: &'static str,
    saver: Option<PathBuf>,
    accounts: Vec<String>,
    /// Each transfer also increments a key of its teller.
    receipts: Counts,
}

impl Transfers {
    /// Without a number of tellers, each node has one. All keys begin with `tag`. The program
    /// `saver` takes backups all the time.
    pub(crate) fn new(tellers: Option<usize>, tag: &'static str, saver: Option<PathBuf>) -> Self {
        let accounts = (0..ACCOUNTS).map(|number| format!("{tag}account:{number}")).collect();
        Self { tellers, tag, saver, accounts, receipts: Counts::default() }
    }

    fn transfer(&self, client: &mut Client<'_>) -> Reply {
        let own = &format!("{}teller:{}", self.tag, client.number);
        let first = client.draw(ACCOUNTS);
        let amount = 1 + client.draw(1_000).cast_signed();
        let second = (first + 1 + client.draw(ACCOUNTS - 1)) % ACCOUNTS;
        let from = &self.accounts[first];
        let to = &self.accounts[second];
        let mut writes = pipe();
        writes.atomic().incr(own, 1);
        let reply: Reply<Option<()>> = match client.draw(3) {
            0 => client.send("EXEC", writes.decr(from, amount).incr(to, amount)),
            1 => {
                client.ask::<()>("WATCH", (from, to))?;
                let old: [Option<isize>; 2] = client.send("GET", pipe().get(from).get(to))?;
                let old = old.map(Option::unwrap_or_default);
                client.send("EXEC", writes.set(from, old[0] - amount).set(to, old[1] + amount))
            }
            _ => client.ask("EVAL", (SCRIPT, 3, from, to, own, amount)),
        };
        if reply != Ok(None) {
            self.receipts.add(own, &reply);
        }
        reply.map(|done| client.count(done.is_some().into()))
    }

    fn audit(&self, client: &mut Client<'_>) -> Reply {
        let (balances,): (Vec<Option<i64>>,) =
            client.send("EXEC", pipe().atomic().cmd("MGET").arg(&self.accounts))?;
        check_sum(client, "a transaction", &balances.into_iter().flatten().collect::<Vec<_>>());
        Ok(())
    }

    /// Writes each account by itself, which no lock may prevent.
    fn touch_all(&self, client: &mut Client<'_>) -> Reply {
        let mut writes = pipe();
        for account in &self.accounts {
            writes.incr(account, 0);
        }
        client.send("INCRBY", &writes)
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
}

impl Workload for Transfers {
    fn roles(&self, nodes: usize) -> Vec<usize> {
        vec![self.tellers.unwrap_or(nodes), 1, self.saver.iter().len()]
    }

    fn prepare(&mut self, client: &mut Client<'_>) -> Reply {
        self.touch_all(client)
    }

    fn run(&self, role: usize, client: &mut Client<'_>) {
        client.assist(|client| match role {
            TELLER => self.transfer(client),
            AUDITOR => self.audit(client).map(|()| pause(RETRY)),
            _ => {
                // The manual lets a backup fail that meets a fault.
                if let Some(Ok(backup)) = self.saver.as_ref().map(|it| save(it, client.address())) {
                    client.round().add_backup(backup);
                }
                pause(Duration::from_millis(200));
                Ok(())
            }
        });
    }

    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply {
        let backups = lock(&judges[0].round().backups);
        if self.saver.is_some() && backups.is_empty() {
            judges[0].harm("no backup has succeeded");
        }
        for backup in backups.iter() {
            check_sum(&judges[0], "a backup", &self.balances_in(backup));
        }
        self.touch_all(&mut judges[0])?;
        self.audit(&mut judges[0])?;
        self.receipts.verify(judges)
    }
}

fn check_sum(client: &Client<'_>, reader: &str, balances: &[i64]) {
    let count = balances.len();
    let sum = balances.iter().sum::<i64>();
    if (count, sum) != (ACCOUNTS, 0) {
        client.harm(format!("{reader} shows {count} of {ACCOUNTS} accounts, with a sum of {sum}"));
    }
}
