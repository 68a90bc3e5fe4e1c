//! Which certificates a folder needs, and where they come from: its own authority, or a company's.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use driftless::system::clock;
use driftless::{crypto, tls, unicode};
use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{PrivateKeyDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::sign::CertifiedKey;
use serde::Deserialize;

use super::authority::{
    self, Authority, CLIENT, DAY, NODE_CERTIFICATE, NODE_KEY, TRUSTED, certificates, overlap,
};
use super::choices::setting_in;
use super::folder::{Access, Folder};
use super::founding;
use super::machine::file_of;
use super::plan::{Node, Plan};
use crate::app::process::Failure;

/// `apply` renews a certificate that ends this soon, or within a third of its lifetime.
const RENEW_WITHIN: Duration = Duration::from_hours(30 * 24);

/// The table `[tls]` of `init.toml`. Its paths start at the folder.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub(crate) struct Tls {
    /// A file with further authorities.
    authority: Option<PathBuf>,
    /// A folder with `HOST.pem` and `HOST.key` for each node, and perhaps with those of `client`.
    pub(crate) certificates: Option<PathBuf>,
    /// Whether the folder has a certificate for clients before any node asks for one.
    client_certificate: bool,
}

/// A certificate with its chain, and its key.
struct Identity {
    chain: String,
    key: String,
}

/// Gives these nodes and the clients certificates that fit.
pub(crate) fn write(folder: &mut Folder, plan: &Plan, nodes: &[&Node]) -> Result<(), Failure> {
    if let Some(path) = &plan.tls.authority {
        trust(folder, &folder.root().join(path))?;
    }
    let issued = plan.tls.certificates.as_ref().map(|it| folder.root().join(it));
    for node in nodes {
        if let Some(issued) = &issued {
            take_for_node(folder, plan, node, issued)?;
        } else if !is_certified(folder, plan, node)? {
            Authority::read(folder)?.certify(folder, plan, node, plan.certificate_days())?;
        }
        authority::introduce(folder, node)?;
    }
    write_for_clients(folder, plan, issued.as_deref())
}

/// Earlier authorities stay trusted, because nodes and clients still show their certificates.
fn trust(folder: &mut Folder, path: &Path) -> Result<(), Failure> {
    let text = read(path)?;
    if certificates(&text).next().is_none() || text.contains("PRIVATE KEY") {
        return Err(format!("{} must have certificates (PEM), and no key", path.display()).into());
    }
    // Nodes would accept what such a certificate has signed, but OpenSSL does not.
    let now = UnixTime::since_unix_epoch(Duration::from_millis(clock::wall().0));
    if certificates(&text).any(|it| tls::is_of_server(&it, now)) {
        let problem = "has a certificate that is no authority, because it lacks CA:TRUE";
        return Err(format!("{} {problem}", path.display()).into());
    }
    let earlier = authority::trusted(folder)?;
    let is_new = |block: &&str| certificates(block).next().is_some() && !overlap(block, &earlier);
    let blocks = text.split_inclusive("-----END CERTIFICATE-----").filter(is_new);
    let new: Vec<_> = blocks.map(|it| it.trim().to_owned() + "\n").collect();
    folder.put(TRUSTED, new.concat() + &earlier, Access::Anybody)
}

fn take_for_node(
    folder: &mut Folder,
    plan: &Plan,
    node: &Node,
    issued: &Path,
) -> Result<(), Failure> {
    let identity = Identity::read(issued, &node.host.folder())?;
    let mut names = plan.proxies().to_vec();
    names.push(node.host.name().to_owned());
    let wrong = |problem: &str| format!("the certificate of {} {problem}", node.host.name());
    let verdict = identity.check(&authority::trusted(folder)?, &names, Duration::ZERO);
    verdict.map_err(|problem| wrong(&problem))?;
    let known_to_clients = folder.read_stored(TRUSTED)?.filter(|_| folder.has(founding::DONE));
    if known_to_clients.is_some_and(|it| identity.check(&it, &names, Duration::ZERO).is_err()) {
        let advice = "apply `authority` alone first, and give all clients the new ca.pem";
        return Err(wrong(&format!("has an authority that no client trusts yet: {advice}")).into());
    }
    folder.put(&file_of(node, NODE_KEY), identity.key, Access::Owner)?;
    folder.put(&file_of(node, NODE_CERTIFICATE), identity.chain, Access::Anybody)
}

/// Whether a node has a trusted certificate for its key and its names, which does not end soon.
fn is_certified(folder: &Folder, plan: &Plan, node: &Node) -> Result<bool, Failure> {
    let text = |name| folder.read(&file_of(node, name)).map(Option::unwrap_or_default);
    let identity = Identity { chain: text(NODE_CERTIFICATE)?, key: text(NODE_KEY)? };
    let names = [&node.host.names(), plan.proxies()].concat();
    Ok(identity.check(&authority::trusted(folder)?, &names, margin(plan)).is_ok())
}

/// Once it exists, the file stays current. So the operator can still take `tls-clients` back.
fn write_for_clients(
    folder: &mut Folder,
    plan: &Plan,
    issued: Option<&Path>,
) -> Result<(), Failure> {
    let trusted = authority::trusted(folder)?;
    if let Some(issued) = issued.filter(|it| it.join(CLIENT).exists()) {
        let identity = Identity::read(issued, "client")?;
        let verdict = identity.check(&trusted, &[], Duration::ZERO);
        verdict.map_err(|problem| format!("the certificate of the clients {problem}"))?;
        return folder.put(CLIENT, format!("{}\n{}", identity.chain, identity.key), Access::Owner);
    }
    let demands = |node: &Node| setting_in(&plan.chosen(node), "tls-clients") == Some("require");
    let is_due = match folder.read(CLIENT)? {
        Some(both) => {
            Identity { chain: both.clone(), key: both }.check(&trusted, &[], margin(plan)).is_err()
        }
        None => plan.tls.client_certificate || plan.nodes().iter().any(demands),
    };
    if is_due { Authority::read(folder)?.certify_clients(folder, plan) } else { Ok(()) }
}

fn margin(plan: &Plan) -> Duration {
    RENEW_WITHIN.min(DAY * plan.certificate_days() / 3)
}

fn read(path: &Path) -> Result<String, String> {
    unicode::read_file(path).map_err(|error| format!("{}: {error}", path.display()))
}

impl Identity {
    fn read(folder: &Path, name: &str) -> Result<Self, String> {
        let chain = read(&folder.join(format!("{name}.pem")))?;
        if chain.contains("PRIVATE KEY") {
            return Err(format!("{name}.pem has a private key: move that to {name}.key"));
        }
        Ok(Self { chain, key: read(&folder.join(format!("{name}.key")))? })
    }

    /// It must serve a client, and a server of each name, for `margin` more. Nodes are both.
    fn check(&self, trusted: &str, names: &[String], margin: Duration) -> Result<(), String> {
        let provider = crypto::provider();
        let chain: Vec<_> = certificates(&self.chain).collect();
        let (own, others) = chain.split_first().ok_or("is not PEM")?;
        let key = PrivateKeyDer::from_pem_slice(self.key.as_bytes());
        let key = key.map_err(|_| "needs its key as PEM, without a passphrase")?;
        CertifiedKey::from_der(chain.clone(), key, &provider)
            .map_err(|error| format!("does not fit its key ({error})"))?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(trusted));
        let roots = Arc::new(roots);
        let then = UnixTime::since_unix_epoch(Duration::from_millis(clock::wall().0) + margin);
        let damaged = |_| format!("cannot be checked, because {TRUSTED} is damaged");
        let of_clients =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider));
        let verdict = of_clients.build().map_err(damaged)?.verify_client_cert(own, others, then);
        verdict.map_err(|error| format!("is not valid for a client ({error})"))?;
        let of_servers = WebPkiServerVerifier::builder_with_provider(roots, provider);
        let of_servers = of_servers.build().map_err(damaged)?;
        for name in names {
            let server = ServerName::try_from(name.as_str()).map_err(|error| error.to_string())?;
            let verdict = of_servers.verify_server_cert(own, others, &server, &[], then);
            verdict.map_err(|error| format!("is not valid for the server {name} ({error})"))?;
        }
        Ok(())
    }
}
