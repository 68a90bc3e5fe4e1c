//! The inputs that only a real node has a cause for: its own connections, half-closed sockets, and
//! news of its machine. One client visits the nodes, and brings them these inputs.

use std::convert::Infallible;

use driftless_core::command::connection::{Measured, Saves};
use driftless_core::rng::{Rng, Seed};
use driftless_core::{ClientId, Span, budget};

use crate::check::error_fits::PROTOCOL;
use crate::connections::Clients;
use crate::draw::stream;
use crate::hardware::queue::MS;
use crate::machines::node::Input;
use crate::machines::reports::{Report, Reported};
use crate::machines::rngs::Indices as _;
use crate::options::Options;
use crate::workload::Workload;

const ADDRESS: &str = "192.0.2.9:50000";
/// They show the reports. The last two are often still open when the client leaves.
const COMMANDS: [&str; 5] =
    ["CLIENT INFO", "INFO memory", "SENTINEL SENTINELS mymaster", "GET visitor", "WAIT 9 0"];

#[derive(Debug)]
pub(crate) struct Driver {
    rng: Rng,
    /// `None`: the client has ended its side of the connection.
    visit: Option<Visit>,
}

#[derive(Clone, Copy, Debug)]
struct Visit {
    is_of_node: bool,
    is_protected: bool,
}

impl Workload for Driver {
    type Tag = Infallible;

    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        if clients.options.workload.whole_driver {
            clients.add_listener();
        }
    }

    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        if clients.machines.settling {
            return clients.disconnect_client(client);
        }
        if let Some(visit) = self.visit.take() {
            self.leave(visit, client, clients);
        } else {
            clients.disconnect_client(client);
            let node = self.rng.index(clients.machines.nodes.len());
            if clients.machines.faulty && clients.machines.nodes[node].up {
                self.bring_news(node, client, clients);
                self.visit = Some(self.arrive(node, client, clients));
            }
        }
        clients.act_after(client, (1 + self.rng.up_to(300)) * MS);
    }
}

impl Driver {
    pub(crate) fn new(options: &Options) -> Self {
        let rng = Rng::new(Seed::from_number(options.seed), stream::DRIVER_CHOICES);
        Self { rng, visit: None }
    }

    /// Tells all engines of a node about their machine.
    fn bring_news(&mut self, node: usize, client: usize, clients: &mut Clients<'_>) {
        let options = clients.options;
        let machines = &mut *clients.machines;
        let mut memory = budget::Report::default();
        if let Some(engine) = &machines.nodes[node].threads[0].engine {
            memory.budget = *engine.accounts().budget();
            memory.held = engine.accounts().all_held();
        }
        let sentinels = machines.addresses.iter().filter(|_| self.rng.chance(1, 2));
        let mut news = vec![
            Report::Memory(memory),
            Report::Measured(Measured { busy: Span(machines.now / 100), ..Measured::default() }),
            Report::SentinelPorts(sentinels.map(|it| (it.node, 26_379)).collect()),
        ];
        // After this report, a modelled `SAVE` would wait for a backup that is never written.
        if options.workload.modelled == 0 {
            news.push(Report::Saves(Saves::default()));
        }
        let zones = options.elastic.zones as usize;
        if zones > 1 && self.rng.chance(1, 12) {
            news.push(Report::Zone(format!("z{}", self.rng.index(zones))));
        }
        for report in news {
            for thread in 0..machines.nodes[node].threads.len() {
                let report = Reported(ClientId(client as u32), report.clone());
                machines.input(node, thread, Input::Report(Box::new(report)));
            }
        }
    }

    fn arrive(&mut self, node: usize, client: usize, clients: &mut Clients<'_>) -> Visit {
        let thread = self.rng.index(clients.options.engines.into());
        clients.open_unchecked(client, (node, thread));
        clients.report(client, Report::Address(ADDRESS.into()));
        let is_of_node = self.rng.chance(1, 3);
        if is_of_node {
            clients.report(client, Report::OfNode);
        } else if self.rng.chance(1, 2) {
            clients.report(client, Report::Within);
        }
        let is_protected = self.rng.chance(1, 2);
        let first = if is_protected { "CLIENT NO-EVICT ON" } else { "CLIENT NO-EVICT OFF" };
        for command in [first].into_iter().chain(COMMANDS) {
            let words: Vec<_> = command.split(' ').map(str::as_bytes).collect();
            clients.send_unchecked(client, &words, true);
        }
        Visit { is_of_node, is_protected }
    }

    /// Judges the replies so far, and ends the connection in one of the ways of a socket.
    fn leave(&mut self, visit: Visit, client: usize, clients: &mut Clients<'_>) {
        let inbox = clients.connections[client].inbox.as_deref().unwrap_or_default();
        let replies = String::from_utf8_lossy(inbox).into_owned();
        if replies.starts_with("+OK") {
            clients.report(client, Report::Protected(visit.is_protected));
        }
        if replies.contains(" addr=") && !replies.contains(ADDRESS) {
            clients.report_violation(PROTOCOL, "CLIENT INFO shows another address".into());
        }
        if visit.is_of_node && (replies.contains("-NOAUTH") || replies.contains("-NOPERM")) {
            clients.report_violation(PROTOCOL, "a node refuses its own connection".into());
        }
        for report in [Report::Unreachable, Report::WaitsNoLonger, Report::Ended] {
            if self.rng.chance(1, 2) {
                clients.report(client, report);
            }
        }
    }
}
