//! `driftless health`: the health check of a container, which has no shell and no other client.

use std::io;
use std::time::Duration;

use driftless::settings::Flags;

use crate::app::connect::http::{Access, NO_HTTP_PORT, http_port, http_port_in, is_denial};
use crate::app::connect::login::Login;
use crate::app::connect::naming::Named;
use crate::app::connect::own_node::{Given, OwnNode};
use crate::app::connect::resp::{Connection, Reply};
use crate::app::connect::uri::Address;
use crate::app::process::Failure;

/// Time limit for each step.
const TIMEOUT: Duration = Duration::from_secs(4);
/// A script may start the next founder only once this one is healthy.
const READY: &str = "/health/ready?or-founding=true";

#[derive(Debug, clap::Args)]
pub(crate) struct Health {
    /// Also demand that it counts for all its majorities, so that another node may stop
    #[arg(long)]
    caught_up: bool,
    /// Also demand that it has been caught up since its start, last refill or hung disk
    #[arg(long, env = "HEALTH_AFTER_CATCH_UP")]
    after_catch_up: bool,
    #[command(flatten)]
    node: Node,
}

// The settings of the node, which tell how to reach it.
#[derive(Debug, clap::Args)]
#[command(mut_args = |it: clap::Arg| {
    let is_own = ["caught_up", "after_catch_up"].contains(&it.get_id().as_str());
    it.hide(!is_own)
})]
struct Node {
    #[command(flatten)]
    flags: Box<Flags>,
}

/// Sends PING to the node, and asks one of its probes. Neither needs a login, so the verdict does
/// not depend on the users.
pub(crate) fn check(Health { caught_up, after_catch_up, node }: Health) -> Result<(), Failure> {
    let node = OwnNode::of(Given::new(*node.flags).or_installed())?;
    let Named { mut addresses, secure, .. } = node.named();
    let Address { host, port } = addresses.remove(0);
    let usual = node.usual_ports();
    let flags = node.flags;
    let access = Access { secure: &secure, login: &Login::default(), timeout: TIMEOUT };
    let http = HttpPort {
        // Beside another Redis port, the usual HTTP port may be that of another node.
        assumed: flags.http_port.or((port == usual.redis).then_some(usual.http)),
        login: Login { user: None, password: flags.password },
    };
    let probe = match (caught_up, after_catch_up) {
        (true, _) => "/health/caught-up",
        (false, true) => "/health/ready?after-catch-up=true",
        (false, false) => READY,
    };
    let asked = ask(access, &host, port, &http, probe);
    asked.map_err(|error| format!("{host}:{port}: {error}").into())
}

fn ask(access: Access<'_>, host: &str, port: u16, http: &HttpPort, probe: &str) -> io::Result<()> {
    let mut connection = access.probe(host, port)?;
    let named = match connection.call(&["PING"])? {
        Reply::Error(error) if is_denial(&error) => http_port_in(&error),
        Reply::Error(error) => return Err(io::Error::other(error)),
        _ => None,
    };
    match named.map_or_else(|| http.find(&mut connection), |port| Ok(Some(port))) {
        Ok(Some(http)) => access
            .get(host, http, probe)
            .map(drop)
            .map_err(|error| io::Error::other(format!("HTTP port {http}: {error}"))),
        // Without an HTTP port, or the right to ask for it, PING is all that can be checked.
        Ok(None) if probe == READY => Ok(()),
        Err(error) if probe == READY && error.to_string().starts_with("NOPERM") => Ok(()),
        Ok(None) => Err(io::Error::other(NO_HTTP_PORT)),
        Err(error) => Err(error),
    }
}

/// The ways to learn the HTTP port of the node, in their order.
struct HttpPort {
    /// With this login, the node can be asked.
    login: Login,
    /// 0: it has none.
    assumed: Option<u16>,
}

impl HttpPort {
    fn find(&self, connection: &mut Connection) -> io::Result<Option<u16>> {
        // A node whose user `default` needs no password refuses the login, but answers anyway.
        let greeted = self.login.greet(connection);
        match http_port(connection).map_err(|error| greeted.err().unwrap_or(error)) {
            Err(error) if is_denial(&error.to_string()) => {
                let hint = || io::Error::other(format!("{error} (--http-port needs no login)"));
                Ok(Some(self.assumed.ok_or_else(hint)?).filter(|it| *it > 0))
            }
            found => found,
        }
    }
}
