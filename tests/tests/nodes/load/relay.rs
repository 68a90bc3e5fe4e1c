//! Stands between a tool and a node, so that a test can act after each command.

use std::io::{self, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::thread::spawn;

use driftless::reply::Reply;
use driftless::reply::value::elements;

use super::follow::listen;
use super::hosted::{call, receive};

/// Gets the name of a command and the node's reply. Returns the reply for the client, or `None` to
/// close its connection.
type Hook = dyn Fn(&[u8], Vec<u8>) -> Option<Vec<u8>> + Send + Sync;

/// Returns the port of a new relay.
pub(crate) fn relay(
    node: SocketAddr,
    hook: impl Fn(&[u8], Vec<u8>) -> Option<Vec<u8>> + Send + Sync + 'static,
) -> u16 {
    let listener = listen().0;
    let port = listener.local_addr().expect("it has an address").port();
    let hook = Arc::new(hook);
    spawn(move || {
        for client in listener.incoming().flatten() {
            let hook = Arc::clone(&hook);
            spawn(move || serve(client, &TcpStream::connect(node)?, &*hook));
        }
    });
    port
}

fn serve(mut client: TcpStream, node: &TcpStream, hook: &Hook) -> io::Result<()> {
    let mut arrived = Vec::new();
    client.set_nodelay(true)?;
    node.set_nodelay(true)?;
    loop {
        receive(&client, &mut arrived)?;
        while let Some((command, used)) = Reply::parse(&arrived)? {
            let words = elements(command).expect("a command has words");
            let reply = call(node, arrived.drain(..used).as_slice())?;
            let Some(reply) = hook(&words[0], reply) else { return Ok(()) };
            client.write_all(&reply)?;
        }
    }
}
