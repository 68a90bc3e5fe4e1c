//! The connection file, which tells a tool how to reach a cluster and log in.
//!
//! No error repeats a value or a line, because the file has secrets.

use std::io;
use std::path::{Path, PathBuf};

use driftless::settings::Value as _;
use driftless::tls::Pem;
use driftless::unicode;
use toml::de::{DeTable, DeValue};

use super::login::Login;
use super::naming::Named;
use super::secure::Secure;
use super::uri::Address;

const KEYS: &str = "addresses, user, password, tls, cacert, cert, key and sni";
const EXAMPLE: &str = "addresses = [\"db1:6379\", \"db2:6379\"]";
/// The length of the shortest private key in Base64.
const KEY_LETTERS: usize = 64;

/// The keys of the file, which is TOML.
#[derive(Default)]
pub(crate) struct ConnectionFile {
    /// `host:port` of the ports for Redis clients.
    addresses: Vec<String>,
    user: Option<String>,
    password: Option<String>,
    /// Without it, any of the keys below turns TLS on.
    tls: Option<bool>,
    /// This and the next two are PEM text, or a path that starts at the folder of the file.
    cacert: Option<String>,
    cert: Option<String>,
    key: Option<String>,
    sni: Option<String>,
}

impl ConnectionFile {
    /// The cluster of a file. A fault in its text has the kind `InvalidData`.
    pub(crate) fn read(path: &Path) -> io::Result<Named> {
        let named = Self::parse(&unicode::read_file(path)?).and_then(|file| file.named(path));
        named.map_err(|problem| io::Error::new(io::ErrorKind::InvalidData, problem))
    }

    fn parse(text: &str) -> Result<Self, String> {
        let line = |at: usize| 1 + text.bytes().take(at).filter(|byte| *byte == b'\n').count();
        // Unlike the errors of serde, those of this parser have no values.
        let table = DeTable::parse(text).map_err(|error| {
            let line = line(error.span().map_or(0, |span| span.start));
            if text.lines().nth(line - 1).is_some_and(|it| it.contains(['\u{a0}', '“', '”'])) {
                return format!("line {line}: use plain spaces and quotes, as a text editor has");
            }
            format!("line {line}: {}; the file is TOML, such as {EXAMPLE}", error.message())
        })?;
        let mut file = Self::default();
        for (key, value) in table.get_ref() {
            file.take(key.get_ref(), value.get_ref())
                .map_err(|problem| format!("line {}: {problem}", line(key.span().start)))?;
        }
        Ok(file)
    }

    fn take(&mut self, key: &str, value: &DeValue<'_>) -> Result<(), String> {
        let text = |value: &DeValue<'_>| {
            let text = value.as_str().map(str::to_owned);
            text.ok_or_else(|| format!("{key} must be text in double quotes"))
        };
        // A template leaves a key empty if it has no value for it.
        let optional = || text(value).map(|it| Some(it).filter(|it| !it.is_empty()));
        match (key, value) {
            (_, DeValue::Table(_)) => return Err(format!("the file has no sections: [{key}]")),
            ("addresses", DeValue::Array(all)) => {
                self.addresses =
                    all.iter().map(|it| text(it.get_ref())).collect::<Result<_, _>>()?;
            }
            ("addresses", _) => self.addresses.extend(optional()?),
            ("user", _) => self.user = optional()?,
            ("password", _) => self.password = optional()?,
            ("tls", DeValue::Boolean(tls)) => self.tls = Some(*tls),
            ("tls", _) => return Err("tls must be true or false, without quotes".to_owned()),
            ("cacert", _) => self.cacert = optional()?,
            ("cert", _) => self.cert = optional()?,
            ("key", _) => self.key = optional()?,
            ("sni", _) => self.sni = optional()?,
            _ => return Err(format!("unknown key {key:?}: the keys are {KEYS}")),
        }
        Ok(())
    }

    fn named(self, path: &Path) -> Result<Named, String> {
        let addresses = self.addresses.iter().flat_map(|it| it.split(',')).map(Address::parse);
        let addresses: Vec<_> = addresses
            .collect::<Result<_, _>>()
            .map_err(|problem| format!("in addresses, {problem}: write {EXAMPLE}"))?;
        if addresses.is_empty() {
            return Err(format!("it lists no address: write {EXAMPLE}"));
        }
        if self.cert.is_some() != self.key.is_some() {
            return Err("cert and key need each other".to_owned());
        }
        let needs_tls = self.cacert.is_some() || self.cert.is_some() || self.sni.is_some();
        if needs_tls && self.tls == Some(false) {
            return Err("cacert, cert and sni need tls = true".to_owned());
        }
        let pem = |value: Option<String>| value.map(|it| pem(&it, path)).transpose();
        let secure = Secure {
            tls: self.tls.unwrap_or(needs_tls),
            cacert: pem(self.cacert)?,
            cert: pem(self.cert)?,
            key: pem(self.key)?,
            sni: self.sni,
            ..Secure::default()
        };
        let login = Login { user: self.user, password: self.password }.with_owner();
        Ok(Named { addresses, login, secure, keyspace: None })
    }
}

/// What a value in the connection file at `path` stands for.
fn pem(value: &str, path: &Path) -> Result<Pem, String> {
    let file = path.with_file_name("").join(PathBuf::read(value)?);
    // An error would show the name of a missing file, so a key without its frame must not be one.
    let is_base64 = value.len() >= KEY_LETTERS
        && value.bytes().all(|it| it.is_ascii_alphanumeric() || b"+/=".contains(&it));
    if value.contains("-----") || value.contains('\n') || is_base64 && !file.exists() {
        // People indent the lines of a long string.
        let lines: Vec<_> = value.lines().map(str::trim).collect();
        return Ok(Pem::within(path, lines.join("\n")));
    }
    Ok(Pem::file(&file))
}
