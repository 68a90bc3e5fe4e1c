//! The certificate authority of a cluster, and the certificates of its nodes.

use std::time::Duration;

use data_encoding::HEXLOWER;
use driftless::system::clock;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use ring::digest::{SHA256, digest};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::folder::{Access, Folder};
use super::machine::file_of;
use super::plan::{Node, Plan};
use crate::app::process::Failure;

/// The certificates of all authorities that the cluster has had, the newest first.
pub(crate) const TRUSTED: &str = "ca.pem";
const KEY: &str = "ca.key";
pub(crate) const NODE_CERTIFICATE: &str = "node.pem";
pub(crate) const NODE_KEY: &str = "node.key";
/// The certificate of all clients, and its key.
pub(crate) const CLIENT: &str = "client.pem";
/// The lifetime of an authority.
pub(crate) const DAYS: u32 = 3_650;
pub(super) const DAY: Duration = Duration::from_hours(24);
/// Names of a node for its own machine, and for a load balancer on the machine of a client.
const LOCAL_NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
const REMEDY: &str = "restore it, or run `driftless apply --new-authority`";

pub(crate) struct Authority {
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// A new authority. Earlier ones stay trusted, because nodes still show their certificates.
    pub(crate) fn create(folder: &mut Folder) -> Result<Self, Failure> {
        let earlier = folder.read(TRUSTED)?;
        if earlier.is_none() && folder.has(super::plan::FILE) {
            return Err(missing_certificate(folder));
        }
        let key = KeyPair::generate()?;
        let params = own_params(&key)?;
        let trusted = params.self_signed(&key)?.pem() + &earlier.unwrap_or_default();
        folder.put(TRUSTED, trusted, Access::Anybody)?;
        folder.put(KEY, key.serialize_pem(), Access::Owner)?;
        Ok(Self { issuer: Issuer::new(params, key) })
    }

    pub(crate) fn read(folder: &Folder) -> Result<Self, Failure> {
        let trusted = trusted(folder)?;
        let path = folder.path(KEY);
        let wrong = |problem: &str| format!("{} {problem}: {REMEDY}", path.display());
        let key = folder.read(KEY)?.ok_or_else(|| wrong("is missing"))?;
        let key = KeyPair::from_pem(&key).map_err(|_| wrong("is damaged"))?;
        if !certificates(&trusted).any(|it| has_key(&it, &key)) {
            let problem = format!("is not the key of {}", folder.path(TRUSTED).display());
            return Err(wrong(&problem).into());
        }
        Ok(Self { issuer: Issuer::new(own_params(&key)?, key) })
    }

    /// Signs a new certificate for a node.
    ///
    /// The node keeps its key. Systemd hands that over only at a start, whereas the node reloads
    /// its certificate while it runs.
    pub(crate) fn certify(
        &self,
        folder: &mut Folder,
        plan: &Plan,
        node: &Node,
        days: u32,
    ) -> Result<(), Failure> {
        if plan.tls.certificates.is_some() {
            let advice = "put new ones there, and run `driftless apply`";
            return Err(format!("the certificates come from the folder in [tls]: {advice}").into());
        }
        let key = key_of(folder, node)?;
        let mut names = node.host.names();
        for name in plan.proxies().iter().map(String::as_str).chain(LOCAL_NAMES) {
            if !names.iter().any(|known| known == name) {
                names.push(name.to_owned());
            }
        }
        let mut params = params(&format!("Driftless node {}", node.number), names, days)?;
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        let certificate = self.sign(params, &key)?;
        introduce(folder, node)?;
        folder.put(&file_of(node, NODE_CERTIFICATE), certificate, Access::Anybody)
    }

    pub(crate) fn certify_clients(&self, folder: &mut Folder, plan: &Plan) -> Result<(), Failure> {
        let key = KeyPair::generate()?;
        let params = params("Driftless client", Vec::new(), plan.certificate_days())?;
        folder.put(CLIENT, self.sign(params, &key)? + &key.serialize_pem(), Access::Owner)
    }

    fn sign(&self, mut params: CertificateParams, key: &KeyPair) -> Result<String, Failure> {
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // Nodes are clients of each other.
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        Ok(params.signed_by(key, &self.issuer)?.pem())
    }
}

/// The certificates of the authorities.
pub(crate) fn trusted(folder: &Folder) -> Result<String, Failure> {
    folder.read(TRUSTED)?.ok_or_else(|| missing_certificate(folder))
}

/// Lets a node trust the authorities.
pub(crate) fn introduce(folder: &mut Folder, node: &Node) -> Result<(), Failure> {
    folder.put(&file_of(node, TRUSTED), trusted(folder)?, Access::Anybody)
}

/// Whether two files of authorities have one in common.
pub(crate) fn overlap(one: &str, other: &str) -> bool {
    certificates(one).any(|it| certificates(other).any(|theirs| theirs == it))
}

pub(super) fn certificates(text: &str) -> impl Iterator<Item = CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(text.as_bytes()).flatten()
}

fn has_key(certificate: &CertificateDer<'_>, key: &KeyPair) -> bool {
    let public = key.public_key_raw();
    certificate.windows(public.len()).any(|part| part == public)
}

/// The key in the folder of a node, or else a new one.
fn key_of(folder: &mut Folder, node: &Node) -> Result<KeyPair, Failure> {
    let name = file_of(node, NODE_KEY);
    if let Some(text) = folder.read(&name)? {
        let path = folder.path(&name);
        let problem = format!("{} is damaged: delete it to get a new key", path.display());
        return KeyPair::from_pem(&text).map_err(|_| problem.into());
    }
    let key = KeyPair::generate()?;
    folder.put(&name, key.serialize_pem(), Access::Owner)?;
    Ok(key)
}

/// The name of an authority follows from its key, so no certificate has to be parsed for it.
fn own_params(key: &KeyPair) -> Result<CertificateParams, Failure> {
    let mark = HEXLOWER.encode(&digest(&SHA256, key.public_key_raw()).as_ref()[..8]);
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
    format!("{} is missing: copy it from any node", folder.path(TRUSTED).display()).into()
}
