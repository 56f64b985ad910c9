//! The printed commands that make PEM of other files.

use super::printed::commands;
use crate::plugin::user::User;

/// Each with how openssl makes the FILE that it is for.
pub const INPUTS: [(&str, &str); 6] = [
    ("openssl x509 -inform DER ", "x509 -in crt -outform DER"),
    ("openssl x509 -in ", "x509 -in crt -trustout"),
    ("openssl pkcs7 ", "crl2pkcs7 -nocrl -certfile crt"),
    ("openssl pkcs12 ", "pkcs12 -export -in crt -inkey key -passout pass:secret"),
    ("openssl pkey -inform DER ", "pkey -in key -outform DER"),
    ("openssl pkey -in ", "pkey -in key -aes256 -passout pass:secret"),
];

#[tokio::test]
async fn openssl_makes_pem_as_printed() {
    let user = User::without_cluster();
    user.shell("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=kafka -keyout key -out crt", 0).await;
    for (pattern, making) in INPUTS {
        let expected = super::read(user.file(if pattern.contains("pkey") { "key" } else { "crt" }));
        for command in commands(&[pattern], &[]) {
            user.shell(&format!("openssl {making} -out FILE; {command} <<<secret >pem"), 0).await;
            assert!(super::read(user.file("pem")).contains(&expected), "{command}");
        }
    }
}
