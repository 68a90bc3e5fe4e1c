//! Moves money between accounts on different nodes, kills one of those, and shows that the sum
//! holds.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use driftless::reply::is_for_now;

use super::cluster::{DemoCluster, NODES, await_true};
use super::map::Map;
use crate::app::connect::resp::{Connection, Reply};
use crate::app::process::Failure;
use crate::app::process::output::Output;

const ACCOUNTS: [&str; 5] = ["bank:alice", "bank:bob", "bank:carol", "bank:dave", "bank:erin"];
const FIRST_BALANCE: i64 = 1_000;
const TOTAL: i64 = FIRST_BALANCE * (ACCOUNTS.len() as u64).cast_signed();
/// How long the sum is checked before the kill, and after it.
const AUDIT: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(10);

/// What the clients share.
#[derive(Default)]
struct Tellers {
    transfers: AtomicU64,
    stop: AtomicBool,
}

/// Runs this part of the demonstration. Returns the node that it has killed.
pub(super) fn show(cluster: &DemoCluster, map: &Map, output: &Output) -> Result<u32, Failure> {
    output.heading("Transactions move money between nodes, and one of those is killed");
    let leaders = cluster.leaders()?;
    let victim = leaders[&map.partition(ACCOUNTS[0])];
    let mut auditor = cluster.connect(victim % NODES + 1)?;
    output.columns("account     partition  leader  balance");
    for account in ACCOUNTS {
        let words = ["SET", account, &FIRST_BALANCE.to_string()];
        await_true("an account cannot be opened", || {
            Ok(matches!(auditor.call(&words)?, Reply::Simple(_)))
        })?;
        let partition = map.partition(account);
        let leader = leaders[&partition];
        output.say(&format!("{account:<10}  {partition:>9}  {leader:>6}  {FIRST_BALANCE:>7}"));
    }
    output.say("a client at each node repeats: MULTI, DECRBY one account, INCRBY another, EXEC");
    let connections =
        (1..=NODES).map(|node| cluster.connect(node)).collect::<Result<Vec<_>, _>>()?;
    let tellers = &Tellers::default();
    let mut story = || -> Result<u64, Failure> {
        let before = tellers.audit(&mut auditor, output)?;
        cluster.kill(victim)?;
        output.bad(&format!("kill -9 of node {victim}, the leader of \"{}\"", ACCOUNTS[0]));
        cluster.leaders()?;
        Ok(before + tellers.audit(&mut auditor, output)?)
    };
    let audits = std::thread::scope(|scope| {
        for (number, connection) in connections.into_iter().enumerate() {
            scope.spawn(move || tellers.transfer(number, connection));
        }
        let outcome = story();
        tellers.stop.store(true, Ordering::Relaxed);
        outcome
    })?;
    output.good(&format!("the sum was {TOTAL} in all {audits} reads of the accounts"));
    Ok(victim)
}

impl Tellers {
    /// Makes transfers until the end, or until its node dies.
    fn transfer(&self, teller: usize, mut connection: Connection) {
        let mut count = teller;
        while !self.stop.load(Ordering::Relaxed) {
            count += 1;
            let [from, to] = [count, count + 1 + count % 4].map(|at| ACCOUNTS[at % ACCOUNTS.len()]);
            let amount = (1 + count % 23).to_string();
            let commands: [&[&str]; 4] =
                [&["MULTI"], &["DECRBY", from, &amount], &["INCRBY", to, &amount], &["EXEC"]];
            match connection.call_all(commands).as_deref() {
                Ok([.., Reply::Array(_)]) => _ = self.transfers.fetch_add(1, Ordering::Relaxed),
                Ok(_) => std::thread::sleep(PAUSE),
                Err(_) => return,
            }
        }
    }

    /// Checks the sum for a while, and shows the last balances. Returns the number of checks.
    fn audit(&self, connection: &mut Connection, output: &Output) -> Result<u64, Failure> {
        let transfers = || self.transfers.load(Ordering::Relaxed);
        let before = transfers();
        let mut audits = 0;
        let mut shown = Vec::new();
        await_true("no transfer succeeds", || Ok(transfers() > before))?;
        let begun = Instant::now();
        while begun.elapsed() < AUDIT {
            std::thread::sleep(PAUSE);
            let Some(balances) = read_balances(connection)? else { continue };
            if balances.iter().sum::<i64>() != TOTAL {
                return Err(format!("the balances {balances:?} do not add up to {TOTAL}").into());
            }
            audits += 1;
            shown = balances.iter().map(i64::to_string).collect();
        }
        if audits == 0 {
            return Err("the accounts cannot be read".into());
        }
        output.say(&format!("after {} transfers: {} = {TOTAL}", transfers(), shown.join(" + ")));
        Ok(audits)
    }
}

/// Reads all accounts in one transaction. `None` if that fails for now.
fn read_balances(connection: &mut Connection) -> Result<Option<Vec<i64>>, Failure> {
    let reads = ACCOUNTS.map(|account| vec!["GET", account]);
    let commands = [vec!["MULTI"]].into_iter().chain(reads).chain([vec!["EXEC"]]);
    let number = |reply: &Reply| match reply {
        Reply::Bulk(text) => String::from_utf8_lossy(text).parse().ok(),
        _ => None,
    };
    match &connection.call_all(commands)?[..] {
        [.., Reply::Array(balances)] => Ok(Some(balances.iter().filter_map(number).collect())),
        [.., Reply::Error(error)] if is_for_now(error) => Ok(None),
        replies => Err(format!("a read of all accounts was answered with {replies:?}").into()),
    }
}
