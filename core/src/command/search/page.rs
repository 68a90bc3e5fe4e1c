//! The reply of FT.SEARCH.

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
    if has_maps {
        reply.map(5);
        reply.simple("attributes");
        reply.array(0);
        reply.simple("total_results");
        reply.count(page.total);
        reply.simple("format");
        reply.simple("STRING");
        reply.simple("results");
        reply.array(page.hits.len());
    } else {
        reply.array(1 + parts * page.hits.len());
        reply.count(page.total);
    }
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
        if has_maps {
            reply.simple("values");
            reply.array(0);
        }
    }
    if has_maps {
        reply.simple("warning");
        reply.array(0);
    }
    Ok(())
}
