//! Names of an engine's files.

use driftless_core::{FileId, Index, PartitionId};

/// The name of a file within the directory of its engine.
pub(crate) fn file_name(file: FileId) -> String {
    match file {
        FileId::Segment(number) => format!("segment-{number}.log"),
        FileId::Snapshot { partition, index, second } => {
            let kind = if second { "repair" } else { "snapshot" };
            format!("{kind}-{}-{}.snap", partition.0, index.0)
        }
    }
}

/// Decodes the name of a file. Other files give `None`.
pub fn parse_name(name: &str) -> Option<FileId> {
    if let Some(number) = name.strip_prefix("segment-").and_then(|rest| rest.strip_suffix(".log")) {
        return number.parse().ok().map(FileId::Segment);
    }
    let (kind, rest) = name.split_once('-')?;
    let second = match kind {
        "snapshot" => false,
        "repair" => true,
        _ => return None,
    };
    let (partition, index) = rest.strip_suffix(".snap")?.split_once('-')?;
    let partition = PartitionId(partition.parse().ok()?);
    let index = Index(index.parse().ok()?);
    Some(FileId::Snapshot { partition, index, second })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_back() {
        let partition = PartitionId(3);
        let index = Index(u64::MAX);
        let snapshots = [false, true].map(|second| FileId::Snapshot { partition, index, second });
        for file in snapshots.into_iter().chain([FileId::Segment(12)]) {
            assert_eq!(parse_name(&file_name(file)), Some(file));
        }
        for foreign in
            ["lock", "segment-.log", "segment-1.snap", "snapshot-1.snap", "snapshot-1-x.snap"]
        {
            assert_eq!(parse_name(foreign), None, "{foreign}");
        }
    }
}
