//! The starts of users' texts, which may be of any length.

/// At most the first `max` bytes. The cut splits no character of a text that is UTF-8.
pub(super) fn start_of(bytes: &[u8], max: usize) -> &[u8] {
    if bytes.len() <= max {
        return bytes;
    }
    let start = &bytes[..max];
    match str::from_utf8(start) {
        Err(error) if error.error_len().is_none() => &start[..error.valid_up_to()],
        _ => start,
    }
}

/// A text of at most `max` bytes, and an ellipsis if it had more.
pub(super) fn shortened(text: &str, max: usize) -> String {
    let start = String::from_utf8_lossy(start_of(text.as_bytes(), max));
    if start.len() < text.len() { format!("{start}…") } else { start.into_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_splits_no_character() {
        assert_eq!(start_of("aé".as_bytes(), 2), b"a");
        assert_eq!(start_of(b"\xff\xc3\xa9", 2), b"\xff\xc3");
        assert_eq!(shortened("aé", 2), "a…");
        assert_eq!(shortened("aé", 3), "aé");
    }
}
