//! Addresses as `redis-cli -u` takes them.

use percent_encoding::percent_decode_str;

use super::Cli;

/// `redis://user:password@host:port/keyspace`; only the host is required.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Uri {
    pub(crate) tls: bool,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<String>,
    pub(crate) host: String,
    pub(crate) port: Option<u16>,
    pub(crate) keyspace: Option<u8>,
}

impl Uri {
    /// The error names the wrong address.
    pub(crate) fn parse(uri: &str) -> Result<Self, String> {
        let wrong = || format!("{uri} is not redis://user:password@host:port/keyspace");
        let (scheme, rest) = uri.split_once("://").ok_or_else(wrong)?;
        let tls = match scheme {
            "redis" => false,
            "rediss" => true,
            _ => return Err(wrong()),
        };
        let (login, place) = rest.rsplit_once('@').unwrap_or(("", rest));
        // A single word is the password.
        let (user, password) = login.split_once(':').unwrap_or(("", login));
        let (address, keyspace) = place.split_once('/').unwrap_or((place, ""));
        let port_at = address.rfind(':').filter(|at| !address[*at..].contains(']'));
        let (host, port) = address.split_at(port_at.unwrap_or(address.len()));
        let host = host.trim_start_matches('[').trim_end_matches(']');
        if host.is_empty() {
            return Err(wrong());
        }
        let text = |part: &str| {
            let decoded = percent_decode_str(part).decode_utf8_lossy().into_owned();
            (!part.is_empty()).then_some(decoded)
        };
        Ok(Self {
            tls,
            user: text(user),
            password: text(password),
            host: host.to_owned(),
            port: text(port).map(|port| port[1..].parse()).transpose().map_err(|_| wrong())?,
            keyspace: text(keyspace).map(|it| it.parse()).transpose().map_err(|_| wrong())?,
        })
    }

    /// Makes the client connect there.
    pub(super) fn put(self, cli: &mut Cli) {
        cli.host = self.host;
        cli.port = self.port.unwrap_or(cli.port);
        cli.keyspace = self.keyspace.unwrap_or(cli.keyspace);
        cli.login.user = self.user.or(cli.login.user.take());
        cli.login.password = self.password.or(cli.login.password.take());
        cli.secure.tls |= self.tls;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_all_parts() {
        let parsed = Uri::parse("rediss://ann:p%40ss@[::1]:6380/3").unwrap();
        let wanted = Uri {
            tls: true,
            user: Some("ann".to_owned()),
            password: Some("p@ss".to_owned()),
            host: "::1".to_owned(),
            port: Some(6_380),
            keyspace: Some(3),
        };
        assert_eq!(parsed, wanted);
        let parsed = Uri::parse("redis://secret@db").unwrap();
        assert_eq!((parsed.user, parsed.password), (None, Some("secret".to_owned())));
        assert_eq!((parsed.host.as_str(), parsed.port), ("db", None));
        for wrong in ["db:6379", "http://db", "redis://", "redis://db:x", "redis://db/x"] {
            assert!(Uri::parse(wrong).is_err(), "{wrong}");
        }
    }
}
