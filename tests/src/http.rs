//! A small HTTP client for tests.

use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};

use serde_json::Value;

use crate::cluster::TIMEOUT;

/// A response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The headers, with names in lower case.
    pub headers: Vec<(String, String)>,
    /// The body.
    pub body: Vec<u8>,
}

impl Response {
    /// The body as JSON.
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body)
            .unwrap_or_else(|error| panic!("{error}: {}", String::from_utf8_lossy(&self.body)))
    }

    /// The value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }
}

/// A persistent connection.
#[derive(Debug)]
pub struct Kept<S = TcpStream> {
    stream: BufReader<S>,
    host: String,
}

impl Kept {
    /// Connects to a server.
    pub fn connect(address: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        Ok(Self::over(stream, address))
    }
}

impl<S: Read + Write> Kept<S> {
    /// Uses an open stream to a server, such as one with TLS.
    pub fn over(stream: S, address: SocketAddr) -> Self {
        Self { stream: BufReader::new(stream), host: address.to_string() }
    }

    /// Sends a request with additional headers. Returns an error if the response is missing or
    /// incomplete.
    pub fn ask(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> io::Result<Response> {
        let length = body.len().to_string();
        let own = [("host", self.host.as_str()), ("content-length", &length)];
        let lines = own.iter().chain(headers).map(|(name, value)| format!("{name}: {value}\r\n"));
        let head = format!("{method} {path} HTTP/1.1\r\n{}\r\n", lines.collect::<String>());
        let bytes = [head.as_bytes(), body].concat();
        // The node may refuse a long request before all of it is sent.
        let sent = self.stream.get_mut().write_all(&bytes);
        self.reply().or_else(|error| sent.and(Err(error)))
    }

    fn reply(&mut self) -> io::Result<Response> {
        let first = self.line()?;
        let status = first.split(' ').nth(1).and_then(|code| code.parse().ok());
        let mut headers = Vec::new();
        loop {
            let line = self.line()?;
            if line.is_empty() {
                break;
            }
            // Some servers put no space after the colon.
            let (name, value) = line.split_once(':').expect("a field has a name and a value");
            headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
        }
        let status = status.expect("an answer begins with its code");
        let mut response = Response { status, headers, body: Vec::new() };
        match response.header("content-length") {
            Some(length) => {
                response.body.resize(length.parse().expect("a length is a number"), 0);
                self.stream.read_exact(&mut response.body)?;
            }
            None => _ = self.stream.read_to_end(&mut response.body)?,
        }
        Ok(response)
    }

    /// The next header line, without its line end.
    fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        if self.stream.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(line.trim_end().to_owned())
    }
}

/// Sends one request on a new connection, with additional headers.
pub fn request(
    address: SocketAddr,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> Response {
    let headers = [&[("connection", "close")], headers].concat();
    let mut connection = Kept::connect(address).expect("the port is open");
    connection.ask(method, path, &headers, body).expect("it is answered")
}

/// Whether a node says that it is ready. One that starts may refuse or reset the connection.
pub fn is_ready(address: SocketAddr) -> bool {
    let ask = |mut connection: Kept| connection.ask("GET", "/health/ready", &[], b"");
    Kept::connect(address).and_then(ask).is_ok_and(|response| response.status == 200)
}

/// Sends a GET request.
pub fn get(address: SocketAddr, path: &str) -> Response {
    request(address, "GET", path, &[], b"")
}
