//! A client in cluster mode that wants notices of moves, and then ignores them. It may get `MOVED`
//! only for slots that an `SMIGRATED` on its connection has named.

use std::convert::Infallible;

use crate::check::rings;
use crate::connections::Clients;
use crate::coverage::Situation;
use crate::workload::Workload;
use crate::workload::per_client::PerClient;
use crate::workload::subscribers::listen;

/// The client that wants notices.
#[derive(Debug, Default)]
pub(crate) struct Notices {
    /// The ranges of slots that `SMIGRATED` has named on its connection.
    ranges: PerClient<Vec<[u16; 2]>>,
}

impl Workload for Notices {
    type Tag = Infallible;

    /// Adds the client. It connects and pauses like a subscriber.
    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        if clients.options.workload.notices {
            let client = clients.add_listener();
            clients.connections[client].in_cluster_mode = true;
            self.ranges[client] = Some(Vec::new());
        }
    }

    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        listen(self, client, read_any_slot, clients);
    }

    /// Turns notices on for a new connection, if the client wants them.
    fn connected(&mut self, client: usize, clients: &mut Clients<'_>) {
        let Some(named) = &mut self.ranges[client] else { return };
        named.clear();
        clients.send_untagged(client, &[b"HELLO", b"3"]);
        let parts: [&[u8]; 3] = [b"CLIENT", b"MAINT_NOTIFICATIONS", b"ON"];
        clients.send_untagged(client, &parts);
        clients.send_untagged(client, &[b"CLIENT", b"SETINFO", b"LIB-NAME", b"redis-py"]);
    }

    /// Remembers the slots of a notice, and checks `MOVED`. Returns whether it is a notice.
    fn take_push(&mut self, client: usize, reply: &[u8], clients: &mut Clients<'_>) -> bool {
        let named = self.ranges[client].as_mut().expect("it wants them");
        let text = String::from_utf8_lossy(reply);
        if let Some(rest) = text.strip_prefix("-MOVED ") {
            let slot = rest.split(' ').next().and_then(|slot| slot.parse::<u16>().ok());
            if slot.is_some_and(|slot| named.iter().any(|[a, b]| (*a..=*b).contains(&slot))) {
                clients.counts.coverage.reach(Situation::NoticeIgnored);
            } else {
                let what = format!("client {client} got no notice before {}", text.trim_end());
                clients.report_violation(rings::UNNOTICED, what);
            }
        } else if text.contains("SMIGRATED") {
            // Of all its lines, only those with slots look like `0-1023,2048-3071`.
            let ranges = text.split(['\r', '\n', ',']).filter_map(|it| it.split_once('-'));
            named.extend(ranges.filter_map(|(a, b)| Some([a.parse().ok()?, b.parse().ok()?])));
        }
        reply.starts_with(b">")
    }
}

/// Reads one of a few keys, whichever node leads it.
fn read_any_slot(client: usize, clients: &mut Clients<'_>) {
    let key = format!("slot{}", clients.machines.rngs.channels.up_to(2));
    clients.send_untagged(client, &[b"EXISTS", key.as_bytes()]);
}
