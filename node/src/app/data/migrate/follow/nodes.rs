//! The nodes of the target. The follower turns to another one when its node fails.

use std::io;

use crate::app::connect::resp::{Connection, Reply};
use crate::app::data::migrate::{PROBE, Server, TIMEOUT, sentinel};

#[derive(Debug)]
pub(super) struct Nodes {
    /// The node that the operator has named comes first. The others have their IDs.
    all: Vec<(Server, Option<String>)>,
    current: usize,
}

impl Nodes {
    pub(super) fn new(given: &Server) -> Self {
        Self { all: vec![(given.clone(), None)], current: 0 }
    }

    pub(super) fn current(&self) -> &Server {
        &self.all[self.current].0
    }

    /// A connection to the current node, which may write during the migration.
    pub(super) fn connect(&self) -> io::Result<Connection> {
        let mut connection = self.open(self.current)?;
        connection.set_timeout(TIMEOUT)?;
        // The marker is not set if this is refused.
        connection.call(&super::marker::IMPORT)?;
        Ok(connection)
    }

    /// The addresses of the other nodes, each with an attempt to connect.
    pub(super) fn others(&self) -> impl Iterator<Item = (String, io::Result<Connection>)> {
        let others = (0..self.all.len()).filter(|at| *at != self.current);
        others.map(|at| (self.all[at].0.address(), self.open(at)))
    }

    pub(super) fn turn_to_next(&mut self) {
        self.current = (self.current + 1) % self.all.len();
    }

    /// Adds the nodes that the current one knows. A user without that right learns none.
    pub(super) fn learn(&mut self, connection: &mut Connection) -> io::Result<()> {
        let peers = sentinel::names(connection).and_then(|names| {
            let name = names.first().map_or("", String::as_str);
            sentinel::peers(connection, name, &self.all[0].0)
        });
        let peers = match peers {
            Err(error) if error.kind() == io::ErrorKind::Other => return Ok(()),
            peers => peers?,
        };
        for (server, id) in peers {
            match self.all.iter().position(|it| it.1.as_ref() == Some(&id)) {
                Some(known) => self.all[known].0 = server,
                None if server.address() == self.all[0].0.address() => (),
                None => self.all.push((server, Some(id))),
            }
        }
        Ok(())
    }

    /// From here, the address that a node announces may lead to another server.
    fn open(&self, at: usize) -> io::Result<Connection> {
        let (server, id) = &self.all[at];
        let timeout = if self.all.len() > 1 { PROBE } else { TIMEOUT };
        let Some(id) = id else { return server.connect_within(timeout) };
        let unreachable = |why| io::Error::new(io::ErrorKind::HostUnreachable, why);
        let mut connection = server.connect_within(timeout).map_err(unreachable)?;
        match connection.call(&["SENTINEL", "MYID"])? {
            Reply::Bulk(found) if found == id.as_bytes() => Ok(connection),
            _ => Err(unreachable(io::Error::other("it is no node of the target"))),
        }
    }
}
