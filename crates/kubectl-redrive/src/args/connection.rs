//! Which cluster, and as whom: found as kubectl finds it.

use crate::failure::Failure;
use crate::format::text::quoted;
use clap::Args;
use kube::Config;
use kube::config::{KubeConfigOptions, Kubeconfig};
use std::env;
use std::fmt::Display;
use std::path::PathBuf;
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "As in kubectl")]
pub struct Access {
    /// The namespace; by default that of the context
    #[arg(short, long, global = true)]
    pub namespace: Option<String>,
    /// The context of the kubeconfig
    #[arg(long, global = true)]
    pub context: Option<String>,
    /// The kubeconfig, or several as in $KUBECONFIG
    #[arg(long, global = true, value_name = "FILE")]
    pub kubeconfig: Option<String>,
    /// The cluster of the kubeconfig
    #[arg(long, global = true, hide_short_help = true)]
    pub cluster: Option<String>,
    /// The user of the kubeconfig
    #[arg(long, global = true, hide_short_help = true)]
    pub user: Option<String>,
    /// Act as this user
    #[arg(long = "as", global = true, value_name = "USER")]
    pub as_user: Option<String>,
    /// With --as: act as a member of this group
    #[arg(long = "as-group", global = true, value_name = "GROUP", hide_short_help = true)]
    pub as_groups: Vec<String>,
}

impl Access {
    pub async fn config(&self) -> Result<Config, Failure> {
        let Self { context, cluster, user, .. } = self.clone();
        let options = KubeConfigOptions { context, cluster, user };
        let mut config = match self.read()? {
            Some(file) => Config::from_custom_kubeconfig(file, &options).await.map_err(unusable)?,
            None => Config::incluster()
                .ok()
                .filter(|_| self.context.is_none())
                .ok_or_else(|| Failure::new("There is no kubeconfig. Name one with --kubeconfig or $KUBECONFIG."))?,
        };
        config.connect_timeout = Some(CONNECT_TIMEOUT);
        config.default_namespace = self.namespace.clone().unwrap_or(config.default_namespace);
        if self.as_user.is_some() {
            config.auth_info.impersonate = self.as_user.clone();
            config.auth_info.impersonate_groups = Some(self.as_groups.clone());
        } else if !self.as_groups.is_empty() {
            return Err(Failure::new("--as-group needs --as."));
        }
        Ok(config)
    }

    pub fn context_name(&self) -> Result<Option<String>, Failure> {
        Ok(self.context.clone().or(self.read()?.and_then(|file| file.current_context)))
    }

    /// What a printed command needs to mean the same cluster and user, each with a space before it.
    pub fn flags(&self) -> String {
        let given = [
            ("--context", self.context.as_slice()),
            ("--kubeconfig", self.kubeconfig.as_slice()),
            ("--cluster", self.cluster.as_slice()),
            ("--user", self.user.as_slice()),
            ("--as", self.as_user.as_slice()),
            ("--as-group", &self.as_groups),
        ];
        let each = given.into_iter().flat_map(|(flag, values)| values.iter().map(move |value| (flag, value)));
        each.map(|(flag, value)| [" ", flag, " ", &quoted(value)].concat()).collect()
    }

    fn read(&self) -> Result<Option<Kubeconfig>, Failure> {
        let files = self.paths().into_iter().map(Kubeconfig::read_from);
        files.reduce(|all, next| all?.merge(next?)).transpose().map_err(unusable)
    }

    /// Like kubectl, it passes over files of $KUBECONFIG that are not there.
    fn paths(&self) -> Vec<PathBuf> {
        if let Some(named) = &self.kubeconfig {
            return env::split_paths(named).collect();
        }
        let listed: Vec<_> = match env::var_os("KUBECONFIG").filter(|paths| !paths.is_empty()) {
            Some(paths) => env::split_paths(&paths).collect(),
            None => env::home_dir().map(|home| home.join(".kube/config")).into_iter().collect(),
        };
        listed.into_iter().filter(|path| path.exists()).collect()
    }
}

pub fn unusable(error: impl Display) -> Failure {
    Failure::new(format!("The kubeconfig can't be used: {error}"))
}
