//! The certificate authority of a cluster, and the certificates of its nodes.

use std::time::Duration;

use driftless::clock;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use ring::digest::{SHA256, digest};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::folder::{Access, Folder};
use super::hex;
use super::plan::{Node, Plan};
use crate::app::Failure;

/// The certificates of all authorities that the cluster has had, the newest first.
pub(super) const TRUSTED: &str = "ca.pem";
const KEY: &str = "ca.key";
pub(super) const NODE_CERTIFICATE: &str = "node.pem";
pub(super) const NODE_KEY: &str = "node.key";
/// The lifetime of an authority.
pub(super) const DAYS: u32 = 3_650;
const DAY: Duration = Duration::from_hours(24);
/// Names of a node for its own machine, and for a load balancer on the machine of a client.
const LOCAL_NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
const REMEDY: &str = "restore it, or run `driftless init --new-authority`";

pub(super) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    trusted: String,
}

impl Authority {
    /// A new authority. Earlier ones stay trusted, because nodes still show their certificates.
    pub(super) fn create(folder: &mut Folder) -> Result<Self, Failure> {
        let earlier = folder.read(TRUSTED)?;
        if earlier.is_none() && folder.has(super::plan::FILE)? {
            return Err(missing_certificate(folder));
        }
        let key = KeyPair::generate()?;
        let params = own_params(&key)?;
        let trusted = params.self_signed(&key)?.pem() + &earlier.unwrap_or_default();
        folder.put(KEY, key.serialize_pem(), Access::Owner)?;
        folder.put(TRUSTED, trusted.clone(), Access::Anybody)?;
        Ok(Self { issuer: Issuer::new(params, key), trusted })
    }

    pub(super) fn read(folder: &Folder) -> Result<Self, Failure> {
        let trusted = folder.read(TRUSTED)?.ok_or_else(|| missing_certificate(folder))?;
        let path = folder.path(KEY)?;
        let wrong = |problem: &str| format!("{} {problem}: {REMEDY}", path.display());
        let key = folder.read(KEY)?.ok_or_else(|| wrong("is missing"))?;
        let key = KeyPair::from_pem(&key).map_err(|_| wrong("is damaged"))?;
        let public = key.public_key_raw();
        let has_key = |it: CertificateDer<'_>| it.windows(public.len()).any(|part| part == public);
        if !CertificateDer::pem_slice_iter(trusted.as_bytes()).flatten().any(has_key) {
            let problem = format!("is not the key of {}", folder.path(TRUSTED)?.display());
            return Err(wrong(&problem).into());
        }
        Ok(Self { issuer: Issuer::new(own_params(&key)?, key), trusted })
    }

    /// Lets a node trust this authority.
    pub(super) fn introduce(&self, folder: &mut Folder, node: &Node) -> Result<(), Failure> {
        let name = format!("{}/{TRUSTED}", node.host.folder());
        folder.put(&name, self.trusted.clone(), Access::Anybody)
    }

    /// Signs a new certificate for a node.
    ///
    /// The node keeps its key. Systemd hands that over only at a start, whereas the node reloads
    /// its certificate while it runs.
    pub(super) fn certify(
        &self,
        folder: &mut Folder,
        plan: &Plan,
        node: &Node,
        days: u32,
    ) -> Result<(), Failure> {
        let key = key_of(folder, node)?;
        let mut names = node.host.names();
        for name in plan.proxies().iter().map(String::as_str).chain(LOCAL_NAMES) {
            if !names.iter().any(|known| known == name) {
                names.push(name.to_owned());
            }
        }
        let mut params = params(&format!("Driftless node {}", node.number), names, days)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // Nodes are clients of each other.
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let certificate = params.signed_by(&key, &self.issuer)?.pem();
        self.introduce(folder, node)?;
        let name = format!("{}/{NODE_CERTIFICATE}", node.host.folder());
        folder.put(&name, certificate, Access::Anybody)
    }
}

/// The key in the folder of a node, or else a new one.
fn key_of(folder: &mut Folder, node: &Node) -> Result<KeyPair, Failure> {
    let name = format!("{}/{NODE_KEY}", node.host.folder());
    if let Some(text) = folder.read(&name)? {
        let path = folder.path(&name)?;
        let problem = format!("{} is damaged: delete it to get a new key", path.display());
        return KeyPair::from_pem(&text).map_err(|_| problem.into());
    }
    let key = KeyPair::generate()?;
    folder.put(&name, key.serialize_pem(), Access::Owner)?;
    Ok(key)
}

/// The name of an authority follows from its key, so no certificate has to be parsed for it.
fn own_params(key: &KeyPair) -> Result<CertificateParams, Failure> {
    let mark = hex(&digest(&SHA256, key.public_key_raw()).as_ref()[..8]);
    let mut params = params(&format!("Driftless authority {mark}"), Vec::new(), DAYS)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

fn params(subject: &str, names: Vec<String>, days: u32) -> Result<CertificateParams, Failure> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name.push(DnType::CommonName, subject);
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(clock::wall().0 / 1_000);
    // The clock of another machine may be behind.
    params.not_before = now - DAY;
    params.not_after = now + DAY * days;
    // The default follows from the key, so a renewal would repeat it.
    params.serial_number = Some(super::random_hex(8)?.into_bytes().into());
    Ok(params)
}

fn missing_certificate(folder: &Folder) -> Failure {
    match folder.path(TRUSTED) {
        Ok(path) => format!("{} is missing: copy it from any node", path.display()).into(),
        Err(error) => error,
    }
}
