//! Notices keys beside a node that has not loaded them: those of Redis, or of `redis-server`.

use std::path::Path;

/// The file in which `redis-server` notes what it has taken over into a data directory.
#[doc(hidden)]
pub const RECORD_FILE: &str = "redis-server.toml";
/// The usual name of the data directory within the `dir` of Redis.
const FOLDER: &str = "driftless";
/// The usual names of the files.
const NAMES: [&str; 3] = ["dump.rdb", "appendonlydir", "appendonly.aof"];

/// A sentence that names those files, if there are any.
pub(crate) fn note_on_files_of_redis(data_dir: &Path) -> Option<String> {
    if data_dir.join(RECORD_FILE).exists() {
        return None;
    }
    let within = data_dir.join(FOLDER);
    if within.join(RECORD_FILE).exists() {
        return Some(format!(
            "does not read the keys that `redis-server` has stored: to use them, start with \
             --data-dir {}",
            within.display()
        ));
    }
    // `config translate` puts the data directory into `dir`, and by default both programs store
    // their files below the working directory.
    let above = if data_dir.ends_with(FOLDER) {
        data_dir.parent()
    } else {
        data_dir.is_relative().then_some(Path::new("."))
    };
    let folders = [Some(data_dir), above].into_iter().flatten();
    let paths = folders.flat_map(|folder| NAMES.map(|name| folder.join(name)));
    let found: Vec<_> = paths.filter(|it| it.exists()).map(|it| it.display().to_string()).collect();
    (!found.is_empty()).then(|| {
        format!(
            "does not read the files of Redis ({}): load them with `driftless cli --load` and move \
             them away, or start with `driftless redis-server`",
            found.join(", ")
        )
    })
}
