//! Reads a whole connection from one Secret, in the format of the Service Binding specification and
//! Strimzi's KafkaAccess.

use super::{ConnectError, SecretValues, system_roots};
use crate::kafka::settings::{Credentials, Mechanism, Redacted, Sasl, Settings, Tls};

pub fn settings(binding: &SecretValues) -> Result<Settings, ConnectError> {
    let servers = binding.text("bootstrapServers")?;
    let (is_tls, is_sasl) = protocol(binding)?;
    let tls = is_tls.then(|| tls(binding)).transpose()?;
    let sasl = is_sasl.then(|| sasl(binding)).transpose()?;
    Ok(Settings {
        tls,
        sasl,
        ..Settings::plaintext(servers.trim())
    })
}

/// Returns whether to use TLS and whether to use SASL. A typo is an error, because connecting
/// without TLS would expose the password.
fn protocol(binding: &SecretValues) -> Result<(bool, bool), ConnectError> {
    let key = "securityProtocol";
    if !binding.has(key) {
        return Ok((false, false));
    }
    match binding.enum_value(key)?.as_str() {
        "PLAINTEXT" => Ok((false, false)),
        "SSL" => Ok((true, false)),
        "SASL_PLAINTEXT" => Ok((false, true)),
        "SASL_SSL" => Ok((true, true)),
        _ => Err(binding.invalid_value(
            key,
            "must be one of PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL",
        )),
    }
}

fn tls(binding: &SecretValues) -> Result<Tls, ConnectError> {
    let ca_key = "ssl.truststore.crt";
    let certificates = "ssl.keystore.crt";
    let ca = binding
        .has(ca_key)
        .then(|| binding.ca(ca_key))
        .transpose()?;
    if ca.is_none() {
        system_roots("ssl.truststore.crt of spec.kafka.bindingSecret")?;
    }
    let identity = binding
        .has(certificates)
        .then(|| binding.identity(certificates, "ssl.keystore.key"))
        .transpose()?;
    Ok(Tls {
        ca,
        identity,
        with_system_roots: false,
    })
}

fn sasl(binding: &SecretValues) -> Result<Sasl, ConnectError> {
    let mechanism = match binding.enum_value("saslMechanism")?.as_str() {
        "PLAIN" => Mechanism::Plain,
        "SCRAM_SHA_256" => Mechanism::ScramSha256,
        "SCRAM_SHA_512" => Mechanism::ScramSha512,
        _ => {
            return Err(binding.invalid_value(
                "saslMechanism",
                "must be one of PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512",
            ));
        }
    };
    let username = binding.line(if binding.has("username") {
        "username"
    } else {
        "user"
    })?;
    Ok(Sasl::Password(Credentials {
        mechanism,
        username,
        password: Redacted::new(binding.line("password")?),
    }))
}
