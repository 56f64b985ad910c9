//! The dashboard: pages rendered here from what the API server tells the one who looks.

use crate::error::Failure;

#[derive(Clone, Debug, clap::Args)]
pub struct Options {
    /// Port to listen on. Without it, a free one
    #[arg(long)]
    port: Option<u16>,
    /// The kubeconfig's context, to name in the pages.
    #[arg(skip)]
    pub context_name: Option<String>,
    /// What printed commands need to mean the same cluster and user, such as ` --context prod`. Without the namespace.
    #[arg(skip)]
    pub flags: String,
}

pub async fn run(_config: kube::Config, options: Options) -> Result<(), Failure> {
    Err(Failure::new(format!("The dashboard is not built yet: {:?}", (options.port, options.context_name, options.flags))))
}
