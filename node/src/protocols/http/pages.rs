//! Keeps web pages of other sites away from a node.
//!
//! A page can make a browser send requests to any address. Such a request names the page in its
//! `Origin`. A page can also point its own name at the node (DNS rebinding). The browser then sees
//! one site, but the `Host` of the request has that name.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::Response;

use super::problem::Problem;
use crate::protocols::context::Context;
use crate::settings::Own;

/// Passes a request on, unless a page of another site has caused it.
pub(super) async fn refuse(
    State(context): State<Arc<Context>>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    check(&context.settings.own, request.method(), request.headers())?;
    Ok(next.run(request).await)
}

pub(super) fn check(own: &Own, method: &Method, headers: &HeaderMap) -> Result<(), Problem> {
    let text = |name| headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()));
    let is_listed = |name: &str| own.http_hosts.iter().any(|it| it.eq_ignore_ascii_case(name));
    let host = text(header::HOST).unwrap_or_default();
    let name = name_in(&host);
    if checks_hosts(own) && !is_local_or_address(name) && !is_listed(name) {
        let detail = format!("This node does not answer for {name}: add the name to http-hosts");
        return Err(Problem::new(StatusCode::FORBIDDEN, detail));
    }
    // A browser hides the reply to a read from other sites.
    let Some(origin) = text(header::ORIGIN).filter(|_| !method.is_safe()) else { return Ok(()) };
    let site = origin.split_once("://").map(|(_, site)| site);
    if site.is_some_and(|site| site.eq_ignore_ascii_case(&host) || is_listed(name_in(site))) {
        return Ok(());
    }
    Err(Problem::new(StatusCode::FORBIDDEN, "Web pages of other sites may not change anything"))
}

/// A page has neither the password nor the certificate for its name. An open node that other
/// machines reach has names that only its operator knows.
fn checks_hosts(own: &Own) -> bool {
    let only_the_address_protects = own.bind.is_loopback() && own.password.is_none();
    (only_the_address_protects && !own.tls_doors) || !own.http_hosts.is_empty()
}

/// A host without its port, and without the brackets of IPv6.
fn name_in(host: &str) -> &str {
    let bracketed = host.strip_prefix('[').and_then(|rest| rest.split_once(']'));
    let name = bracketed.or_else(|| host.split_once(':')).map_or(host, |(name, _)| name);
    name.strip_suffix('.').unwrap_or(name)
}

/// Whether no other site can own this name. Browsers always send one, so it may be empty.
fn is_local_or_address(name: &str) -> bool {
    let last = name.rsplit('.').next().unwrap_or_default();
    name.is_empty() || last.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::{Flags, Settings};

    fn passes(flags: &Flags, method: &Method, host: &str, origin: Option<&str>) -> bool {
        let mut headers = HeaderMap::new();
        headers.insert(header::HOST, host.parse().unwrap());
        headers.extend(origin.map(|origin| (header::ORIGIN, origin.parse().unwrap())));
        check(&Settings::check(flags).unwrap().own, method, &headers).is_ok()
    }

    #[test]
    fn a_node_without_a_password_answers_only_for_its_own_names() {
        let open = Flags::default();
        for host in ["127.0.0.1:8001", "[::1]:8001", "LOCALHOST", "db.localhost.:1", "192.0.2.1"] {
            assert!(passes(&open, &Method::GET, host, None), "{host}");
        }
        for host in ["shop.example", "localhost.example:8001", "127.0.0.1.example", "xlocalhost"] {
            assert!(!passes(&open, &Method::GET, host, None), "{host}");
        }
        let guarded = Flags { password: Some("secret".to_owned()), ..Flags::default() };
        assert!(passes(&guarded, &Method::GET, "shop.example", None));
        let listed = Flags { http_hosts: Some(vec!["db.example".to_owned()]), ..guarded };
        assert!(passes(&listed, &Method::POST, "DB.example:80", None));
        assert!(!passes(&listed, &Method::GET, "shop.example", None));
    }

    #[test]
    fn pages_of_other_sites_change_nothing() {
        let flags = Flags::default();
        let host = "localhost:8001";
        for origin in ["http://shop.example", "http://localhost:3000", "null"] {
            assert!(!passes(&flags, &Method::POST, host, Some(origin)), "{origin}");
            assert!(!passes(&flags, &Method::DELETE, host, Some(origin)), "{origin}");
        }
        assert!(passes(&flags, &Method::POST, host, Some("http://localhost:8001")));
    }
}
