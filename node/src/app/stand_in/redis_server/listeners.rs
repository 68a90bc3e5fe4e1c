//! Binds the sockets that `bind`, `port`, `tls-port` and `unixsocket` name, and no others.

use std::fs::{self, Permissions};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, ToSocketAddrs as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use driftless::node::standalone::Socket;
use rustix::io::Errno;
use socket2::{Domain, SockAddr, Type};

use super::config::Config;

/// The errors of a machine that lacks a family of addresses. Redis skips such an address.
const NO_FAMILY: [Errno; 5] = [
    Errno::AFNOSUPPORT,
    Errno::NOPROTOOPT,
    Errno::PFNOSUPPORT,
    Errno::PROTONOSUPPORT,
    Errno::SOCKTNOSUPPORT,
];

/// The sockets that are bound so far.
#[derive(Debug, Default)]
pub(super) struct Listeners {
    sockets: Vec<Socket>,
}

impl Listeners {
    /// Binds `port` and `tls-port` at each address. One with `-` before it may be missing.
    pub(super) fn of_ports(config: &Config) -> Result<Self, String> {
        let mut listeners = Self::default();
        let kinds: [(_, fn(_) -> _); _] = [("port", Socket::Plain), ("tls-port", Socket::Tls)];
        for (name, socket_of) in kinds {
            let port = config.number(name);
            for given in config.text("bind").split_whitespace().filter(|_| port > 0) {
                let host = given.strip_prefix('-').unwrap_or(given);
                match listen(host, port, config.number("tcp-backlog")) {
                    Ok(listener) => listeners.sockets.push(socket_of(listener)),
                    Err(error) if may_skip(&error, host != given) => {
                        tracing::info!("skips the address {host}, which this machine lacks");
                    }
                    // Fixtures take the words "not listen" for an invalid port.
                    Err(error) => {
                        return Err(format!("{name} {port}: cannot bind {host}: {error}"));
                    }
                }
            }
        }
        Ok(listeners)
    }

    /// The sockets, and their kinds in the words of Redis's log.
    pub(super) fn finish(self) -> Result<(Vec<Socket>, Vec<&'static str>), &'static str> {
        let kind = |socket: &Socket| match socket {
            Socket::Plain(_) => "tcp",
            Socket::Tls(_) => "tls",
            Socket::Unix(_) => "unix",
        };
        let mut kinds: Vec<_> = self.sockets.iter().map(kind).collect();
        kinds.dedup();
        if kinds.is_empty() {
            return Err("configured to not listen anywhere: set port, tls-port or unixsocket");
        }
        Ok((self.sockets, kinds))
    }
}

fn may_skip(error: &io::Error, is_optional: bool) -> bool {
    let is_missing = error.kind() == io::ErrorKind::AddrNotAvailable;
    let lacks_family = Errno::from_io_error(error).is_some_and(|it| NO_FAMILY.contains(&it));
    lacks_family || is_missing && is_optional
}

fn listen(host: &str, port: u16, backlog: i32) -> io::Result<TcpListener> {
    let address: SocketAddr = match host {
        "*" => (Ipv4Addr::UNSPECIFIED, port).into(),
        "::*" => (Ipv6Addr::UNSPECIFIED, port).into(),
        // As in Redis, a name stands for its first address of IPv4.
        _ => (host, port)
            .to_socket_addrs()?
            .find(|it| it.is_ipv6() == host.contains(':'))
            .ok_or(io::ErrorKind::AddrNotAvailable)?,
    };
    let socket = socket2::Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    if address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(backlog)?;
    Ok(socket.into())
}

/// The file of a Unix socket. Dropping this removes it.
#[derive(Debug)]
pub(super) struct SocketFile(PathBuf);

impl SocketFile {
    /// Binds `unixsocket`, if the line has it.
    pub(super) fn bind(config: &Config, listeners: &mut Listeners) -> Result<Option<Self>, String> {
        let mode = u32::from_str_radix(config.text("unixsocketperm"), 8).ok();
        let mode = mode.filter(|it| *it <= 0o777).ok_or("unixsocketperm: it takes 0 to 777")?;
        let Some(path) = config.optional("unixsocket") else { return Ok(None) };
        let bound = Self::listen(Path::new(path), mode, config.number("tcp-backlog"));
        let (file, socket) =
            bound.map_err(|it| format!("unixsocket {path}: cannot listen: {it}"))?;
        listeners.sockets.push(socket);
        Ok(Some(file))
    }

    fn listen(path: &Path, mode: u32, backlog: i32) -> io::Result<(Self, Socket)> {
        if fs::symlink_metadata(path).is_ok_and(|it| it.file_type().is_socket()) {
            fs::remove_file(path)?;
        }
        let socket = socket2::Socket::new(Domain::UNIX, Type::STREAM, None)?;
        socket.set_nonblocking(true)?;
        socket.bind(&SockAddr::unix(path)?)?;
        let file = Self(path.to_owned());
        // Nobody can connect before the socket has its permissions.
        if mode != 0 {
            fs::set_permissions(path, Permissions::from_mode(mode))?;
        }
        socket.listen(backlog)?;
        Ok((file, Socket::Unix(OwnedFd::from(socket).into())))
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        // Its folder may be gone already.
        _ = fs::remove_file(&self.0);
    }
}
