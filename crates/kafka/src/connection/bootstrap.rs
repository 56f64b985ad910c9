//! Parses the list of bootstrap servers.

use super::ConnectionError;
use crate::transport::Address;

/// Parses `host:port,host:port`, with IPv6 addresses in brackets. Like Kafka's client, it allows
/// whitespace between entries and ignores a listener name prefix.
pub fn parse_servers(servers: &str) -> Result<Vec<Address>, ConnectionError> {
    let entries = servers
        .split(|c: char| c == ',' || c.is_whitespace())
        .filter(|server| !server.is_empty());
    let addresses = entries.map(parse_server).collect::<Result<Vec<_>, _>>()?;
    if addresses.is_empty() {
        Err(ConnectionError::NoBootstrapServers)
    } else {
        Ok(addresses)
    }
}

fn parse_server(server: &str) -> Result<Address, ConnectionError> {
    let invalid = || ConnectionError::InvalidBootstrapServer {
        server: server.into(),
    };
    let address = server
        .split_once("://")
        .map_or(server, |(_, address)| address);
    let (host, port) = address.rsplit_once(':').ok_or_else(invalid)?;
    let port = port.parse().map_err(|_| invalid())?;
    let host = match host.strip_prefix('[') {
        Some(bracketed) => bracketed.strip_suffix(']').ok_or_else(invalid)?,
        None if host.contains(':') => return Err(invalid()),
        None => host,
    };
    if host.is_empty() || port == 0 {
        Err(invalid())
    } else {
        Ok(Address::new(host, port))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_bootstrap_list() {
        let parsed = parse_servers(" SASL_SSL://a:1\r\nb.example:9092 ,[::1]:3,").unwrap();
        assert_eq!(
            parsed.iter().map(Address::to_string).collect::<Vec<_>>(),
            ["a:1", "b.example:9092", "[::1]:3"]
        );
    }

    #[test]
    fn invalid_bootstrap_server_is_named() {
        assert_eq!(
            parse_servers(" , "),
            Err(ConnectionError::NoBootstrapServers)
        );
        for server in [
            "a",
            "a:",
            "a:0",
            ":1",
            "a:b",
            "a:70000",
            "::1:3",
            "[::1:3",
            "PLAINTEXT://a",
        ] {
            let error = parse_servers(server).unwrap_err();
            assert_eq!(
                error,
                ConnectionError::InvalidBootstrapServer {
                    server: server.into()
                }
            );
        }
    }
}
