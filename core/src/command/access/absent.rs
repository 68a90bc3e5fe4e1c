//! Commands and categories that only Redis or Valkey has. Their ACL files name them, so a rule on
//! one is kept, and has no effect. Other unknown names are typos, which must not pass unnoticed.

const NAMES: &str = "\
    @array @bloom @cms @cuckoo @tdigest @timeseries @topk \
    arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget \
    armset arnext arop arring arscan arseek arset client|import-source clusterscan \
    cluster|addslots cluster|addslotsrange cluster|bumpepoch cluster|cancelslotmigrations \
    cluster|count-failure-reports cluster|delslots cluster|delslotsrange cluster|failover \
    cluster|flushslot cluster|flushslots cluster|forget cluster|getkeysinslot \
    cluster|getslotmigrations cluster|links cluster|meet cluster|migrateslots cluster|migration \
    cluster|replicate cluster|reset cluster|saveconfig cluster|set-config-epoch cluster|setslot \
    cluster|slot-stats cluster|syncslots commandlog failover host: hotkeys increx \
    memory|malloc-stats migrate module|load module|loadex module|unload pfdebug pfselftest post \
    restore-asking script|debug script|show stralgo trimslots vadd vcard vdim vemb vgetattr vinfo \
    vismember vlinks vrandmember vrange vrem vsetattr vsim xcfgset xidmprecord";

/// The commands of the modules that come with Redis, and the many subcommands of DEBUG.
const PREFIXES: [&str; 9] =
    ["bf.", "cf.", "cms.", "debug|", "ft.", "json.", "tdigest.", "topk.", "ts."];

/// Whether a name belongs to JSON or search. Rules on these were kept before the table had the
/// commands.
pub(super) fn is_of_json_or_search(name: &str) -> bool {
    matches!(name, "@json" | "@search") || name.starts_with("json.") || name.starts_with("ft.")
}

/// Whether one of them has a name that the command table lacks. It is in lower case.
pub(super) fn is_of_redis(name: &str) -> bool {
    let container = name.split_once('|').map_or(name, |(container, _)| container);
    NAMES.split(' ').any(|known| known == name || known == container)
        || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}
