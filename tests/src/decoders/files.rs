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
        include_bytes!("../../tests/nodes/load/files/redis-8.8-search.rdb").to_vec(),
        include_bytes!("../../tests/nodes/load/files/search-2.10.rdb").to_vec(),
        include_bytes!("../../tests/nodes/load/files/made-redis-8.10.rdb").to_vec(),
        include_bytes!("../../tests/nodes/load/files/made-valkey-search.rdb").to_vec(),
        // A search index and a JSON document.
        b"REDIS0012\xF7\x81\x7E\xDF\xE2\x9D\xD7\xB1\xD0\x17\x02\x01\x02\x01\x05\x02i\0\0\
          \x07\x01k\x81\x45\xE2\x52\x38\xDF\x91\x2C\x03\x05\x03[1]\0\xFF\0\0\0\0\0\0\0\0"
            .to_vec(),
        include_bytes!("../../tests/nodes/load/files/backup-cut.resp").to_vec(),
        include_bytes!("../../tests/nodes/load/files/users.acl").to_vec(),
        include_bytes!("../../tests/nodes/load/files/utf16.txt").to_vec(),
    ]
}
