//! The flags of `kubectl redrive dashboard`.

use super::guard::host_name;
use http::HeaderName;
use std::net::IpAddr;

#[derive(Clone, Debug, clap::Args)]
pub struct Options {
    /// The port; 0 takes a free one
    #[arg(long, default_value_t = 0)]
    pub(super) port: u16,
    /// What the pages call the cluster [default: the context]
    #[arg(long, value_name = "NAME")]
    pub(super) cluster_name: Option<String>,
    /// Where to look for queues if the user may not list them in all namespaces
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(super) namespaces: Vec<String>,
    /// Serve a team: each user brings a token, and the kubeconfig's login is never used
    #[arg(long)]
    pub(super) shared: bool,
    /// With --shared: listen on this address only
    #[arg(long, value_name = "IP", requires = "shared")]
    pub(super) address: Option<IpAddr>,
    /// With --shared: the names under which browsers reach it
    #[arg(long, value_name = "NAMES", requires = "shared", value_delimiter = ',', value_parser = host_name)]
    pub(super) hosts: Vec<String>,
    /// With --shared: the header in which a login proxy brings the token
    #[arg(long, value_name = "HEADER", requires = "shared", default_value = "Authorization")]
    pub(super) token_header: HeaderName,
    #[arg(skip)]
    pub context_name: Option<String>,
    /// What printed commands need to mean the same cluster and user, such as ` --context prod`.
    #[arg(skip)]
    pub flags: String,
}
