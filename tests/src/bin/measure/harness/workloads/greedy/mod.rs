//! Greedy clients, one wave in each round. A node may delay, refuse or close them, so they have no
//! verdict of their own. They test the nodes, and the other workloads of their run.

mod behaviours;
mod crowd;
mod generated;
mod load;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use driftless_core::rng::{Rng, Seed};
use driftless_sim::generate::grammar::Row;
use driftless_tests::cluster::TIMEOUT;
use driftless_tests::info::connect;
use redis::{Cmd, Connection, RedisResult, Value, cmd};
use xxhash_rust::xxh3::xxh3_64;

pub(crate) use behaviours::{ALL, AT_LIMITS, Behaviour};
pub(crate) use generated::{HANDS, Wrapping};

use super::modest::retry;
use super::{Client, Reply, Workload};
use crate::table::pause;
use crowd::Crowd;
use load::Load;

/// The keyspaces that greedy clients write to.
const KEYSPACES: [u8; 4] = [0, 2, 5, 6];
/// The time between two looks at the switch.
const SLICE: Duration = Duration::from_millis(20);

/// What the clients of a wave do.
#[derive(Clone)]
pub(crate) enum Greed {
    Written(Vec<Behaviour>),
    Generated(Wrapping, Vec<&'static Row>),
}

impl Greed {
    pub(crate) fn is_at_limits(&self) -> bool {
        matches!(self, Self::Written(all) if all.iter().any(Behaviour::is_at_limits))
    }
}

/// The greedy clients of one round.
#[derive(Clone)]
pub(crate) struct Wave {
    pub(crate) greed: Greed,
    pub(crate) clients: usize,
    /// Their node, unless the wrapping asks for a leader or a follower.
    pub(crate) node: usize,
}

pub(crate) struct Greedy {
    seed: u32,
    waves: VecDeque<Wave>,
    /// The wave of this round, and the load of each client.
    present: Option<(Wave, Vec<Load>)>,
    /// The clients are connected while this is set.
    switch: Arc<AtomicBool>,
}

impl Greedy {
    pub(crate) fn new(seed: u32, waves: &[Wave], switch: &Arc<AtomicBool>) -> Self {
        Self { seed, waves: waves.to_vec().into(), present: None, switch: switch.clone() }
    }

    /// A load depends only on the seed and its name, so that `--only` repeats it.
    fn rng(&self, name: &str) -> Rng {
        Rng::new(Seed::from_number(self.seed.into()), xxh3_64(name.as_bytes()))
    }

    /// Stores the large keys of a wave, and returns its loads.
    fn loads(&self, wave: &Wave, connection: &mut Connection) -> RedisResult<Vec<Load>> {
        let (wrapping, rows) = match &wave.greed {
            Greed::Generated(wrapping, rows) => (*wrapping, rows),
            Greed::Written(behaviours) => {
                let stock = behaviours::stock();
                store(0, &stock[..1], connection)?;
                store(2, &stock, connection)?;
                if wave.greed.is_at_limits() {
                    behaviours::ballast().try_for_each(|set| store(2, &[set], connection))?;
                }
                let each = (wave.clients / behaviours.len()).max(1);
                return Ok(behaviours.iter().flat_map(|it| it.loads(each)).collect());
            }
        };
        let rng = &mut self.rng(&format!("{wrapping:?}"));
        let keyspace = wrapping.keyspace(rng);
        store(keyspace, &wrapping.stock(rng), connection)?;
        let payload: Option<Vec<u8>> =
            retry(TIMEOUT, || cmd("DUMP").arg("{a}h0").query(connection))?;
        let payload = payload.unwrap_or_default();
        let mut loads = Vec::new();
        for row in rows {
            let rng = &mut self.rng(&format!("{wrapping:?} {}", row.spec.name));
            let each = 0..(wave.clients / rows.len()).max(1);
            loads.extend(each.map(|_| wrapping.load(row, (keyspace, &payload), rng)));
        }
        Ok(loads)
    }

    /// The loads at the node of a client.
    fn loads_at(&self, client: &Client<'_>) -> Vec<Load> {
        let Some((wave, loads)) = &self.present else { return Vec::new() };
        let is_here = match wave.greed {
            Greed::Generated(Wrapping::Alone, _) => leads(client),
            Greed::Generated(Wrapping::Forwarded, _) => !leads(client),
            _ => client.number == wave.node || wave.greed.is_at_limits(),
        };
        if is_here { loads.clone() } else { Vec::new() }
    }
}

impl Workload for Greedy {
    fn prepare(&mut self, client: &mut Client<'_>) -> Reply {
        let before = self.present.take().map(|(wave, _)| wave.greed);
        let Some(wave) = self.waves.pop_front() else { return Ok(()) };
        // Full nodes would refuse the large keys of such a wave, and the writes after one.
        let needs_headroom = |it: &Greed| matches!(it, Greed::Generated(..)) || it.is_at_limits();
        let flushes = before.is_some_and(|it| needs_headroom(&it) || needs_headroom(&wave.greed));
        let loads = client.call("storing large keys", |connection| {
            for keyspace in KEYSPACES.into_iter().filter(|_| flushes) {
                store(keyspace, &[cmd("FLUSHDB")], connection)?;
            }
            self.loads(&wave, connection)
        })?;
        self.present = Some((wave, loads));
        Ok(())
    }

    fn run(&self, _role: usize, client: &mut Client<'_>) {
        let mut loads = Some(self.loads_at(client));
        let mut crowd = None;
        client.repeat(|client| {
            if !self.switch.load(Ordering::SeqCst) {
                crowd = None;
            } else if let Some(loads) = loads.take() {
                crowd = Some(Crowd::connect(loads, client.listeners()));
            }
            crowd.as_ref().map_or_else(|| pause(SLICE), |crowd| crowd.run_for(SLICE));
            Ok(())
        });
    }

    fn verdict(&mut self, _judges: &mut [Client<'_>]) -> Reply {
        Ok(())
    }
}

/// Runs commands in a keyspace. An eventual one lacks some types, and a full node takes none.
fn store(keyspace: u8, commands: &[Cmd], connection: &mut Connection) -> RedisResult<()> {
    cmd("SELECT").arg(keyspace).exec(connection)?;
    commands.iter().try_for_each(|command| {
        retry(TIMEOUT, || match command.exec(connection) {
            Err(error) if matches!(error.code(), Some("OOM" | "BUSYGROUP")) => Ok(()),
            Err(error) if error.to_string().contains("eventual keyspace") => Ok(()),
            outcome => outcome,
        })
    })
}

/// Whether the node of a client leads the large keys. In cluster mode, the others redirect.
fn leads(client: &Client<'_>) -> bool {
    let url = format!("redis://{}/2", client.listeners().cluster_mode);
    connect(&url).and_then(|mut it| cmd("EXISTS").arg("{a}").query::<Value>(&mut it)).is_ok()
}

pub(crate) fn pick<T: Copy>(choices: &[T], rng: &mut Rng) -> T {
    choices[rng.up_to(choices.len() as u64 - 1) as usize]
}
