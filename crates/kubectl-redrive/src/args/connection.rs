//! Connection flags and kubeconfig loading, following kubectl's rules.

use crate::failure::Failure;
use crate::format::text::shell_quote;
use clap::Args;
use kube::Config;
use kube::config::{KubeConfigOptions, Kubeconfig};
use std::env;
use std::fmt::Display;
use std::path::PathBuf;
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Connection (as in kubectl)")]
pub struct ConnectionFlags {
    /// Namespace [default: the context's namespace]
    #[arg(short, long, global = true)]
    pub namespace: Option<String>,
    /// Kubeconfig context to use
    #[arg(long, global = true)]
    pub context: Option<String>,
    /// Kubeconfig file, or a list of files as in $KUBECONFIG
    #[arg(long, global = true, value_name = "FILE")]
    pub kubeconfig: Option<String>,
    /// Kubeconfig cluster to use
    #[arg(long, global = true, hide_short_help = true)]
    pub cluster: Option<String>,
    /// Kubeconfig user to use
    #[arg(long, global = true, hide_short_help = true)]
    pub user: Option<String>,
    /// User to impersonate
    #[arg(long = "as", global = true, value_name = "USER")]
    pub as_user: Option<String>,
    /// Group to impersonate (requires --as)
    #[arg(long = "as-group", global = true, value_name = "GROUP", hide_short_help = true)]
    pub as_groups: Vec<String>,
}

impl ConnectionFlags {
    pub async fn config(&self) -> Result<Config, Failure> {
        let Self { context, cluster, user, .. } = self.clone();
        let options = KubeConfigOptions { context, cluster, user };
        let mut config = match self.read()? {
            Some(file) => {
                Config::from_custom_kubeconfig(with_schemes(file), &options).await.map_err(invalid_kubeconfig)?
            }
            None => match Config::incluster() {
                Ok(config) if self.context.is_none() => config,
                _ => return Err(Failure::new("No kubeconfig found. Specify one with --kubeconfig or $KUBECONFIG.")),
            },
        };
        // kube panics on a URL that lacks one of these.
        if config.cluster_url.scheme().is_none() || config.cluster_url.authority().is_none() {
            return Err(invalid_kubeconfig("the cluster's server must be a URL, such as https://HOST:6443"));
        }
        config.connect_timeout = Some(CONNECT_TIMEOUT);
        config.default_namespace = self.namespace.clone().unwrap_or(config.default_namespace);
        if self.as_user.is_some() {
            config.auth_info.impersonate = self.as_user.clone();
            config.auth_info.impersonate_groups = Some(self.as_groups.clone());
        } else if !self.as_groups.is_empty() {
            return Err(Failure::new("--as-group requires --as."));
        }
        Ok(config)
    }

    pub fn context_name(&self) -> Result<Option<String>, Failure> {
        Ok(self.context.clone().or(self.read()?.and_then(|file| file.current_context)))
    }

    /// Returns the flags that a printed command needs to reach the same cluster as the same user. Each has a leading
    /// space.
    pub fn flags(&self) -> String {
        let flags = [
            ("--context", self.context.as_slice()),
            ("--kubeconfig", self.kubeconfig.as_slice()),
            ("--cluster", self.cluster.as_slice()),
            ("--user", self.user.as_slice()),
            ("--as", self.as_user.as_slice()),
            ("--as-group", &self.as_groups),
        ];
        let pairs = flags.into_iter().flat_map(|(flag, values)| values.iter().map(move |value| (flag, value)));
        pairs.map(|(flag, value)| [" ", flag, " ", &shell_quote(value)].concat()).collect()
    }

    fn read(&self) -> Result<Option<Kubeconfig>, Failure> {
        let files = self.paths().into_iter().map(Kubeconfig::read_from);
        files.reduce(|all, next| all?.merge(next?)).transpose().map_err(invalid_kubeconfig)
    }

    /// Returns the kubeconfig files. Like kubectl, this skips files in $KUBECONFIG that do not exist.
    fn paths(&self) -> Vec<PathBuf> {
        if let Some(explicit) = &self.kubeconfig {
            return env::split_paths(explicit).collect();
        }
        let listed: Vec<_> = match env::var_os("KUBECONFIG").filter(|paths| !paths.is_empty()) {
            Some(paths) => env::split_paths(&paths).collect(),
            None => env::home_dir().map(|home| home.join(".kube/config")).into_iter().collect(),
        };
        listed.into_iter().filter(|path| path.exists()).collect()
    }
}

/// A server may be `HOST:PORT`. It gets TLS, so that credentials are never sent in plain text by accident.
fn with_schemes(mut file: Kubeconfig) -> Kubeconfig {
    let servers = file.clusters.iter_mut().filter_map(|named| named.cluster.as_mut()?.server.as_mut());
    for server in servers.filter(|server| !server.contains("://")) {
        server.insert_str(0, "https://");
    }
    file
}

pub fn invalid_kubeconfig(error: impl Display) -> Failure {
    // The other lines of a syntax error quote the file, which holds credentials.
    Failure::new(format!("Invalid kubeconfig: {}", error.to_string().lines().next().unwrap_or_default()))
}
