//! `driftless health`: the health check of a container, which has no shell and no other client.

use std::net::Ipv4Addr;
use std::time::Duration;

use driftless::settings::{ExtraFlags, Extras, Flags};

use super::Failure;
use super::login::Login;
use super::resp::{Answer, Connection};
use super::secure::Secure;

/// Time limit for each step.
const PATIENCE: Duration = Duration::from_secs(4);

// The settings of the node, which tell how to reach it.
#[derive(Debug, clap::Args)]
#[command(mut_args = |it: clap::Arg| it.hide(true))]
pub(crate) struct Health {
    #[command(flatten)]
    flags: Box<Flags>,
    #[command(flatten)]
    extra: ExtraFlags,
}

/// Logs in at the node, and sends PING.
pub(super) fn check(Health { flags, extra }: Health) -> Result<(), Failure> {
    let (flags, extra) = flags.with_file_and(extra)?;
    let flags = flags.with_recipe()?.with_first_port(&Extras::check(&extra)?)?;
    let host = flags.bind.filter(|it| !it.is_unspecified()).unwrap_or(Ipv4Addr::LOCALHOST.into());
    let port = flags.port.unwrap_or(flags.node_num.unwrap_or(1).wrapping_add(6_378) as u16);
    let secure = Secure::of_own_node(&flags);
    let ping = || {
        let mut connection = Connection::open_secure(&secure, &host.to_string(), port, PATIENCE)?;
        Login { user: None, password: flags.password }.greet(&mut connection)?;
        connection.call(&["PING"])
    };
    match ping().map_err(|error| error.to_string()) {
        Ok(Answer::Error(error)) | Err(error) => Err(format!("{host}:{port}: {error}").into()),
        Ok(_) => Ok(()),
    }
}
