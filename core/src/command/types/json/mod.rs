//! JSON documents.

use crate::bytes::Malformed;
use crate::command::types::ModuleType;
use crate::rdb::ModuleId;
use crate::ring::Level;
use crate::store::Type;

/// The row of the type.
pub(super) const TYPE: ModuleType = ModuleType {
    value_type: Type::Json,
    level: Level::RELEASE_0_7,
    id: ModuleId::new(Type::Json.name(), 3),
    reads: "JSON.GET",
    normalize: |text, out| driftless_json::compact(text, out).map(drop).map_err(|_| Malformed),
};
