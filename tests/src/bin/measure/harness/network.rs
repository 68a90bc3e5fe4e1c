//! Relays between nodes, which cut links or slow them down, without root and without touching
//! clients.
//!
//! A node listens on 127.0.0.1 and advertises [`HOST`], where relays listen on the same ports.
//! A cut acts as lost packets do: datagrams vanish, and TCP delivers its bytes afterwards.
//!
//! A relay must know both ends of a connection. A node of Driftless names itself in its first
//! message. Other programs and clients are known by the address of their machine, [`host_of`].

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::{Arc, Condvar, Mutex};
use std::thread::{scope, spawn};

use super::link::{Flow, Link, Wire};
use super::lock;

/// The address that nodes advertise.
pub(super) const HOST: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

/// The address that stands for the machine of a node.
pub(super) fn host_of(node: usize) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 2, node as u8 + 1)
}

/// The relays of one cluster. Dropping it ends their threads.
#[derive(Default)]
pub(super) struct Network {
    links: Arc<Links>,
    listening: Vec<SocketAddr>,
}

#[derive(Default)]
struct Links {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// By node: its own address for gossip, and the socket that stands for it.
    gossip: Vec<(SocketAddr, Arc<UdpSocket>)>,
    isolated: Option<usize>,
    /// Once it is set, it stays. So no bytes overtake delayed ones.
    link: Option<Link>,
    /// By sender and receiver.
    wires: BTreeMap<[usize; 2], Arc<Wire>>,
    is_closed: bool,
}

/// The sender and the receiver of a connection. `None` if one end is a client that no cut affects.
type Ends = Option<[usize; 2]>;

/// How a relay learns the ends of its connections.
#[derive(Clone, Copy)]
enum Route {
    Known(Ends),
    /// The caller sends a `Hello` to this node.
    ByHello(usize),
    /// The caller connects from the address of its machine to this node.
    BySource(usize),
}

impl Network {
    /// Adds the next node, by its address for nodes and those for clients.
    pub(super) fn add(&mut self, node: SocketAddr, listeners: &[SocketAddr]) -> io::Result<()> {
        let socket = Arc::new(UdpSocket::bind((HOST, node.port()))?);
        let links = self.links.clone();
        let mut state = lock(&self.links.state);
        let at = state.gossip.len();
        state.gossip.push((node, socket.clone()));
        drop(state);
        spawn(move || links.pass_datagrams(&socket, at));
        listeners
            .iter()
            .try_for_each(|protocol| self.relay(HOST, protocol.port(), Route::Known(None)))?;
        self.relay(HOST, node.port(), Route::ByHello(at))
    }

    /// Adds the ports of a node that runs other programs. These must connect from [`host_of`].
    pub(super) fn add_foreign(&mut self, node: usize, ports: &[u16]) -> io::Result<()> {
        ports.iter().try_for_each(|port| self.relay(HOST, *port, Route::BySource(node)))
    }

    /// Opens a port of a node to clients that share the cuts of their machines. Such a client
    /// connects to [`host_of`] its own machine.
    pub(super) fn open_to_clients(
        &mut self,
        node: usize,
        port: u16,
        machines: usize,
    ) -> io::Result<()> {
        (0..machines)
            .try_for_each(|from| self.relay(host_of(from), port, Route::Known(Some([from, node]))))
    }

    /// Cuts all links of one node, and restores all others.
    pub(super) fn isolate(&self, node: Option<usize>) {
        lock(&self.links.state).isolated = node;
        self.links.changed.notify_all();
    }

    /// Gives all links between nodes this speed, for good.
    pub(super) fn slow_down(&self, link: Link) {
        lock(&self.links.state).link = Some(link);
    }

    /// The bytes that slow links have carried to a node.
    pub(super) fn received(&self, node: usize) -> u64 {
        let state = lock(&self.links.state);
        state.wires.iter().filter(|([_, to], _)| *to == node).map(|(_, wire)| wire.bytes()).sum()
    }

    /// Passes connections from a port of `host` to the same port of 127.0.0.1.
    fn relay(&mut self, host: Ipv4Addr, port: u16, route: Route) -> io::Result<()> {
        let listener = TcpListener::bind((host, port))?;
        let links = self.links.clone();
        self.listening.push(listener.local_addr()?);
        spawn(move || links.accept(&listener, (Ipv4Addr::LOCALHOST, port).into(), route));
        Ok(())
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        lock(&self.links.state).is_closed = true;
        self.isolate(None);
        // Each thread ends at its next input.
        for address in &self.listening {
            _ = TcpStream::connect(address);
        }
        for (node, socket) in &lock(&self.links.state).gossip {
            _ = socket.send_to(&[0], (HOST, node.port()));
        }
    }
}

impl Links {
    fn pass_datagrams(&self, socket: &UdpSocket, to: usize) {
        let mut buffer = vec![0; 1 << 16];
        scope(|scope| {
            let mut flows = BTreeMap::new();
            while !lock(&self.state).is_closed {
                let Ok((length, sender)) = socket.recv_from(&mut buffer) else { continue };
                let from = lock(&self.state).gossip.iter().position(|(node, _)| *node == sender);
                let Some(from) = from else { continue };
                let deliver = move |datagram: &[u8]| {
                    let state = lock(&self.state);
                    if !state.is_cut(Some([from, to])) {
                        _ = state.gossip[from].1.send_to(datagram, state.gossip[to].0);
                    }
                    true
                };
                match self.wire(Some([from, to])) {
                    None => deliver(&buffer[..length]),
                    Some(wire) => {
                        let flow =
                            flows.entry(from).or_insert_with(|| Flow::new(scope, wire, deliver));
                        flow.send(&buffer[..length])
                    }
                };
            }
        });
    }

    fn accept(self: Arc<Self>, listener: &TcpListener, target: SocketAddr, route: Route) {
        for caller in listener.incoming().flatten().take_while(|_| !lock(&self.state).is_closed) {
            let links = self.clone();
            spawn(move || links.connect(&caller, target, route));
        }
    }

    fn connect(&self, caller: &TcpStream, target: SocketAddr, route: Route) -> io::Result<()> {
        let (ends, head) = route.identify(caller)?;
        self.wait_for_link(ends);
        let mut node = TcpStream::connect(target)?;
        caller.set_nodelay(true)?;
        node.set_nodelay(true)?;
        node.write_all(&head)?;
        scope(|scope| {
            scope.spawn(|| self.pass_bytes(&node, caller, ends.map(|[from, to]| [to, from])));
            self.pass_bytes(caller, &node, ends);
        });
        Ok(())
    }

    fn pass_bytes(&self, mut from: &TcpStream, to: &TcpStream, ends: Ends) {
        let mut buffer = vec![0; 1 << 16];
        let deliver = |bytes: &[u8]| {
            self.wait_for_link(ends);
            let mut to = to;
            to.write_all(bytes).is_ok()
        };
        scope(|scope| {
            let mut flow = None;
            let mut is_open = true;
            while is_open && let Ok(length @ 1..) = from.read(&mut buffer) {
                flow = flow.or_else(|| Some(Flow::new(scope, self.wire(ends)?, deliver)));
                is_open = match &mut flow {
                    None => deliver(&buffer[..length]),
                    Some(flow) => flow.send(&buffer[..length]),
                };
            }
        });
        self.wait_for_link(ends);
        _ = to.shutdown(Shutdown::Write);
    }

    /// The wire between two nodes, if their link is slow.
    fn wire(&self, ends: Ends) -> Option<Arc<Wire>> {
        let mut state = lock(&self.state);
        let ends = ends?;
        let link = state.link?;
        Some(state.wires.entry(ends).or_insert_with(|| Wire::new(link)).clone())
    }

    fn wait_for_link(&self, ends: Ends) {
        drop(self.changed.wait_while(lock(&self.state), |state| state.is_cut(ends)));
    }
}

impl Route {
    /// The ends of a new connection, and the bytes that were read to learn them.
    fn identify(self, mut caller: &TcpStream) -> io::Result<(Ends, Vec<u8>)> {
        match self {
            Self::Known(ends) => Ok((ends, Vec::new())),
            Self::ByHello(to) => {
                // A `Hello` has the number of its sender behind a head of eight bytes.
                let mut head = [0; 12];
                caller.read_exact(&mut head)?;
                let [_, _, _, _, _, _, _, _, number @ ..] = head;
                let from = u32::from_le_bytes(number).wrapping_sub(1) as usize;
                Ok((Some([from, to]), head.to_vec()))
            }
            Self::BySource(to) => {
                let source = caller.peer_addr()?.ip();
                let from = (0..u8::MAX.into()).find(|it| IpAddr::V4(host_of(*it)) == source);
                // A connection that no cut could reach would falsify a run.
                let from = from.ok_or(io::ErrorKind::AddrNotAvailable)?;
                Ok((Some([from, to]), Vec::new()))
            }
        }
    }
}

impl State {
    /// The programs of one machine always reach each other.
    fn is_cut(&self, ends: Ends) -> bool {
        ends.zip(self.isolated).is_some_and(|([from, to], node)| (from == node) != (to == node))
    }
}
