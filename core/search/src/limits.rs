//! The limits on definitions, documents and queries. Past each of them, there is an error.

/// The fields of an index. A record names its field in one byte.
pub const FIELDS_MAX: usize = 256;
/// The prefixes of an index. Each write compares its key with all of them.
pub const PREFIXES_MAX: usize = 64;
/// The bytes of the arguments of `FT.CREATE`.
pub const DEFINITION_BYTES_MAX: usize = 64 << 10;
/// The dimensions of a vector.
pub const DIMENSIONS_MAX: usize = 32_768;

/// The bytes of the texts, tags, numbers and vectors that an index takes from one document. Later
/// writes wait until a document is indexed. It is four times as much as one request can have.
pub const INDEXED_BYTES_MAX: usize = 256 << 20;
/// The values of one field in one document, counting each element of an array. A turn cannot end
/// amid them.
pub const VALUES_MAX: usize = 1 << 20;
/// The bytes of a text that count for its order.
pub const SORTED_BYTES_MAX: usize = 1 << 10;

/// The bytes of a query with its options, and those of its text with each parameter as often as it
/// is used. It is enough for a list of 20,000 UUIDs.
pub const QUERY_BYTES_MAX: usize = 1 << 20;
/// How many parentheses, negations and fields may lie inside each other. The parser recurses.
pub const DEPTH_MAX: usize = 128;
/// The words and tags of a query that have a `*` or `%`. Each may walk all words of its fields.
pub const WILDCARDS_MAX: usize = 64;
/// The arguments of `RETURN`, and those of `PARAMS`.
pub const LISTED_MAX: usize = 2_048;
/// The hits up to the end of a page, and the neighbours of KNN. One thread merges all of them.
pub const HITS_MAX: usize = 100_000;
/// The steps of a query in one index: about ten seconds.
pub const STEPS_MAX: u64 = 1 << 33;
