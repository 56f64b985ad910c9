//! The flags of `kubectl redrive dashboard`.

use http::{HeaderName, uri::Authority};
use std::net::IpAddr;

#[derive(Clone, Debug, clap::Args)]
pub struct Options {
    /// The port; 0 takes a free one
    #[arg(long, default_value_t = 0)]
    pub port: u16,
    /// What the pages call the cluster [default: the context]
    #[arg(long, value_name = "NAME")]
    pub cluster_name: Option<String>,
    /// Where to look for queues if the user may not list them in all namespaces
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub namespaces: Vec<String>,
    /// Serve a team: each user brings a token, and the kubeconfig's login is never used
    #[arg(long)]
    pub shared: bool,
    /// With --shared: listen on this address only
    #[arg(long, value_name = "IP", requires = "shared")]
    pub address: Option<IpAddr>,
    /// With --shared: the names under which browsers reach it
    #[arg(long, value_name = "NAMES", requires = "shared", value_delimiter = ',', value_parser = host_name)]
    pub hosts: Vec<String>,
    /// With --shared: the header in which a login proxy brings the token
    #[arg(long, value_name = "HEADER", requires = "shared", default_value = "Authorization")]
    pub token_header: HeaderName,
    #[arg(skip)]
    pub context_name: Option<String>,
    /// What printed commands need to mean the same cluster and user, such as ` --context prod`.
    #[arg(skip)]
    pub flags: String,
}

/// The name in a host or an address, as people write them.
pub fn host_name(text: &str) -> Result<String, String> {
    let bare = text.split_once("://").map_or(text, |(_, rest)| rest).trim_end_matches('/');
    match bare.parse::<Authority>() {
        Ok(authority) if !bare.contains(['@', '*']) => Ok(authority.host().to_ascii_lowercase()),
        _ => Err("write a host name without a path, such as redrive.example.com".into()),
    }
}
