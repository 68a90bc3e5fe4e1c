//! `driftless found`: begins a cluster whose founders have `--founding explicit`.

use driftless::link;
use driftless::settings::{Flags, find};

use crate::app::connect::own_node::Given;
use crate::app::process::Failure;

/// The settings that the help shows.
const SHOWN: [&str; 7] =
    ["config", "password", "cluster-secret", "tls-nodes", "tls-cert", "tls-key", "tls-ca"];

#[derive(Debug, clap::Args)]
pub(crate) struct Found {
    /// All founders, as in --peers [default: the node on this machine, and its peers]
    #[arg(value_name = "HOST:PORT")]
    addresses: Vec<String>,
    #[command(flatten)]
    node: Node,
}

// The settings of a node, which tell how to reach the founders.
#[derive(Debug, clap::Args)]
#[command(mut_args = |it: clap::Arg| {
    let is_shown = it.is_positional() || SHOWN.contains(&it.get_id().as_str());
    it.hide(!is_shown).hide_short_help(false).help_heading(None)
})]
struct Node {
    #[command(flatten)]
    flags: Box<Flags>,
}

pub(crate) fn run(Found { addresses, node }: Found) -> Result<(), Failure> {
    let given = Given::new(*node.flags);
    // The secrets of this machine's node are not for founders that the user has named.
    let given = if addresses.is_empty() { given.or_installed() } else { given };
    let flags =
        given.flags.with_file()?.with_address_of_name()?.with_recipe()?.with_first_port()?;
    let listed = find("peers").plain(&addresses.join(" "))?;
    let addresses: Vec<_> = listed.split_terminator(',').map(str::to_owned).collect();
    if let Some(wrong) = addresses.iter().find(|it| !has_port(it)) {
        return Err(format!("{wrong:?} is not HOST:PORT").into());
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let outcome = runtime.block_on(link::found(&flags, addresses));
    // The lookup of a name may hang.
    runtime.shutdown_background();
    say!("{}", outcome?);
    Ok(())
}

fn has_port(address: &str) -> bool {
    address
        .rsplit_once(':')
        .is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
}
