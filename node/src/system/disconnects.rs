//! The queue of disconnects for macOS. It is portable, so that Linux tests it too.
//!
//! mio cannot ask for disconnects alone, so this queue also looks at each socket that has received
//! a command. Linux has a queue without that cost.

use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::time::Duration;

use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};

/// The room for events at first. It doubles whenever it is full.
const FIRST_EVENTS: usize = 8;

/// Reports each watched socket when its other end has stopped sending.
#[derive(Debug)]
pub(crate) struct DisconnectQueue {
    poll: Poll,
    events: Events,
}

impl DisconnectQueue {
    pub(crate) fn new() -> Option<Self> {
        Some(Self { poll: Poll::new().ok()?, events: Events::with_capacity(FIRST_EVENTS) })
    }

    /// Watches a socket until it is closed, if the system has the memory for that.
    pub(crate) fn watch(&self, socket: BorrowedFd<'_>, key: u64) {
        let socket = socket.as_raw_fd();
        let token = Token(key as usize);
        _ = self.poll.registry().register(&mut SourceFd(&socket), token, Interest::READABLE);
    }

    /// The keys of the sockets that have ended since the last call. It never waits.
    pub(crate) fn take(&mut self) -> Vec<u64> {
        let mut keys = Vec::new();
        while self.poll.poll(&mut self.events, Some(Duration::ZERO)).is_ok() {
            let ended = self.events.iter().filter(|event| event.is_read_closed());
            keys.extend(ended.map(|event| event.token().0 as u64));
            if self.events.iter().count() < self.events.capacity() {
                break;
            }
            // With room for all sockets, the loop ends however busy they are.
            self.events = Events::with_capacity(2 * self.events.capacity());
        }
        keys
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::{Shutdown, TcpListener, TcpStream};
    use std::os::fd::AsFd as _;

    use super::*;

    #[test]
    fn both_queues_report_all_disconnects_among_commands_once() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut portable = DisconnectQueue::new().unwrap();
        let mut native = crate::system::DisconnectQueue::new().unwrap();
        let mut sockets = Vec::new();
        let mut ended = Vec::new();
        for key in (1_u64 << 32..).take(4 * FIRST_EVENTS) {
            let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let mut socket = listener.accept().unwrap().0;
            portable.watch(socket.as_fd(), key);
            native.watch(socket.as_fd(), key);
            client.write_all(b"PING\r\n").unwrap();
            if key.is_multiple_of(3) {
                client.shutdown(Shutdown::Write).unwrap();
                socket.read_to_end(&mut Vec::new()).unwrap();
                ended.push(key);
            }
            sockets.push((client, socket));
        }
        for mut keys in [portable.take(), native.take()] {
            keys.sort_unstable();
            assert_eq!(keys, ended);
        }
        assert_eq!([portable.take().len(), native.take().len()], [0, 0]);
    }
}
