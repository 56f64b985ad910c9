//! Runs the documented commands that convert certificates and keys to PEM.

use super::extract::commands;
use crate::plugin::user::User;

/// Patterns for the commands, each with the openssl arguments that create its input file.
pub const CONVERSIONS: [(&str, &str); 6] = [
    ("openssl x509 -inform DER ", "x509 -in crt -outform DER"),
    ("openssl x509 -in ", "x509 -in crt -trustout"),
    ("openssl pkcs7 ", "crl2pkcs7 -nocrl -certfile crt"),
    (
        "openssl pkcs12 ",
        "pkcs12 -export -in crt -inkey key -passout pass:secret",
    ),
    ("openssl pkey -inform DER ", "pkey -in key -outform DER"),
    (
        "openssl pkey -in ",
        "pkey -in key -aes256 -passout pass:secret",
    ),
];

#[tokio::test]
async fn documented_openssl_commands_produce_pem() {
    let user = User::without_cluster();
    user.shell(
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=kafka -keyout key -out crt",
        0,
    )
    .await;
    for (pattern, create_input) in CONVERSIONS {
        let expected = super::read(user.path(if pattern.contains("pkey") {
            "key"
        } else {
            "crt"
        }));
        for command in commands(&[pattern], &[]) {
            user.shell(
                &format!("openssl {create_input} -out FILE; {command} <<<secret >pem"),
                0,
            )
            .await;
            assert!(
                super::read(user.path("pem")).contains(&expected),
                "{command}"
            );
        }
    }
}
