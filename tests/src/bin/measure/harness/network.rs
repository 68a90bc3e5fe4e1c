//! Relays between nodes, which cut links without root and without touching clients.
//!
//! A node listens on 127.0.0.1 and advertises [`HOST`], where relays listen on the same ports.
//! A cut acts as lost packets do: datagrams vanish, and TCP delivers its bytes afterwards.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::{Arc, Condvar, Mutex};
use std::thread::spawn;

use super::lock;

/// The address that nodes advertise.
pub(super) const HOST: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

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
    is_closed: bool,
}

/// The nodes at both ends of a connection. `None` if one end is a client.
type Ends = Option<[usize; 2]>;

impl Network {
    /// Adds the next node, by its address for nodes and those for clients.
    pub(super) fn add(&mut self, node: SocketAddr, doors: &[SocketAddr]) -> io::Result<()> {
        let socket = Arc::new(UdpSocket::bind((HOST, node.port()))?);
        let (links, mut state) = (self.links.clone(), lock(&self.links.state));
        let at = state.gossip.len();
        state.gossip.push((node, socket.clone()));
        spawn(move || links.pass_datagrams(&socket, at));
        for &target in doors.iter().chain([&node]) {
            let (listener, links) = (TcpListener::bind((HOST, target.port()))?, self.links.clone());
            self.listening.push(listener.local_addr()?);
            spawn(move || links.accept(&listener, target, (target == node).then_some(at)));
        }
        Ok(())
    }

    /// Cuts all links of one node, and restores all others.
    pub(super) fn isolate(&self, node: Option<usize>) {
        lock(&self.links.state).isolated = node;
        self.links.changed.notify_all();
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
        while !lock(&self.state).is_closed {
            let Ok((length, sender)) = socket.recv_from(&mut buffer) else { continue };
            let state = lock(&self.state);
            if let Some(from) = state.gossip.iter().position(|(node, _)| *node == sender)
                && !state.is_cut(Some([from, to]))
            {
                _ = state.gossip[from].1.send_to(&buffer[..length], state.gossip[to].0);
            }
        }
    }

    fn accept(self: Arc<Self>, listener: &TcpListener, target: SocketAddr, to: Option<usize>) {
        for caller in listener.incoming().flatten().take_while(|_| !lock(&self.state).is_closed) {
            let links = self.clone();
            spawn(move || links.connect(&caller, target, to));
        }
    }

    fn connect(
        &self,
        mut caller: &TcpStream,
        target: SocketAddr,
        to: Option<usize>,
    ) -> io::Result<()> {
        // A `Hello` has the number of its sender behind a head of eight bytes.
        let mut head = vec![0; if to.is_some() { 12 } else { 0 }];
        caller.read_exact(&mut head)?;
        let from = head.last_chunk().map(|it| u32::from_le_bytes(*it).wrapping_sub(1) as usize);
        let ends = from.zip(to).map(<[usize; 2]>::from);
        self.wait_for_link(ends);
        let mut node = TcpStream::connect(target)?;
        caller.set_nodelay(true)?;
        node.set_nodelay(true)?;
        node.write_all(&head)?;
        std::thread::scope(|scope| {
            scope.spawn(|| self.pass_bytes(&node, caller, ends));
            self.pass_bytes(caller, &node, ends);
        });
        Ok(())
    }

    fn pass_bytes(&self, mut from: &TcpStream, mut to: &TcpStream, ends: Ends) {
        let mut buffer = vec![0; 1 << 16];
        loop {
            let length = from.read(&mut buffer).unwrap_or(0);
            self.wait_for_link(ends);
            if length == 0 || to.write_all(&buffer[..length]).is_err() {
                _ = to.shutdown(Shutdown::Write);
                return;
            }
        }
    }

    fn wait_for_link(&self, ends: Ends) {
        drop(self.changed.wait_while(lock(&self.state), |state| state.is_cut(ends)));
    }
}

impl State {
    fn is_cut(&self, ends: Ends) -> bool {
        ends.zip(self.isolated).is_some_and(|(ends, node)| ends.contains(&node))
    }
}
