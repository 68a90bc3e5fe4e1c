//! Checks the ports between the machines.
//!
//! The hidden command `check-ports` runs on the machines. It stands in for a node that is down.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream, ToSocketAddrs as _, UdpSocket};
use std::thread;
use std::time::{Duration, Instant};

use driftless::gossip::{PORT_QUESTION, PORT_REPLY};

use super::decide::Wanted;
use super::facts::Facts;
use super::shell::Shell;
use crate::app::connect::own_node::parse_variables;
use crate::app::deploy::init::choices::setting_in;
use crate::app::deploy::init::machine::SETTINGS;
use crate::app::deploy::init::plan::Plan;
use crate::app::process::Failure;

/// Time limit for one port. A node that has just started may not have opened it yet.
const TIMEOUT: Duration = Duration::from_secs(5);
const ATTEMPT: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, clap::Args)]
pub(crate) struct CheckPorts {
    /// Listen at this address, on the given ports
    #[arg(long, value_name = "IP")]
    listen: Option<IpAddr>,
    /// Each as `tcp/HOST:PORT` or `udp/HOST:PORT`; with --listen, without the host
    ports: Vec<String>,
}

impl CheckPorts {
    /// Prints a line for each port that is closed.
    pub(crate) fn run(&self) -> Result<(), Failure> {
        if let Some(address) = self.listen {
            return listen(address, &self.ports);
        }
        for line in closed(&self.ports) {
            say!("{line}");
        }
        Ok(())
    }
}

/// Fails with the first of these machines that cannot reach another one.
pub(super) fn check(
    plan: &Plan,
    facts: &Facts,
    wanted: &Wanted,
    shells: &mut [(usize, &mut Shell)],
) -> Result<(), String> {
    let outcome = check_while_listening(plan, facts, wanted, shells);
    shells.iter_mut().try_for_each(|(_, it)| it.call(&["stop_listening"]).map(drop))?;
    outcome
}

fn check_while_listening(
    plan: &Plan,
    facts: &Facts,
    wanted: &Wanted,
    shells: &mut [(usize, &mut Shell)],
) -> Result<(), String> {
    let ports = plan.ports();
    let mut open = Vec::new();
    for (at, shell) in shells.iter_mut() {
        let machine = &facts.machines[*at];
        let wanted = &wanted.machines[*at];
        let host = &plan.nodes()[*at].host;
        let stands_in = machine.process.is_none() && wanted.program.checks_ports();
        if stands_in {
            let variables = parse_variables(&wanted.files[SETTINGS]);
            let bind = setting_in(&variables, "bind").unwrap_or("127.0.0.1");
            // The server that is about to be adopted has the port for clients.
            let redis = machine.adoptee.is_none().then_some(ports.redis);
            let own = redis.into_iter().chain([ports.http, ports.gossip]);
            let own = own.map(|it| format!("tcp/{it}")).chain([format!("udp/{}", ports.gossip)]);
            let own: Vec<_> = own.collect();
            let own = own.iter().map(String::as_str);
            shell.call(&["listen", bind].into_iter().chain(own).collect::<Vec<_>>())?;
        } else if machine.ready().is_none() || facts.cluster.is_err() {
            // The setting that has closed its ports may be what this run corrects.
            continue;
        }
        open.extend(
            [ports.gossip, ports.http].map(|it| (*at, format!("tcp/{}", host.for_nodes(it)))),
        );
        let running = machine
            .ready()
            .and_then(|process| machine.program.as_ref().filter(|it| it.digest == process.program));
        if stands_in || running.is_some_and(super::facts::Build::checks_ports) {
            open.push((*at, format!("udp/{}", host.for_nodes(ports.gossip))));
        }
    }
    for (at, shell) in shells {
        if !wanted.machines[*at].program.checks_ports() {
            continue;
        }
        let targets = open.iter().filter(|(other, _)| other != at).map(|(_, it)| it.as_str());
        let said = shell.call(&["reach"].into_iter().chain(targets).collect::<Vec<_>>())?;
        if let Some(problem) = said.lines().next() {
            let host = shell.host();
            return Err(format!("{host} cannot reach {problem}: open that port between the nodes"));
        }
    }
    Ok(())
}

/// Describes each port that does not answer.
fn closed(ports: &[String]) -> Vec<String> {
    let check = |port: &str| {
        let (protocol, address) = port.split_once('/').unwrap_or(("tcp", port));
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let error = reach(protocol, address).err()?;
            if Instant::now() >= deadline {
                return Some(format!("{address} by {} ({error})", protocol.to_uppercase()));
            }
            thread::sleep(PAUSE);
        }
    };
    thread::scope(|scope| {
        let checks: Vec<_> = ports.iter().map(|port| scope.spawn(|| check(port))).collect();
        checks.into_iter().filter_map(|it| it.join().expect("a check does not panic")).collect()
    })
}

/// One address of a name is enough.
fn reach(protocol: &str, name: &str) -> io::Result<()> {
    let mut outcome = Err(io::Error::other("the name has no address"));
    for address in name.to_socket_addrs()? {
        outcome = match protocol {
            "udp" => exchange_datagram(address),
            _ => TcpStream::connect_timeout(&address, ATTEMPT).map(drop),
        };
        if outcome.is_ok() {
            break;
        }
    }
    outcome
}

fn exchange_datagram(address: SocketAddr) -> io::Result<()> {
    let socket = UdpSocket::bind(if address.is_ipv6() { "[::]:0" } else { "0.0.0.0:0" })?;
    socket.set_read_timeout(Some(ATTEMPT))?;
    socket.send_to(PORT_QUESTION, address)?;
    // A machine with several addresses may answer from another one, so the socket takes any.
    match socket.recv_from(&mut [0; PORT_REPLY.len()]) {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Err(io::Error::other("no answer")),
        received => received.map(drop),
    }
}

/// Stands in for a node, until the process is ended.
fn listen(address: IpAddr, ports: &[String]) -> Result<(), Failure> {
    for port in ports {
        let (protocol, number) = port.split_once('/').ok_or("a port needs its protocol")?;
        let at = SocketAddr::new(address, number.parse()?);
        let taken = |error| format!("a node cannot listen at {at} ({protocol}): {error}");
        if protocol == "udp" {
            let socket = UdpSocket::bind(at).map_err(taken)?;
            thread::spawn(move || reply_to_datagrams(&socket));
        } else {
            let listener = TcpListener::bind(at).map_err(taken)?;
            thread::spawn(move || listener.incoming().for_each(drop));
        }
    }
    say!("listening");
    loop {
        thread::park();
    }
}

fn reply_to_datagrams(socket: &UdpSocket) {
    let mut buffer = [0; PORT_QUESTION.len() + 1];
    loop {
        if let Ok((length, from)) = socket.recv_from(&mut buffer)
            && buffer[..length] == *PORT_QUESTION
        {
            let _ = socket.send_to(PORT_REPLY, from);
        }
    }
}
