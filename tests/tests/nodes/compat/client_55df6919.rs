//! A program for the client of commit `55df6919`, which adds range queries. Never adapt it.

use std::ops::Bound::{Excluded, Unbounded};

use driftless_client::{Client, Error};

pub(crate) async fn main(address: String) -> Result<(), Error> {
    let client = Client::connect([address]).await?;
    for key in ["d", "b", "a", "c"] {
        client.put(key, "1").await?;
    }

    let limit: u32 = 2;
    let first: Vec<Vec<u8>> = client.range("a".."d", limit).await?;
    assert_eq!(first, [b"a", b"b"]);
    let rest = client.range::<&[u8]>((Excluded(&first[1][..]), Unbounded), 0).await?;
    assert_eq!(rest, [b"c", b"d"]);
    assert_eq!(client.range(b"b".to_vec()..=b"c".to_vec(), 0).await?, [b"b", b"c"]);
    Ok(())
}
