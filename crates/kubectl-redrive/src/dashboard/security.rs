//! What keeps other sites out: the checks of Host and Origin, and the headers of every answer.

use crate::args::host_name;
use http::{HeaderMap, HeaderValue, Method};

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
const THIS_MACHINE: [&str; 3] = ["127.0.0.1", "localhost", "[::1]"];

pub fn header<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    headers.get(name)?.to_str().ok()
}

/// Why the request is refused, if it is.
pub fn check(hosts: &[String], method: &Method, headers: &HeaderMap) -> Result<(), String> {
    let host = header(headers, "host").unwrap_or_default();
    if !host_name(host).is_ok_and(|name| THIS_MACHINE.contains(&name.as_str()) || hosts.contains(&name)) {
        return Err(format!(
            "This dashboard does not answer to the name {host}. A shared one takes its names from dashboard.hosts in the chart."
        ));
    }
    let reads = matches!(*method, Method::GET | Method::HEAD);
    let site = header(headers, "sec-fetch-site");
    let own_origin = header(headers, "origin").map_or(reads, |origin| is_own(origin, host, hosts, site));
    // A link in an alert or a chat may lead here. Nothing else of another site may.
    let follows_link = reads && header(headers, "sec-fetch-dest") == Some("document");
    match own_origin && (follows_link || matches!(site, None | Some("same-origin" | "none"))) {
        true => Ok(()),
        false => Err("The request did not come from a page of this dashboard.".into()),
    }
}

/// A proxy may drop the port from Host, or put its upstream there. Then the browser has to vouch for the origin.
fn is_own(origin: &str, host: &str, hosts: &[String], site: Option<&str>) -> bool {
    origin.split_once("://").is_some_and(|(_, authority)| authority.eq_ignore_ascii_case(host))
        || (site == Some("same-origin") && host_name(origin).is_ok_and(|name| hosts.contains(&name)))
}

pub fn protect(headers: &mut HeaderMap) {
    let all = [
        ("content-security-policy", POLICY),
        ("x-content-type-options", "nosniff"),
        ("referrer-policy", "same-origin"),
        ("cross-origin-resource-policy", "same-origin"),
        // Pages hold payloads.
        ("cache-control", "no-store"),
        ("redrive-version", env!("CARGO_PKG_VERSION")),
    ];
    for (name, value) in all {
        headers.entry(name).or_insert(HeaderValue::from_static(value));
    }
}
