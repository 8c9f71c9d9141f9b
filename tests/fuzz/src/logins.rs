//! What a client brings before it has logged in, and hashes that are brought in statements.

use std::sync::LazyLock;

use node_auth::Access;
use node_auth::password::{SaltedHash, plain};
use node_tls::{CertificateNames, Truststore};

pub(crate) fn sasl(token: &[u8]) {
    if let Ok((role, password)) = plain(token) {
        assert!(token.ends_with(&[b"\0", role.as_bytes(), b"\0", password].concat()));
        assert!(!Access::default().verify_password(role, password));
    }
    drop(SaltedHash::parse(&String::from_utf8_lossy(token)));
}

pub(crate) fn certificates(der: &[u8]) {
    // No input of the corpus is signed by it.
    static TRUSTSTORE: LazyLock<Result<Truststore, String>> =
        LazyLock::new(|| Truststore::from_pem(include_bytes!("../twin-ca.pem")));
    let accepts = |der| TRUSTSTORE.as_ref().map(|store| store.accepts_client(der));
    assert_eq!(accepts(der), Ok(false));
    drop(Truststore::from_pem(der));
    for identity in CertificateNames::of(der)
        .into_iter()
        .flat_map(|names| names.identities)
    {
        assert!(
            identity.is_empty()
                || der
                    .windows(identity.len())
                    .any(|part| part == identity.as_bytes()),
            "an identity was made up"
        );
        assert_eq!(Access::default().role_of_identity(&identity), None);
    }
}
