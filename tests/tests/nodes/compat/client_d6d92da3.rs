//! A program with the public names that the client of commit `d6d92da3` added to those of
//! `0c079ce`. Never adapt it. It compiles without a warning.

use std::time::Duration;

use driftless_client::{Change, ChangeKind, Client, Error, ResumePoint, Retry, Value, Watched};

pub(crate) async fn main(address: String) -> Result<(), Error> {
    let retry = Retry { times: 100, deadline: Duration::from_mins(1), ..Retry::default() };
    let client = Client::builder().retry(retry).connect([address]).await?;
    let point: ResumePoint = client.watch("list").await?.resume_point().iter().collect();
    assert_eq!(client.call(["RPUSH", "list", "a", "b"]).await?, Value::Integer(2));
    assert_eq!(show(client.call(["LRANGE", "list", "0", "-1"]).await?), "a b");

    let mut watch = client.watch_from(Watched::Key(b"list".to_vec()), point).await?;
    let Change { key, kind, .. } = watch.next().await.expect("a watch goes on")?;
    assert_eq!(key, b"list");
    assert_eq!(kind, ChangeKind::Edited { collection: "list".to_owned(), ends_at: None });

    let error = client.call(["INCR", "list"]).await.expect_err("a list is no number");
    assert!(!error.is_retryable());
    assert!(!matches!(error, Error::Compacted(_) | Error::Partial { deleted: _, rest: _, why: _ }));
    Ok(())
}

/// It has no arm for other values, so a new variant would break it.
fn show(value: Value) -> String {
    match value {
        Value::Null => "null".to_owned(),
        Value::Simple(text) => text,
        Value::Bulk(bytes) => bytes.escape_ascii().to_string(),
        Value::Integer(number) => number.to_string(),
        Value::Double(number) => number.to_string(),
        Value::Boolean(truth) => truth.to_string(),
        Value::Array(all) | Value::Set(all) => {
            all.into_iter().map(show).collect::<Vec<_>>().join(" ")
        }
        Value::Map(pairs) => format!("{pairs:?}"),
    }
}
