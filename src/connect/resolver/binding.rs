//! Reads a whole connection from one Secret, in the format of the Service Binding specification and
//! Strimzi's KafkaAccess.

use super::{ConnectError, SecretValues, system_roots};
use crate::kafka::settings::{Credentials, Mechanism, Redacted, Sasl, Settings, Tls};

pub fn settings(binding: &SecretValues) -> Result<Settings, ConnectError> {
    let servers = binding.text("bootstrapServers")?;
    let protocol = protocol(binding)?;

    let mut settings = Settings::plaintext(servers.trim());
    if protocol.uses_tls {
        settings.tls = Some(tls(binding)?);
    }
    if protocol.uses_sasl {
        settings.sasl = Some(sasl(binding)?);
    }
    Ok(settings)
}

#[derive(Default)]
struct SecurityProtocol {
    uses_tls: bool,
    uses_sasl: bool,
}

/// Reads `securityProtocol`, which defaults to plaintext. A typo is an error, because connecting
/// without TLS would expose the password.
fn protocol(binding: &SecretValues) -> Result<SecurityProtocol, ConnectError> {
    let key = "securityProtocol";
    if !binding.has(key) {
        return Ok(SecurityProtocol::default());
    }

    match binding.enum_value(key)?.as_str() {
        "PLAINTEXT" => Ok(SecurityProtocol {
            uses_tls: false,
            uses_sasl: false,
        }),
        "SSL" => Ok(SecurityProtocol {
            uses_tls: true,
            uses_sasl: false,
        }),
        "SASL_PLAINTEXT" => Ok(SecurityProtocol {
            uses_tls: false,
            uses_sasl: true,
        }),
        "SASL_SSL" => Ok(SecurityProtocol {
            uses_tls: true,
            uses_sasl: true,
        }),
        _ => Err(binding.invalid_value(
            key,
            "must be one of PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL",
        )),
    }
}

fn tls(binding: &SecretValues) -> Result<Tls, ConnectError> {
    let ca_key = "ssl.truststore.crt";
    let ca = if binding.has(ca_key) {
        Some(binding.ca(ca_key)?)
    } else {
        system_roots("ssl.truststore.crt of spec.kafka.bindingSecret")?;
        None
    };

    let certificates = "ssl.keystore.crt";
    let identity = if binding.has(certificates) {
        Some(binding.identity(certificates, "ssl.keystore.key")?)
    } else {
        None
    };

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
