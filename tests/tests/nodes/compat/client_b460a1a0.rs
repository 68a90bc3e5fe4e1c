//! A program for the client of commit `b460a1a0`, which is also that of 0.2.0 and 0.3.0. It adds no
//! name, but has the former names beside the present ones. Never adapt it.
#![expect(deprecated, reason = "it mixes former names with present ones")]

use driftless_client::{Change, ChangeKind, Client, Error, Places, ResumePoint, Watched, What};

pub(crate) async fn main(address: String) -> Result<(), Error> {
    let client = Client::connect([address]).await?;
    let point: ResumePoint = client.watch("events").await?.places();
    let places: Places = point.clone();
    client.call(["XADD", "events", "1-1", "field", "value"]).await?;

    let watched = || Watched::Key(b"events".to_vec());
    let mut present = client.watch_from(watched(), places).await?;
    let mut former = client.watch_after(watched(), point).await?;
    // It names every field, so a new one would break it.
    let Change { key, kind, what, partition, index } = present.next().await.expect("it goes on")?;
    assert_eq!(kind, What::Edited { collection: "stream".to_owned(), ends_at: None });
    let what: ChangeKind = what;
    let same = Change { key, kind: what, what: kind, partition, index };
    assert_eq!(former.next().await, Some(Ok(same)));

    let error = client.get("events").await.expect_err("a stream is no string");
    assert!(matches!(error, Error::Refused(_)), "{error}");
    assert!(!error.is_retryable() && !error.may_be_tried_again());
    Ok(())
}
