//! `measure beside-redis --equal-promises`: writes that are acknowledged only once two of three
//! nodes have synced them. `redis-benchmark` speaks neither `WAITAOF` nor gRPC, so one load
//! generator of our own drives all stores.

mod client;
mod etcd;
mod window;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use driftless_tests::info::connect;
use tokio::runtime::Builder;

use super::BesideRedis;
use super::setting::{Contenders, Setting};
use crate::Failure;
use crate::costs::Service;
use crate::table::Table;
use client::{KEYS, Protocol, VALUE};
use etcd::Etcd;
use window::Figures;

const CLIENTS: [usize; 2] = [1, 50];

#[derive(clap::Args, Debug)]
pub(super) struct Promises {
    /// Compares only writes that two of three nodes have synced: with WAITAOF, and with etcd
    #[arg(long = "equal-promises")]
    #[arg(conflicts_with_all = ["settings", "loads", "requests", "baseline", "threads"])]
    pub(super) is_wanted: bool,
    /// With --equal-promises: the program of etcd
    #[arg(long, value_name = "PROGRAM", default_value = "etcd", requires = "is_wanted")]
    etcd: PathBuf,
    /// With --equal-promises: the duration of each measurement
    #[arg(long, default_value_t = 2, requires = "is_wanted")]
    #[arg(value_parser = clap::value_parser!(u64).range(2..=3600))]
    seconds: u64,
}

/// Three nodes, and the way in which clients write to their leader.
struct Store {
    name: String,
    service: Service,
    protocol: Protocol,
}

impl Store {
    fn address(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.service.port))
    }
}

pub(super) fn run(arguments: &BesideRedis) -> Result<(), Failure> {
    let Promises { etcd, seconds, .. } = &arguments.promises;
    println!("{}", etcd::version(etcd)?);
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let contenders = Contenders::start(Setting::Replicated, arguments)?;
    let mut etcd = Etcd::start(etcd, &contenders.folder("etcd"))?;
    let mut stores = stores(&contenders, etcd.service(&runtime)?)?;
    println!("Three nodes each. Redis has --appendonly yes --appendfsync always; the others have");
    println!("their defaults. Each client has one connection to the leader, and writes");
    println!("{} bytes to one of {KEYS} keys at a time. CPU times are per write.\n", VALUE.len());

    let store = format!("{:>34}", "store");
    let headings = [&store, "clients", "writes/s", "  p99 ms", "CPU us, nodes", "CPU us, clients"];
    let rounds = arguments.rounds.max(1);
    let length = Duration::from_secs(*seconds);
    let table = Table::new(&headings, CLIENTS.len() as u64 * u64::from(rounds));
    for clients in CLIENTS {
        let mut all = vec![Vec::new(); stores.len()];
        // The stores take turns, so a slow phase of the machine affects all.
        for _ in 0..rounds {
            for (store, figures) in stores.iter_mut().zip(&mut all) {
                table.doing(&store.name);
                // After an election, a follower would have to forward each write.
                match store.protocol {
                    Protocol::Put => store.service = etcd.service(&runtime)?,
                    Protocol::Set => store.service.port = contenders.own_leader(),
                    Protocol::SetThenWait | Protocol::SetWithWait => (),
                }
                let measured = runtime.block_on(window::measure(store, clients, length));
                figures.push(measured.map_err(|error| format!("{}: {error}", store.name))?);
            }
            table.step();
        }
        for (store, figures) in stores.iter().zip(&all) {
            show(&table, store, clients, figures);
        }
    }
    Ok(())
}

/// Each Redis appears twice. A pipelined `WAITAOF` saves a round trip, but may wait a second.
fn stores(contenders: &Contenders, etcd: Service) -> Result<Vec<Store>, Failure> {
    let mut named: Vec<_> = contenders.names().into_iter().zip(contenders.services()).collect();
    let (own_name, own) = named.pop().expect("Driftless is the last server");
    let mut stores = Vec::new();
    for (name, service) in named {
        let mut redis = connect(&format!("redis://127.0.0.1:{}/", service.port))?;
        let waited = redis::cmd("WAITAOF").arg(&[0, 0, 0]).exec(&mut redis);
        waited.map_err(|error| format!("{name} lacks WAITAOF, which Redis 7.2 has: {error}"))?;
        let ways = [("", Protocol::SetThenWait), (", pipelined", Protocol::SetWithWait)];
        stores.extend(ways.map(|(way, protocol)| Store {
            name: format!("{name} + WAITAOF{way}"),
            service: service.clone(),
            protocol,
        }));
    }
    stores.push(Store { name: "etcd".to_owned(), service: etcd, protocol: Protocol::Put });
    stores.push(Store { name: own_name.to_owned(), service: own, protocol: Protocol::Set });
    Ok(stores)
}

/// Shows the median of each figure.
fn show(table: &Table, store: &Store, clients: usize, rounds: &[Figures]) {
    let median = |figure: fn(&Figures) -> f64| {
        let mut values: Vec<f64> = rounds.iter().map(figure).collect();
        values.sort_by(f64::total_cmp);
        values[values.len() / 2]
    };
    table.row(&[
        store.name.clone(),
        clients.to_string(),
        format!("{:.0}", median(|it| it.per_second)),
        format!("{:.2}", median(|it| it.p99_ms)),
        format!("{:.1}", median(|it| it.nodes_us)),
        format!("{:.1}", median(|it| it.clients_us)),
    ]);
}
