//! Addresses of servers, and the URLs of `redis-cli -u`.
//!
//! No error repeats its input, because any part of a mistyped URL may be the password.

use std::fmt;
use std::net::Ipv6Addr;
use std::path::Path;

use driftless::tls::Pem;
use percent_encoding::percent_decode_str;

use super::login::Login;
use super::secure::Secure;

/// The host and the port of an address that names none.
pub(crate) const USUAL_HOST: &str = "127.0.0.1";
pub(crate) const USUAL_PORT: u16 = 6379;

const UNKNOWN_OPTION: &str = "behind a `?`, only ssl_ca_data, ssl_ca_certs, \
    ssl_cert_reqs=required and ssl_check_hostname=true are supported";

/// A host, and its port for Redis clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Address {
    pub(crate) host: String,
    pub(crate) port: u16,
}

/// `redis://user:password@host:port,host:port/keyspace?options`; only one host is required.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Uri {
    pub(crate) secure: Secure,
    pub(crate) login: Login,
    /// At least one.
    pub(crate) addresses: Vec<Address>,
    pub(crate) keyspace: Option<u8>,
}

impl Address {
    /// Reads `host`, `host:port` or `[ipv6]:port`.
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        let text = text.trim();
        let (host, port) = match text.rsplit_once(':').filter(|(_, port)| !port.contains(']')) {
            Some((host, port)) => (host, port.parse().ok()),
            None => (text, Some(USUAL_PORT)),
        };
        let host = host.trim_start_matches('[').trim_end_matches(']');
        if host.is_empty() {
            return Err("a host is missing");
        }
        let is_name = host.chars().all(|it| it.is_alphanumeric() || "-._".contains(it));
        let without_zone = host.split_once('%').map_or(host, |(address, _)| address);
        if !is_name && without_zone.parse::<Ipv6Addr>().is_err() {
            return Err("a host is neither a name nor an IP address");
        }
        let port = port.ok_or("a port is not a number up to 65535")?;
        Ok(Self { host: host.to_owned(), port })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl Uri {
    pub(crate) fn parse(uri: &str) -> Result<Self, &'static str> {
        let (scheme, rest) = uri.trim().split_once("://").unwrap_or_default();
        let tls = match scheme.to_ascii_lowercase().as_str() {
            "redis" => false,
            "rediss" => true,
            _ => return Err("it begins with neither redis:// nor rediss://"),
        };
        if rest.contains(",redis://") || rest.contains(",rediss://") {
            return Err("it has several URLs, but only the hosts may repeat");
        }
        let (login, place) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (place, options) = place.split_once('?').unwrap_or((place, ""));
        if !tls && !options.is_empty() {
            return Err("options behind a `?` are supported only for rediss://");
        }
        // A single word is the password.
        let (user, password) = login.split_once(':').unwrap_or(("", login));
        let (addresses, keyspace) = place.split_once('/').unwrap_or((place, ""));
        let text = |part: &str| {
            let decoded = percent_decode_str(part).decode_utf8_lossy().into_owned();
            (!part.is_empty()).then_some(decoded)
        };
        let keyspace = text(keyspace).map(|it| it.parse()).transpose();
        Ok(Self {
            secure: Secure { tls, cacert: authorities_in(options)?, ..Secure::default() },
            login: Login { user: text(user), password: text(password) },
            addresses: addresses.split(',').map(Address::parse).collect::<Result<_, _>>()?,
            keyspace: keyspace.map_err(|_| "the keyspace is not a number")?,
        })
    }
}

/// Reads the TLS options of redis-py and Celery. None of them may turn a check off.
fn authorities_in(options: &str) -> Result<Option<Pem>, &'static str> {
    let mut authorities = None;
    for option in options.split('&').filter(|it| !it.is_empty()) {
        let (name, value) = option.split_once('=').ok_or(UNKNOWN_OPTION)?;
        let value = percent_decode_str(&value.replace('+', " ")).decode_utf8_lossy().into_owned();
        let given = match name {
            "ssl_cert_reqs" if matches!(&*value, "required" | "CERT_REQUIRED") => continue,
            "ssl_check_hostname" if is_true(&value) => continue,
            "ssl_ca_certs" => Pem::file(Path::new(&value)),
            "ssl_ca_data" => Pem::within(Path::new("ssl_ca_data"), value),
            _ => return Err(UNKNOWN_OPTION),
        };
        if authorities.replace(given).is_some() {
            return Err("it names its authorities twice");
        }
    }
    Ok(authorities)
}

/// `docker run --env-file` keeps the backslash with which `application.env` escapes an `&`.
fn is_true(value: &str) -> bool {
    value.trim_end_matches('\\').eq_ignore_ascii_case("true")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(uri: &Uri) -> Vec<String> {
        uri.addresses.iter().map(Address::to_string).collect()
    }

    #[test]
    fn a_url_has_all_parts() {
        let parsed = Uri::parse("rediss://ann:p%40s,/s@[::1]:6380,db,10.0.0.1:7/3").unwrap();
        assert_eq!(listed(&parsed), ["::1:6380", "db:6379", "10.0.0.1:7"]);
        let login = Login { user: Some("ann".to_owned()), password: Some("p@s,/s".to_owned()) };
        assert_eq!((parsed.secure.tls, parsed.login, parsed.keyspace), (true, login, Some(3)));
        let parsed = Uri::parse("redis://secret@db").unwrap();
        assert_eq!(listed(&parsed), ["db:6379"]);
        assert_eq!(parsed.login, Login { user: None, password: Some("secret".to_owned()) });
        for wrong in ["db:6379", "http://db", "redis://", "redis://db:x", "redis://db/x"] {
            assert!(Uri::parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn options_name_the_authorities_and_turn_no_check_off() {
        let text = Pem::within(Path::new("ssl_ca_data"), "A B\n+/=".to_owned());
        let file = Pem::file(Path::new("/etc/ca.pem"));
        for (url, expected) in [
            ("rediss://a:p?w@db:1?ssl_check_hostname=True&ssl_ca_data=A+B%0A%2B%2F%3D", Some(text)),
            ("rediss://db:1/2?ssl_cert_reqs=CERT_REQUIRED&ssl_ca_certs=/etc/ca.pem", Some(file)),
            ("rediss://db:1?ssl_cert_reqs=required", None),
        ] {
            let parsed = Uri::parse(url).unwrap();
            assert_eq!(listed(&parsed), ["db:1"]);
            assert_eq!(parsed.secure, Secure { tls: true, cacert: expected, ..Secure::default() });
        }
        for wrong in [
            "redis://db?ssl_cert_reqs=required",
            "rediss://db?ssl_cert_reqs=none",
            "rediss://db?ssl_check_hostname=false",
            "rediss://db?ssl_ca_certs=a&ssl_ca_data=b",
            "rediss://db?db=3",
        ] {
            assert!(Uri::parse(wrong).is_err(), "{wrong}");
        }
    }
}
