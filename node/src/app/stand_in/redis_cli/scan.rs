//! `--scan`: the names of all keys that match a pattern.

use std::thread::sleep;

use super::format::{Style, print};
use super::options::Options;
use super::stop::Stop;
use super::wire::Wire;
use crate::app::connect::resp::Reply;
use crate::app::connect::resp::scanned;
use crate::app::shell::show::quoted;

pub(super) fn run(mut wire: Wire, options: &Options) -> Result<(), Stop> {
    let count = options.count.to_string();
    let mut cursor = "0".to_owned();
    loop {
        let command: [&[u8]; 6] =
            [b"SCAN", cursor.as_bytes(), b"MATCH", &options.pattern, b"COUNT", count.as_bytes()];
        let reply = wire.call(&command)?;
        if let Reply::Error(error) = reply {
            return Err(Stop::Failed(format!("SCAN error: {error}")));
        }
        let (next, names) =
            scanned(reply).ok_or_else(|| Stop::failed("SCAN error: unexpected reply"))?;
        let mut page = Vec::new();
        for name in names {
            let is_typed = options.format.style == Style::Typed;
            page.extend(if is_typed { quoted(&name).into_bytes() } else { name });
            page.push(b'\n');
        }
        print(&page)?;
        if next == "0" {
            return Ok(());
        }
        cursor = next;
        sleep(options.interval);
    }
}
