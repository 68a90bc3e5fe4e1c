//! A client that reads only when it is asked to.

use std::io::{BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use driftless_tests::cluster::{TIMEOUT, until};

/// What [`Client::read`] returns at the end of the connection.
pub(crate) const CLOSED: &str = "closed";

pub(crate) struct Client(BufReader<TcpStream>);

impl Client {
    pub(crate) fn connect(address: SocketAddr) -> Self {
        let stream = until("the port is open", || TcpStream::connect(address).ok());
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout can be set");
        stream.set_write_timeout(Some(TIMEOUT)).expect("a timeout can be set");
        stream.set_nodelay(true).expect("an option can be set");
        Self(BufReader::new(stream))
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        self.0.get_ref()
    }

    /// Sends a command, given as words with spaces between them.
    pub(crate) fn send(&mut self, line: &str) {
        self.send_bytes(&encode(line));
    }

    pub(crate) fn send_bytes(&mut self, bytes: &[u8]) {
        self.socket().write_all(bytes).expect("the node takes all bytes");
    }

    pub(crate) fn ask(&mut self, line: &str) -> String {
        self.send(line);
        self.read()
    }

    /// The next reply, with arrays in brackets.
    pub(crate) fn read(&mut self) -> String {
        let mut line = String::new();
        if let Err(error) = self.0.read_line(&mut line) {
            assert_eq!(error.kind(), ErrorKind::ConnectionReset, "an answer comes: {error}");
        }
        let Some((kind, rest)) = line.trim_end().split_at_checked(1) else { return CLOSED.into() };
        match (kind, rest.parse::<usize>()) {
            ("$" | "*", Err(_)) => "nil".into(),
            ("$", Ok(length)) => {
                let mut bytes = vec![0; length + 2];
                self.0.read_exact(&mut bytes).expect("the answer is whole");
                String::from_utf8_lossy(&bytes[..length]).into()
            }
            ("*", Ok(count)) => {
                format!("[{}]", (0..count).map(|_| self.read()).collect::<Vec<_>>().join(" "))
            }
            _ => rest.into(),
        }
    }

    /// A field of another client in CLIENT LIST; `None` if that client is gone.
    pub(crate) fn field_of(&mut self, id: &str, name: &str) -> Option<String> {
        let line = self.ask(&format!("CLIENT LIST ID {id}"));
        line.split(' ').find_map(|field| Some(field.strip_prefix(name)?.strip_prefix('=')?.into()))
    }
}

pub(crate) fn encode(line: &str) -> Vec<u8> {
    let words: Vec<_> =
        line.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
    format!("*{}\r\n{}", words.len(), words.concat()).into_bytes()
}
