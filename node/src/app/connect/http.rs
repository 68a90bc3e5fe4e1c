//! A small client for the HTTP ports of nodes.

use std::error::Error;
use std::fmt;
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::login::Login;
use super::resp::Connection;
use super::secure::{Link, Secure};

pub(crate) const NO_HTTP_PORT: &str = "this node has no HTTP port: see setting http-port";

/// How a command connects to the nodes of a cluster, and logs in.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Access<'a> {
    pub(crate) secure: &'a Secure,
    pub(crate) login: &'a Login,
    /// The time limit for each read and write.
    pub(crate) timeout: Duration,
}

/// A connection that takes one HTTP request.
pub(crate) struct Exchange {
    link: Link,
    /// The header lines of the request.
    headers: String,
}

impl Access<'_> {
    /// Logs in at a port for Redis clients.
    pub(crate) fn connect(self, host: &str, port: u16) -> io::Result<Connection> {
        let mut connection = Connection::open_secure(self.secure, host, port, self.timeout)?;
        self.login.greet(&mut connection)?;
        Ok(connection)
    }

    /// The same for a look at the node, which stays out of its statistics.
    pub(crate) fn probe(self, host: &str, port: u16) -> io::Result<Connection> {
        let mut connection =
            Connection::open_secure(self.secure, host, port, self.timeout)?.uncounted();
        self.login.greet(&mut connection)?;
        Ok(connection)
    }

    /// Sends a request to an HTTP port: see [`Exchange::get`].
    pub(crate) fn get(self, host: &str, port: u16, path: &str) -> io::Result<impl Read + use<>> {
        self.at_http_port(host, port)?.get(path)
    }

    pub(crate) fn at_http_port(self, host: &str, port: u16) -> io::Result<Exchange> {
        let link = self.secure.connect(host, port, self.timeout)?;
        Ok(Exchange { link, headers: self.headers(host, port) })
    }

    /// A port for Redis clients serves a few paths: see [`Secure::connect_as_tool`].
    pub(crate) fn at_redis_port(self, host: &str, port: u16) -> io::Result<Exchange> {
        let link = self.secure.connect_as_tool(host, port, self.timeout)?;
        Ok(Exchange { link, headers: self.headers(host, port) })
    }

    fn headers(self, host: &str, port: u16) -> String {
        let name = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        format!("host: {name}:{port}\r\n{}", self.authorization())
    }

    fn authorization(self) -> String {
        let (user, password) = match (self.login.user.as_deref(), self.login.password.as_deref()) {
            (None, None) => return String::new(),
            (user, password) => (user.unwrap_or("default"), password.unwrap_or_default()),
        };
        format!("authorization: Basic {}\r\n", STANDARD.encode(format!("{user}:{password}")))
    }
}

impl Exchange {
    /// Returns the body of a response. A refused login has the kind `PermissionDenied`, and an
    /// unknown path `NotFound`.
    pub(crate) fn get(self, path: &str) -> io::Result<impl Read + use<>> {
        self.send("GET", path, "")
    }

    /// Sends JSON, with the errors of [`Exchange::get`].
    pub(crate) fn post(mut self, path: &str, body: &Value) -> io::Result<()> {
        let body = body.to_string();
        let length = body.len();
        self.headers = format!(
            "{}content-type: application/json\r\ncontent-length: {length}\r\n",
            self.headers
        );
        self.send("POST", path, &body).map(drop)
    }

    fn send(self, method: &str, path: &str, body: &str) -> io::Result<impl Read + use<>> {
        let Self { mut link, headers } = self;
        link.write_all(format!("{method} {path} HTTP/1.0\r\n{headers}\r\n{body}").as_bytes())?;
        link.flush()?;
        let mut response = BufReader::with_capacity(64 << 10, link);
        let mut head = response.by_ref().lines();
        let first = head.next().transpose()?.unwrap_or_else(|| "no answer".to_owned());
        while head.next().transpose()?.is_some_and(|line| !line.is_empty()) {}
        let kind = match first.split_whitespace().nth(1) {
            Some("200") => return Ok(response),
            Some("401" | "403") => io::ErrorKind::PermissionDenied,
            Some("404") => io::ErrorKind::NotFound,
            _ => io::ErrorKind::Other,
        };
        let problem: Value = serde_json::from_reader(response).unwrap_or_default();
        let detail = problem["detail"].as_str().or(problem["reason"].as_str()).unwrap_or(&first);
        let text = format!("{method} {path}: {detail}");
        Err(io::Error::new(kind, Refusal { text, body: problem }))
    }
}

/// A response other than 200.
#[derive(Debug)]
struct Refusal {
    text: String,
    body: Value,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Error for Refusal {}

/// The body of the response behind an error of [`Access::get`].
pub(crate) fn body_of(error: &io::Error) -> Option<&Value> {
    Some(&error.get_ref()?.downcast_ref::<Refusal>()?.body)
}

/// Whether an error at the Redis port refuses a login, or demands one.
pub(crate) fn is_denial(error: &str) -> bool {
    ["NOAUTH", "NOPERM", "WRONGPASS"].iter().any(|code| error.starts_with(code))
}

/// The HTTP port that a node names in its `NOAUTH`, while a login may have to wait for the users.
pub(crate) fn http_port_in(error: &str) -> Option<u16> {
    error.rsplit_once("HTTP port ")?.1.parse().ok()
}

/// The HTTP port of a node, if it has one.
pub(crate) fn http_port(connection: &mut Connection) -> io::Result<Option<u16>> {
    let info = connection.info("server")?;
    Ok(info.get("http_port").and_then(|port| port.parse().ok()).filter(|port| *port > 0))
}
