//! Keys in paths and in JSON.

use axum::http::Uri;
use percent_encoding::percent_decode_str;

pub(super) use crate::reply::bytes_to_json as to_json;

/// The key in a path, behind `before`. Percent-encoding allows any bytes.
pub(super) fn from_path(uri: &Uri, before: &str) -> Vec<u8> {
    let path = uri.path();
    percent_decode_str(path.strip_prefix(before).unwrap_or(path)).collect()
}

/// The start of keys in a query, behind `before`. There a `+` stands for a space.
pub(super) fn from_query(uri: &Uri, before: &str) -> Vec<u8> {
    let value = uri.query().unwrap_or_default().split('&').find_map(|it| it.strip_prefix(before));
    percent_decode_str(&value.unwrap_or_default().replace('+', " ")).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_key_may_be_any_bytes() {
        let uri: Uri = "/get/a%2Fb/c%20%FF".parse().unwrap();
        assert_eq!(from_path(&uri, "/get/"), b"a/b/c \xff");
        assert_eq!(to_json(b"a/b"), json!("a/b"));
        assert_eq!(to_json(b"\xff"), json!({"percent": "%FF"}));
    }
}
