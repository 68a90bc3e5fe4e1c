//! The flags that name a cluster, the same for every tool.
//!
//! * A flag wins over the URL or connection file, field by field.
//! * The password of the URL or file wins over `DRIFTLESS_PASSWORD`, which belongs to no particular
//!   cluster. The variable wins only if `--user` names another user than they do.
//! * `DRIFTLESS_URL` does not count beside an address that it does not list. A variable is easily
//!   forgotten: its password must not go to another server, and `-p 6400` must stay local.
//! * Without any address, the node of this machine may stand in for the usual one.

use std::io;
use std::path::PathBuf;

use clap::builder::{StringValueParser, TypedValueParser as _};
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use driftless::settings::Value as _;

use super::candidates::Candidates;
use super::connection_file::ConnectionFile;
use super::login::Login;
use super::own_node::{self, OwnNode};
use super::secure::{Secure, TlsFlags};
use super::server::Server;
use super::uri::{Address, USUAL_HOST, USUAL_PORT, Uri};

pub(crate) const VARIABLE: &str = "DRIFTLESS_URL";
const FORM: &str = "redis://user:password@host:port,host:port/keyspace";

/// The cluster that a tool talks to.
#[derive(Clone, Debug, Args)]
pub(crate) struct ClusterFlags {
    // It comes first, because the other fields take their values out of the matches.
    #[command(flatten)]
    by_variable: ByVariable,
    /// The cluster: a connection file, or redis://user:password@host:port,host:port/keyspace, or
    /// rediss:// for TLS
    #[arg(short = 'u', long, env = VARIABLE, hide_env_values = true, value_name = "URL|FILE")]
    url: Option<String>,
    /// Host of any node [default: 127.0.0.1]
    #[arg(short = 'h', long, value_parser = StringValueParser::new().map(without_brackets))]
    host: Option<String>,
    /// Port for Redis clients [default: 6379]
    #[arg(short = 'p', long)]
    port: Option<u16>,
    #[command(flatten)]
    login: Login,
    #[command(flatten)]
    tls: TlsFlags,
}

/// A cluster as a URL, a connection file or the settings of a node describe it.
#[derive(Debug)]
pub(crate) struct Named {
    /// At least one.
    pub(crate) addresses: Vec<Address>,
    pub(crate) login: Login,
    pub(crate) secure: Secure,
    pub(crate) keyspace: Option<u8>,
}

/// Which values come from variables, and not from flags.
#[derive(Clone, Copy, Debug)]
struct ByVariable {
    url: bool,
    password: bool,
}

impl ClusterFlags {
    /// The nodes to try.
    pub(crate) fn candidates(&self) -> Result<Candidates, String> {
        let is_wanted = |address: &Address| match (self.host.as_deref(), self.port) {
            (None, None) => true,
            (Some(host), None) => is_same_host(host, &address.host),
            (host, Some(port)) => {
                is_same_host(host.unwrap_or(USUAL_HOST), &address.host) && port == address.port
            }
        };
        let has_address = self.host.is_some() || self.port.is_some();
        let mut named = self.named(has_address, |listed| listed.iter().any(is_wanted))?;
        if let Some(named) = named.as_mut().filter(|_| self.by_variable.url) {
            named.addresses.retain(is_wanted);
        }
        self.demand_tls(named.as_ref());
        let named = named.or_else(|| if has_address { None } else { self.own_node() });
        self.candidates_of(&named.unwrap_or_else(Named::usual))
    }

    /// The login and the TLS for other ports than those for Redis clients, at these hosts.
    pub(crate) fn candidates_at(&self, hosts: &[&str]) -> Result<Candidates, String> {
        let lists_all = |listed: &[Address]| {
            hosts.iter().all(|host| listed.iter().any(|it| is_same_host(host, &it.host)))
        };
        let named = self.named(true, lists_all)?;
        self.demand_tls(named.as_ref());
        self.candidates_of(&named.unwrap_or_else(Named::usual))
    }

    /// Whether a flag names an address.
    pub(crate) fn has_address(&self) -> bool {
        self.host.as_deref().is_some_and(|host| host != USUAL_HOST)
            || self.port.is_some_and(|port| port != USUAL_PORT)
    }

    fn candidates_of(&self, named: &Named) -> Result<Candidates, String> {
        let nodes = Candidates::new(self.servers(named), named.keyspace);
        // A bad certificate file is no fault of any node, and need not come from a flag.
        let Server { host, secure, .. } = &nodes.current;
        secure.check(host).map_err(|problem| problem.trim_start_matches('-').to_owned())?;
        Ok(nodes)
    }

    /// The cluster of the URL or file. Beside an address, that of the variable must list it.
    fn named(
        &self,
        has_address: bool,
        lists_it: impl FnOnce(&[Address]) -> bool,
    ) -> Result<Option<Named>, String> {
        let Some(given) = self.url.as_deref() else { return Ok(None) };
        if !self.by_variable.url {
            return Named::read(given).map(Some).map_err(|problem| format!("--url: {problem}"));
        }
        if given.trim().is_empty() {
            return Ok(None);
        }
        let why = match Named::read(given) {
            Ok(named) if !has_address || lists_it(&named.addresses) => return Ok(Some(named)),
            Err(problem) if !has_address => return Err(format!("{VARIABLE}: {problem}")),
            Ok(_) => "it does not list the given address".to_owned(),
            Err(problem) => problem,
        };
        eprintln!("driftless: ignores {VARIABLE}: {why}");
        Ok(None)
    }

    /// Ends the process as the parser does, if a flag needs TLS and nothing turns that on.
    fn demand_tls(&self, named: Option<&Named>) {
        if let Some(flag) = self.tls.lacking_tls()
            && !named.is_some_and(|it| it.secure.tls)
        {
            let text = format!("{flag} needs --tls, or a rediss:// URL\n");
            clap::Error::raw(ErrorKind::MissingRequiredArgument, text).exit();
        }
    }

    /// The node of this machine, if the usual address refuses this tool.
    fn own_node(&self) -> Option<Named> {
        let usual = self.servers(&Named::usual()).remove(0);
        let address = usual.address();
        let node = match OwnNode::find() {
            Ok(node) => node?,
            Err(problem) => {
                if own_node::is_refused(&usual, None) {
                    eprintln!("driftless: cannot look for the node of this machine: {problem}");
                }
                return None;
            }
        };
        let named = node.named();
        let own = self.servers(&named).remove(0);
        if own == usual || !own_node::is_refused(&usual, Some(&own)) {
            return None;
        }
        let origin = node.origin();
        if own.address() == address {
            eprintln!("driftless: {address} needs TLS or a login, so this uses {origin}");
        } else {
            eprintln!("driftless: {address} refuses, so this asks {}, by {origin}", own.address());
        }
        Some(named)
    }

    /// Lays the flags over a cluster.
    fn servers(&self, named: &Named) -> Vec<Server> {
        let is_chosen = |it: &&Address| self.host.as_ref().is_none_or(|host| *host == it.host);
        let mut chosen: Vec<_> = named.addresses.iter().filter(is_chosen).collect();
        if chosen.is_empty() {
            chosen.push(&named.addresses[0]);
        }
        let mut servers = Vec::new();
        for address in chosen {
            let server = Server {
                host: self.host.as_ref().unwrap_or(&address.host).clone(),
                port: self.port.unwrap_or(address.port),
                login: self.login_over(&named.login),
                secure: self.tls.over(named.secure.clone()),
            };
            if !servers.contains(&server) {
                servers.push(server);
            }
        }
        servers
    }

    fn login_over(&self, named: &Login) -> Login {
        let Login { user, password } = self.login.clone();
        let is_other_user = user.is_some() && named.user.is_some() && user != named.user;
        let password = if self.by_variable.password && !is_other_user {
            named.password.clone().or(password)
        } else {
            password.or_else(|| named.password.clone())
        };
        Login { user: user.or_else(|| named.user.clone()), password }
    }
}

impl Named {
    fn usual() -> Self {
        Self {
            addresses: vec![Address { host: USUAL_HOST.to_owned(), port: USUAL_PORT }],
            login: Login::default(),
            secure: Secure::default(),
            keyspace: None,
        }
    }

    /// Reads a URL, or the connection file at a path.
    fn read(given: &str) -> Result<Self, String> {
        if given.contains("://") {
            let Uri { secure, login, addresses, keyspace } =
                Uri::parse(given).map_err(|problem| format!("the URL is not {FORM}: {problem}"))?;
            return Ok(Self { addresses, login, secure, keyspace });
        }
        let neither = || format!("it is neither a connection file nor {FORM}");
        let path = PathBuf::read(given).map_err(|_| neither())?;
        ConnectionFile::read(&path).map_err(|error| {
            // A mistyped URL may have a password.
            let may_be_url = given.contains([':', '@', '=']) && !path.exists();
            match error.kind() {
                _ if may_be_url => neither(),
                io::ErrorKind::IsADirectory => {
                    format!("{} is a directory: name the connection file in it", path.display())
                }
                _ => format!("connection file {}: {error}", path.display()),
            }
        })
    }
}

/// An IPv6 address may be written as in a URL.
fn without_brackets(host: String) -> String {
    let inner = host.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    inner.map(str::to_owned).unwrap_or(host)
}

fn is_same_host(one: &str, other: &str) -> bool {
    let is_local = |host: &str| matches!(host, USUAL_HOST | "localhost");
    one.eq_ignore_ascii_case(other) || is_local(one) && is_local(other)
}

impl FromArgMatches for ByVariable {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_variable = |name| matches.value_source(name) == Some(ValueSource::EnvVariable);
        Ok(Self { url: is_variable("url"), password: is_variable("password") })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for ByVariable {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
