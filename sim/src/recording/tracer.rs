//! Turns the inputs and outputs of replayed turns into the records of a trace.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::BufRead;
use std::net::SocketAddr;
use std::ops::RangeInclusive;

use driftless_core::cluster::{Cluster, ClusterOutputs};
use driftless_core::engine::{frames, kind_of_frame};
use driftless_core::resp::Args;
use driftless_core::{Buffers, ClientId, NodeId, Outputs};
use driftless_recording::{Entry, Input, MembershipInput, Played, Player, Produced, commands};

use crate::hardware::queue::{MS, SECOND, Time};
use crate::trace::{Kind, Party, Record, Trace, show_bytes, show_words};

/// The wall clocks of nodes may differ by this much. A message may then seem to arrive before it
/// was sent, so the trace learns of arrivals that much later.
const SKEW: Time = 50 * MS;
/// Commands that may hold a password, and how many of their words are shown.
const SECRET: [(&str, usize); 4] = [("auth", 1), ("hello", 2), ("acl", 2), ("config", 3)];
/// The most lines about the inputs of a turn that differs, and about its outputs.
const MAX_LINES: usize = 20;

pub(super) struct Tracer<'t> {
    pub(super) trace: &'t mut Trace,
    recorded: BTreeSet<NodeId>,
    window: RangeInclusive<Time>,
    /// The open connections that the trace has shown, by their file and their number there.
    clients: BTreeMap<(usize, ClientId), Client>,
    numbered: u32,
    arrivals: VecDeque<Arrival>,
}

struct Client {
    number: u32,
    /// When it sent its first command after its last reply.
    since: Option<Time>,
}

struct Arrival {
    at: Time,
    from: NodeId,
    to: NodeId,
    bytes: Vec<u8>,
    is_datagram: bool,
}

impl<'t> Tracer<'t> {
    pub(super) fn new(
        trace: &'t mut Trace,
        recorded: BTreeSet<NodeId>,
        window: RangeInclusive<Time>,
    ) -> Self {
        let (clients, numbered, arrivals) = <_>::default();
        Self { trace, recorded, window, clients, numbered, arrivals }
    }

    /// Adds a turn of the file with this place.
    pub(super) fn turn(&mut self, at: Time, node: NodeId, file: usize, played: &Played<'_>) {
        self.settle_before(at.saturating_sub(SKEW));
        let wants_details = self.trace.is_detailed() && self.window.contains(&at);
        // What is sent at the end of the window must not look lost.
        let awaited = *self.window.start()..=self.window.end().saturating_add(SECOND);
        if self.trace.is_detailed() && awaited.contains(&at) {
            self.note_arrivals(at, node, played);
        }
        let events = match played.produced {
            Produced::Nothing => return,
            Produced::Engine(_, out) => {
                if wants_details {
                    self.engine_turn(at, node, file, &played.inputs, out);
                }
                &out.events
            }
            Produced::Membership(cluster, out) => {
                if wants_details {
                    self.membership_turn(at, node, cluster, out);
                }
                &out.events
            }
        };
        for event in events {
            self.trace.event(at, node, event);
        }
    }

    fn note_arrivals(&mut self, at: Time, to: NodeId, played: &Played<'_>) {
        self.arrivals.extend(played.inputs.iter().filter_map(|entry| {
            let (from, bytes, is_datagram) = match (entry, played.produced) {
                (Entry::Input(Input::Receive(from, bytes)), _) => (*from, bytes, false),
                (
                    Entry::MembershipInput(MembershipInput::Receive(address, bytes)),
                    Produced::Membership(cluster, _),
                ) => (member(cluster, *address)?, bytes, true),
                _ => return None,
            };
            Some(Arrival { at, from, to, bytes: bytes.to_vec(), is_datagram })
        }));
    }

    fn engine_turn(
        &mut self,
        at: Time,
        node: NodeId,
        file: usize,
        inputs: &[Entry<'_>],
        out: &Outputs,
    ) {
        for entry in inputs {
            match *entry {
                Entry::Input(Input::Commands { client, offered, sent, bytes }) => {
                    // A refused command comes again.
                    commands(&bytes[..offered.min(sent)], |args| {
                        let client = self.client(file, client);
                        client.since.get_or_insert(at);
                        let number = client.number;
                        self.trace.command(at, number, node, &words(args));
                    });
                }
                Entry::Input(Input::ClientGone(client)) => _ = self.clients.remove(&(file, client)),
                _ => {}
            }
        }
        for (to, bytes) in filled(&out.sends) {
            self.trace.sent(at, node, NodeId(to), bytes);
            self.leave_open(node, NodeId(to), bytes);
        }
        for (client, _) in filled(&out.replies) {
            let bytes = &out.replies.whole(client);
            let client = self.client(file, ClientId(client));
            let kind = Kind::Reply { since: client.since.take().unwrap_or(at) };
            let party = Party::Client(client.number);
            let text = show_bytes(bytes);
            self.trace.tell_of(at, party, kind, Party::Node(node), format_args!("gets {text}"));
        }
    }

    fn membership_turn(&mut self, at: Time, node: NodeId, cluster: &Cluster, out: &ClusterOutputs) {
        for (address, range) in &out.datagrams {
            let Some(to) = member(cluster, *address) else { continue };
            let bytes = &out.bytes[range.start as usize..range.end as usize];
            self.trace.datagram_sent(at, node, to, bytes);
            self.leave_open(node, to, bytes);
        }
    }

    /// A message to a node without a recording is not known to be lost.
    fn leave_open(&mut self, from: NodeId, to: NodeId, bytes: &[u8]) {
        if !self.recorded.contains(&to) {
            self.trace.in_flight(from, to, bytes);
        }
    }

    fn client(&mut self, file: usize, id: ClientId) -> &mut Client {
        self.clients.entry((file, id)).or_insert_with(|| {
            self.numbered += 1;
            Client { number: self.numbered, since: None }
        })
    }

    fn settle_before(&mut self, end: Time) {
        while let Some(arrival) = self.arrivals.pop_front_if(|it| it.at < end) {
            let Arrival { at, from, to, bytes, is_datagram } = arrival;
            if is_datagram {
                self.trace.datagram_arrived(at, from, to, &bytes);
            } else {
                self.trace.arrived(at, from, to, &bytes);
            }
        }
    }

    /// Adds the state of the replicas of an engine.
    pub(super) fn dump(&mut self, at: Time, player: &Player<impl BufRead>) {
        let Produced::Engine(engine, _) = player.produced() else { return };
        for view in engine.partitions().filter_map(|id| engine.view(id)) {
            let text = format!(
                "p{} {:?} term={} last={} commit={} applied={} digest={:032x}",
                view.partition.0,
                view.role,
                view.term.0,
                view.last.0,
                view.commit.0,
                view.applied.0,
                view.digest
            );
            let party = Party::Node(player.node());
            let partition = Some(view.partition);
            self.trace.add(Record { at, party, kind: Kind::State, partition, peer: None, text });
        }
    }

    /// Adds the last arrivals.
    pub(super) fn finish(mut self) {
        self.settle_before(Time::MAX);
    }
}

fn member(cluster: &Cluster, address: SocketAddr) -> Option<NodeId> {
    Some(cluster.members().find(|member| member.address == address)?.node)
}

/// Each buffer that has bytes, once. [`Buffers::filled`] may repeat one.
fn filled(buffers: &Buffers) -> impl Iterator<Item = (u32, &[u8])> {
    buffers.filled().filter(|(_, bytes)| !bytes.is_empty()).collect::<BTreeMap<_, _>>().into_iter()
}

/// The words of a command, without passwords. Traces and pages are meant to be passed on.
fn words<'a>(args: &Args<'a>) -> Vec<&'a [u8]> {
    let secret = SECRET.iter().find(|(name, _)| args.at(0).eq_ignore_ascii_case(name.as_bytes()));
    let shown = secret.map_or(usize::MAX, |(_, shown)| *shown);
    args.iter().take(shown).chain((args.len() > shown).then_some(&b"(hidden)"[..])).collect()
}

/// The inputs of a turn, and its outputs in the replay, as lines.
pub(super) fn details(played: &Played<'_>) -> Vec<String> {
    let kinds = |bytes| frames(bytes).map(kind_of_frame).collect::<Vec<_>>().join(", ");
    let mut inputs = Vec::new();
    let mut outputs = Vec::new();
    for entry in &played.inputs {
        match entry {
            Entry::Input(Input::Commands { client, offered, bytes, .. }) => {
                commands(&bytes[..*offered], |args| {
                    inputs.push(format!(
                        "connection {}: {}",
                        client.0,
                        show_words(words(args).into_iter())
                    ));
                });
            }
            Entry::Input(Input::Receive(from, bytes)) => {
                inputs.push(format!("n{}: {}", from.0, kinds(bytes)));
            }
            Entry::Input(Input::Handoff(from, bytes)) => {
                inputs.push(format!("engine {}: {}", from.0, kinds(bytes)));
            }
            Entry::Input(Input::DiskRead(_, bytes)) => {
                inputs.push(format!("a read of {} bytes", bytes.len()));
            }
            Entry::Input(Input::SecretsDone(..)) => inputs.push("checked passwords".into()),
            // Nearly every turn has these.
            Entry::Input(Input::Measured(_) | Input::PeerUnsent(_, 0)) => {}
            Entry::Input(input) => inputs.push(format!("{input:?}")),
            Entry::Passed(bytes) => inputs.push(format!("an answer of {} bytes", bytes.len())),
            Entry::MembershipInput(MembershipInput::Receive(from, bytes)) => {
                inputs.push(format!("{from}: a datagram of {} bytes", bytes.len()));
            }
            other => inputs.push(format!("{other:?}")),
        }
    }
    match played.produced {
        Produced::Nothing => {}
        Produced::Engine(_, out) => {
            outputs.extend(filled(&out.sends).map(|(to, it)| format!("n{to}: {}", kinds(it))));
            outputs.extend(
                filled(&out.handoffs).map(|(to, it)| format!("engine {to}: {}", kinds(it))),
            );
            outputs.extend(
                filled(&out.replies).map(|(to, _)| {
                    format!("connection {to}: {}", show_bytes(&out.replies.whole(to)))
                }),
            );
            outputs.extend(out.disk.ops.iter().map(|op| format!("{op:?}")));
            outputs.extend(out.events.iter().map(|event| format!("{event:?}")));
        }
        Produced::Membership(_, out) => {
            outputs.extend(
                out.datagrams
                    .iter()
                    .map(|(to, it)| format!("{to}: a datagram of {} bytes", it.len())),
            );
            outputs.extend(out.events.iter().map(|event| format!("{event:?}")));
        }
    }
    [listed("input", &inputs), listed("output", &outputs)].concat()
}

fn listed(word: &str, lines: &[String]) -> Vec<String> {
    let more = lines.len().checked_sub(MAX_LINES + 1).map(|more| format!("({} more)", more + 1));
    lines.iter().take(MAX_LINES).chain(&more).map(|line| format!("{word} {line}")).collect()
}
