//! `measure versus-sentinel`: the same writers meet the same failures on Driftless, and on Redis
//! with Sentinel. `tests/README.md` gives the method.
//!
//! Invariant: only [`System`] tells the two apart. Writers, events and counts see just its ports.

mod sentinels;
mod writers;

use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use driftless_tests::cluster::until;

use super::network::Network;
use super::routine::names;
use super::run::catch;
use super::{Event, Launch, Nodes, Program};
use crate::Failure;
use crate::redis_server::version_of;
use crate::table::{Table, pause};
use sentinels::Sentinels;
use writers::{Ports, Writers};

const MACHINES: usize = 3;
/// The least length of a failure. Both systems normally fail over within it.
const AWAY: Duration = Duration::from_secs(4);
/// For this long, writers use the whole system before a failure, and after it.
const CALM: Duration = Duration::from_millis(500);
/// Redis and Sentinel act on timers with this period. Tries spread their failures over it.
const TIMER_PERIOD: Duration = Duration::from_secs(1);

#[derive(clap::Args, Debug)]
pub(crate) struct VersusSentinel {
    #[command(flatten)]
    pub(crate) program: Program,
    /// Number of failures for each row, each on new servers
    #[arg(long, default_value = "3")]
    tries: NonZeroUsize,
}

/// A replicated store on [`MACHINES`] machines, which are linked by a [`Network`].
trait System {
    fn ports(&self, machine: usize) -> Ports;

    fn network(&mut self) -> &mut Network;

    /// Kills the server that holds the keys, as `kill -9` does.
    fn kill(&mut self, machine: usize);

    /// Starts a killed server on its old files.
    fn restart(&mut self, machine: usize) -> Result<(), Failure>;
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Contender {
    Driftless,
    Redis,
    /// A write counts as acknowledged only once `WAIT` has confirmed one replica.
    RedisWithWait,
}

/// What the writers have met in one try.
struct Trial {
    acknowledged: usize,
    lost: usize,
    outage: Duration,
}

impl VersusSentinel {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        let redis = version_of("redis-server")?;
        let own = self.program.path();
        if !own.is_file() {
            return Err(format!("there is no program {}", own.display()).into());
        }
        println!("{}: {MACHINES} nodes with default settings", own.display());
        println!("{redis}:\n  {}", sentinels::SERVER_SETTINGS.join(", "));
        println!("Sentinel: {}", sentinels::describe());
        println!("Tries in each row: {}\n", self.tries);
        let events = [Event::Kill, Event::Cut];
        let headings =
            ["event", "      system", "acknowledged", " lost", "median outage", "longest outage"];
        let steps = events.len() * Contender::ALL.len() * self.tries.get();
        let table = Table::new(&headings, steps as u64);
        let mut own_losses = 0;
        for event in events {
            for contender in Contender::ALL {
                let mut trials = Vec::new();
                for number in 0..self.tries.get() {
                    let delay = TIMER_PERIOD.mul_f64(number as f64 / self.tries.get() as f64);
                    trials.push(catch(|| contender.play(&self.program, event, delay))?);
                    table.step();
                }
                table.row(&row(event, contender, &mut trials));
                if contender == Contender::Driftless {
                    own_losses += trials.iter().map(|it| it.lost).sum::<usize>();
                }
            }
        }
        match own_losses {
            0 => Ok(()),
            lost => Err(format!("Driftless has lost {lost} acknowledged writes").into()),
        }
    }
}

impl Contender {
    const ALL: [Self; 3] = [Self::Driftless, Self::Redis, Self::RedisWithWait];

    fn name(self) -> &'static str {
        match self {
            Self::Driftless => "Driftless",
            Self::Redis => "Redis",
            Self::RedisWithWait => "Redis + WAIT",
        }
    }

    fn start(self, program: &Program) -> Result<Box<dyn System>, Failure> {
        Ok(match self {
            Self::Driftless => {
                let events = vec![Event::Cut];
                Box::new(Launch { events, ..Launch::new(program, MACHINES, "") }.start()?)
            }
            Self::Redis | Self::RedisWithWait => Box::new(Sentinels::start()?),
        })
    }

    /// Starts the servers, and lets the machine of the primary fail while the writers run.
    fn play(self, program: &Program, event: Event, delay: Duration) -> Result<Trial, Failure> {
        let mut system = self.start(program)?;
        let ports = std::array::from_fn(|machine| system.ports(machine));
        for (machine, Ports { server, sentinel }) in ports.into_iter().enumerate() {
            system.network().open_to_clients(machine, server, MACHINES)?;
            if sentinel != server {
                system.network().open_to_clients(machine, sentinel, MACHINES)?;
            }
        }
        let mut writers = Writers::start(ports, self == Self::RedisWithWait);
        pause(delay);
        let failed = await_calm(&writers);
        let begun = Instant::now();
        fail(&mut *system, event, failed, || {
            pause(AWAY);
            writers.await_writes(Some(failed));
        })?;
        let primary = await_calm(&writers);
        writers.stop();
        Ok(Trial {
            acknowledged: writers.acknowledged(),
            lost: writers.missing_at(primary)?,
            outage: writers.longest_gap(begun, failed),
        })
    }
}

impl System for Nodes {
    fn ports(&self, machine: usize) -> Ports {
        let port = self.address(machine).port();
        Ports { server: port, sentinel: port }
    }

    fn network(&mut self) -> &mut Network {
        self.relays()
    }

    fn kill(&mut self, machine: usize) {
        Nodes::kill(self, &[machine]);
    }

    fn restart(&mut self, machine: usize) -> Result<(), Failure> {
        self.start(&[machine]);
        Ok(())
    }
}

/// Takes a machine away by a kill or a cut, until `meanwhile` returns.
fn fail(
    system: &mut dyn System,
    event: Event,
    machine: usize,
    meanwhile: impl FnOnce(),
) -> Result<(), Failure> {
    if event == Event::Kill {
        system.kill(machine);
        meanwhile();
        return system.restart(machine);
    }
    system.network().isolate(Some(machine));
    meanwhile();
    system.network().isolate(None);
    Ok(())
}

/// Waits until all writers are served and all machines name one primary. Returns its machine.
fn await_calm(writers: &Writers) -> usize {
    writers.await_writes(None);
    pause(CALM);
    until("all machines name one primary", || writers.agreed_primary())
}

fn row(event: Event, contender: Contender, trials: &mut [Trial]) -> [String; 6] {
    trials.sort_by_key(|it| it.outage);
    let sum = |count: fn(&Trial) -> usize| trials.iter().map(count).sum::<usize>().to_string();
    let outage = |at: usize| format!("{:.2} s", trials[at].outage.as_secs_f64());
    [
        names(&[event]),
        contender.name().to_owned(),
        sum(|it| it.acknowledged),
        sum(|it| it.lost),
        outage(trials.len() / 2),
        outage(trials.len() - 1),
    ]
}
