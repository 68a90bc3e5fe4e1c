//! The two answers that `rusty-s3` does not read: errors, and lists of unfinished uploads. Both are
//! flat elements without attributes.

use std::io;

/// The contents of all elements with this name.
pub(super) fn elements<'a>(xml: &'a str, name: &str) -> Vec<&'a str> {
    let (open, close) = (format!("<{name}>"), format!("</{name}>"));
    xml.split(&open).skip(1).filter_map(|rest| Some(rest.split_once(&close)?.0)).collect()
}

/// The text of the first element with this name.
pub(super) fn text(xml: &str, name: &str) -> Option<String> {
    const ENTITIES: [(&str, &str); 7] = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&amp;", "&"),
    ];
    let escaped = (*elements(xml, name).first()?).to_owned();
    Some(ENTITIES.iter().fold(escaped, |text, (entity, letter)| text.replace(entity, letter)))
}

/// The error that an answer describes, if it is one.
pub(super) fn error(xml: &str) -> Option<io::Error> {
    let code = text(xml, "Code")?;
    let advice = match code.as_str() {
        "InvalidAccessKeyId" => " (check AWS_ACCESS_KEY_ID)",
        "SignatureDoesNotMatch" => " (check AWS_SECRET_ACCESS_KEY)",
        "ExpiredToken" | "InvalidToken" => " (check AWS_SESSION_TOKEN)",
        "PermanentRedirect" | "AuthorizationQueryParametersError" => " (check AWS_REGION)",
        "PreconditionFailed" => " (the object was replaced while it was read)",
        "AccessDenied" => " (check the name of the bucket, and the rights of the key)",
        _ => "",
    };
    let message = text(xml, "Message").unwrap_or_default();
    let text = format!("the server answers {code}: {}{advice}", message.trim_end_matches('.'));
    let kind = match code.as_str() {
        "AccessDenied" => io::ErrorKind::PermissionDenied,
        "NoSuchBucket" | "NoSuchKey" => io::ErrorKind::NotFound,
        _ => io::ErrorKind::Other,
    };
    Some(io::Error::new(kind, text.replace(char::is_control, " ")))
}

/// The error for an answer with a good status and an unexpected body. A server reports a late
/// failure in this way.
pub(super) fn refusal(xml: &str) -> io::Error {
    error(xml)
        .unwrap_or_else(|| io::Error::other("the answer is not one of S3: check the endpoint"))
}
