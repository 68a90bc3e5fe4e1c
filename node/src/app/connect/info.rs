//! The fields of a reply to INFO.

use std::collections::BTreeMap;

/// The fields of INFO.
pub(crate) type Info = BTreeMap<String, String>;

pub(crate) fn parse(text: &str) -> Info {
    let fields = text.lines().filter_map(|line| line.split_once(':'));
    fields.map(|(name, value)| (name.to_owned(), value.trim_end().to_owned())).collect()
}

/// Committed entries of all partitions of a node, as far as it knows.
pub(crate) fn committed(info: &Info) -> Option<u64> {
    info.get("master_repl_offset")?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn info_is_read_by_field() {
        let info = parse("# Server\r\nredis_version:7.4.0\r\n\r\ndriftless_partitions:16\r\n");
        assert_eq!(info["driftless_partitions"], "16");
        assert_eq!(info.len(), 2);
    }
}
