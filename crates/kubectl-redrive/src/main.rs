#[tokio::main]
async fn main() -> std::process::ExitCode {
    kubectl_redrive::run().await
}
