//! The files of `driftless cli --load`.

use std::io;

use driftless::backup::{Place, Target, read};

/// An RDB file, a backup, an AOF or typed lines. Values are decoded before the checksum is known.
pub fn files(bytes: &[u8]) {
    let _ = read(bytes, &mut Commands);
}

struct Commands;

impl Target for Commands {
    fn command(&mut self, _: Place, words: &[&[u8]]) -> io::Result<()> {
        assert!(!words.is_empty(), "a command has a name");
        Ok(())
    }
}

pub(super) fn samples() -> Vec<Vec<u8>> {
    vec![
        include_bytes!("../../tests/nodes/load/files/redis-6.2.rdb").to_vec(),
        include_bytes!("../../tests/nodes/load/files/redis-8.8.rdb").to_vec(),
        include_bytes!("../../tests/nodes/load/files/valkey-9.1.rdb").to_vec(),
        include_bytes!("../../tests/nodes/load/files/backup-cut.resp").to_vec(),
        include_bytes!("../../tests/nodes/load/files/users.acl").to_vec(),
        include_bytes!("../../tests/nodes/load/files/utf16.txt").to_vec(),
    ]
}
