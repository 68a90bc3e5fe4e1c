//! Takes the secrets that no longer work out of the archive.

use std::path::Path;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::Access;
use super::disk::{about, names_in, write_whole};

/// The name of a secret has one of these words.
const WORDS: [&str; 5] = ["password", "secret", "token", "credentials", "access_key"];

/// Whether a setting, a variable or a key with this name holds a secret.
pub(crate) fn names_a_secret(name: &str) -> bool {
    WORDS.iter().any(|word| name.to_ascii_lowercase().contains(word))
}

/// Comments out each secret below a path, unless it has one of the `valid` values.
pub(super) fn redact(path: &Path, valid: &[&str]) -> Result<(), String> {
    if path.is_dir() {
        return names_in(path)?.iter().try_for_each(|name| redact(&path.join(name), valid));
    }
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if ![".toml", ".env", ".yaml"].iter().any(|it| name.contains(it)) {
        return Ok(());
    }
    let text = driftless::unicode::read_file(path).map_err(about(path))?;
    let lines: Vec<_> = text.split_inclusive('\n').map(|line| redacted(line, valid)).collect();
    if lines.concat() == text {
        return Ok(());
    }
    write_whole(path, &lines.concat(), Access::Owner)
}

fn redacted(line: &str, valid: &[&str]) -> String {
    let Some((name, value)) = line.split_once(['=', ':']) else { return line.to_owned() };
    let is_secret = names_a_secret(name) || value.contains("rediss://");
    let is_source = value.trim_start().starts_with('{');
    // Each file escapes a value in its own way.
    let bare = |text: &str| text.replace('\\', "");
    let has = |secret: &str| {
        let in_url = format!(":{}@", utf8_percent_encode(secret, NON_ALPHANUMERIC));
        let words = [bare(value), bare(secret)];
        let [own, secret] = words.each_ref().map(|it| it.trim().trim_matches(['"', '\'']));
        own == secret || value.contains(&in_url)
    };
    if !is_secret || is_source || valid.iter().any(|it| has(it)) {
        return line.to_owned();
    }
    format!("# {} is revoked\n", name.trim_start_matches(['#', ' ']).trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_secrets_that_no_longer_work_are_taken_out() {
        for (line, stays) in [
            ("password = \"new $1\"\n", true),
            ("DRIFTLESS_PASSWORD=\"new \\$1\"\n", true),
            ("REDIS_URL=rediss://app:new%20%241@db:1\n", true),
            ("password = { env = \"A\" }\n", true),
            ("host = \"old\"\n", true),
            ("previous-password = \"new $12\"\n", false),
            ("# password = \"old\"\n", false),
            ("      credentials: \"old\"\n", false),
            ("CELERY_BROKER_URL='rediss://app:old@db:1'\n", false),
        ] {
            assert_eq!(redacted(line, &["new $1"]) == line, stays, "{line}");
        }
    }
}
