//! The reply of FT.SEARCH, and the frame that it shares with that of FT.AGGREGATE.

use alloc::string::ToString as _;

use driftless_search::{Ranking, Request};

use crate::resp::{Proto, Reply};

/// Writes a page. `put_contents` writes the map of the fields of a key.
pub(super) fn put_page<E>(
    page: &Ranking<'_>,
    request: &Request<'_>,
    reply: &mut Reply<'_>,
    mut put_contents: impl FnMut(&[u8], &mut Reply<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let has_maps = reply.proto() == Proto::Resp3;
    let name = |name: &str, reply: &mut Reply<'_>| {
        if has_maps {
            reply.simple(name);
        }
    };
    let parts = 1 + usize::from(request.has_scores) + usize::from(request.has_contents);
    put_frame(page.total, [page.hits.len(), parts], reply, |reply| {
        for hit in &page.hits {
            if has_maps {
                reply.map(parts + 1);
            }
            name("id", reply);
            reply.bulk(hit.key);
            if request.has_scores {
                name("score", reply);
                reply.double(&hit.score.to_string());
            }
            if request.has_contents {
                name("extra_attributes", reply);
                put_contents(hit.key, reply)?;
            }
            put_result_end(reply);
        }
        Ok(())
    })
}

/// Writes what surrounds some `results`. In RESP2, each has `parts` elements.
pub(super) fn put_frame<R>(
    total: u64,
    [results, parts]: [usize; 2],
    reply: &mut Reply<'_>,
    put_results: impl FnOnce(&mut Reply<'_>) -> R,
) -> R {
    if reply.proto() == Proto::Resp2 {
        reply.array(1 + parts * results);
        reply.count(total);
        return put_results(reply);
    }
    reply.map(5);
    reply.simple("attributes");
    reply.array(0);
    reply.simple("total_results");
    reply.count(total);
    reply.simple("format");
    reply.simple("STRING");
    reply.simple("results");
    reply.array(results);
    let outcome = put_results(reply);
    reply.simple("warning");
    reply.array(0);
    outcome
}

/// Writes the last pair of the map that a result is in RESP3.
pub(super) fn put_result_end(reply: &mut Reply<'_>) {
    if reply.proto() == Proto::Resp3 {
        reply.simple("values");
        reply.array(0);
    }
}
