//! Checks that Kafka can be reached, and explains why not in terms of the client's configuration.

use crate::cannot_read;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redrive_kafka::admin::{Admin, AdminError};
use redrive_kafka::connection::LoginFailure;
use redrive_kafka::settings::Settings;
use std::time::Duration;
use tokio::time::sleep;

const CHECK_INTERVAL: Duration = Duration::from_secs(20);

/// Returns settings with one bootstrap server and the cluster's ID, once every broker has responded.
/// Otherwise each new connection would wait for a silent server at the start of the list.
pub async fn first_to_respond(settings: &Settings) -> Result<(Settings, String), String> {
    let attempts = settings.bootstrap_servers.split(',').map(|server| {
        let mut settings = settings.clone();
        settings.bootstrap_servers = server.into();
        Box::pin(async move {
            let cluster = Admin::connect(&settings).cluster().await;
            cluster.map(|it| (settings, it.id))
        })
    });
    // An error about a login or an advertised address says more than a dead server's does.
    let mut errors = Vec::new();
    let mut attempts = FuturesUnordered::from_iter(attempts);
    while let Some(result) = attempts.next().await {
        match result {
            Ok(found) => return Ok(found),
            Err(error) => errors.push(error),
        }
    }
    let error = errors.iter().min_by_key(|it| is_dead_server(it, settings));
    Err(error.map(|it| explain(it, settings)).unwrap_or_default())
}

/// Fails if a broker cannot be reached. The check has its own connections, because a broker answers
/// those of the work in turn.
pub async fn check(settings: &Settings) -> Result<(), String> {
    match Admin::connect(settings).cluster().await {
        Ok(_) | Err(AdminError::Slow(_)) => Ok(()),
        Err(error) => Err(explain(&error, settings)),
    }
}

/// Returns once a broker cannot be reached.
pub async fn until_lost(settings: &Settings) -> String {
    loop {
        sleep(CHECK_INTERVAL).await;
        if let Err(cause) = check(settings).await {
            return cause;
        }
    }
}

fn is_dead_server(error: &AdminError, settings: &Settings) -> bool {
    let mut servers = settings.bootstrap_servers.split(',');
    matches!(error, AdminError::Unreachable { address, .. } if servers.any(|it| address.contains(it)))
}

fn explain(error: &AdminError, settings: &Settings) -> String {
    match error {
        AdminError::Unreachable { address, reason } if !is_dead_server(error, settings) => format!(
            "Kafka responds, but tells clients to use {address}, which cannot be reached from \
             here: {reason}. A port-forward is not enough, because clients connect to each \
             broker's advertised address. Use a listener that is meant for this network, or run \
             the command where that address works."
        ),
        AdminError::Unreachable { .. } | AdminError::Connection(_) => format!(
            "{}. Check the address, and that security.protocol in --command-config matches the \
             listener. It is {} now.",
            sentence(error),
            protocol(settings)
        ),
        AdminError::AuthenticationFailed { address, reason } => explain_login(address, reason),
        AdminError::UntrustedBroker { .. } => format!(
            "{}. Connect by a name that its certificate has, and name its CA with \
             ssl.truststore.location or ssl.ca.location in --command-config.",
            sentence(error)
        ),
        _ => cannot_read(error),
    }
}

/// Names the settings of the file, where the client's own message names the fields of a queue.
fn explain_login(address: &str, failure: &LoginFailure) -> String {
    match failure {
        LoginFailure::NoSasl => format!(
            "Kafka broker {address} does not use SASL. Change security.protocol in \
             --command-config, or use the port of another listener."
        ),
        LoginFailure::MechanismNotOffered { mechanism, offered } => format!(
            "Kafka broker {address} does not offer {mechanism}, only {}. Change sasl.mechanism in \
             --command-config.",
            offered.join(", ")
        ),
        LoginFailure::CertificateRequired => format!(
            "Kafka broker {address} requires a client certificate: set ssl.keystore.location in \
             --command-config."
        ),
        LoginFailure::Rejected(reason) => format!(
            "Kafka broker {address} rejected the credentials: {reason}. Check the login and the \
             client certificate in --command-config."
        ),
    }
}

fn sentence(error: &AdminError) -> String {
    let mut text = error.to_string();
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    text
}

fn protocol(settings: &Settings) -> &'static str {
    match (&settings.sasl, &settings.tls) {
        (None, None) => "PLAINTEXT",
        (None, Some(_)) => "SSL",
        (Some(_), None) => "SASL_PLAINTEXT",
        (Some(_), Some(_)) => "SASL_SSL",
    }
}
