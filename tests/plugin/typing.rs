//! Input as people type it: it either works, or the error says what does.

use super::user::User;
use crate::support::Cluster;

#[tokio::test]
async fn server_without_a_scheme_and_a_closed_pipe_cause_no_panic() {
    Cluster::shared().await.create_namespace("kr-scheme").await;
    let user = User::in_namespace("kr-scheme").await;
    user.shell("sed 's|https://||' config >bare; sed 's|server: .*|server: /api|' config >path", 0).await;
    user.expect_output("--kubeconfig bare", 0, &["No queues in namespace kr-scheme."]).await;
    user.expect_output("--kubeconfig path", 1, &["Invalid kubeconfig"]).await;
    assert_eq!(user.shell("set -o pipefail; kubectl redrive version | true", 0).await, "");
}
