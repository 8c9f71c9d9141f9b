//! The credentials of a request, and their `Authorization` header.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The number of hexadecimal digits of the token in the data directory.
pub const TOKEN_DIGITS: usize = 64;

/// The longest `Authorization` header; it holds an OIDC token of 32 KiB as the password of the scheme Basic.
const HEADER_BYTES_MAX: usize = 48 << 10;

/// The credentials in an `Authorization` header. The `Debug` output hides the secret.
#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    /// A role and its password, sent with the scheme Basic (RFC 7617).
    Password {
        /// The name of a role; it has no colon.
        role: String,
        /// The password of the role.
        password: Vec<u8>,
    },
    /// A token, sent with the scheme Bearer (RFC 6750).
    Token(String),
}

impl Credentials {
    /// Parses the value of a header. Returns `None` for another scheme, or a malformed header.
    #[must_use]
    pub fn parse(header: &[u8]) -> Option<Self> {
        if header.len() > HEADER_BYTES_MAX {
            return None;
        }
        let (scheme, value) = str::from_utf8(header).ok()?.trim().split_once(' ')?;
        let value = value.trim_start();
        if scheme.eq_ignore_ascii_case("Bearer") {
            return Some(Self::Token(value.to_owned()));
        }
        if !scheme.eq_ignore_ascii_case("Basic") {
            return None;
        }
        let pair = STANDARD.decode(value).ok()?;
        let mut parts = pair.splitn(2, |byte| *byte == b':');
        Some(Self::Password {
            role: str::from_utf8(parts.next()?).ok()?.to_owned(),
            password: parts.next()?.to_owned(),
        })
    }

    /// The value of the `Authorization` header that carries these credentials.
    #[must_use]
    pub fn header(&self) -> String {
        match self {
            Self::Password { role, password } => {
                let pair = [role.as_bytes(), b":", password].concat();
                format!("Basic {}", STANDARD.encode(pair))
            }
            Self::Token(token) => format!("Bearer {token}"),
        }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    #[test]
    fn headers_are_read_as_clients_write_them() {
        let password = |role: &str, password: &str| Credentials::Password {
            role: role.to_owned(),
            password: password.into(),
        };
        let long = format!("Bearer {}", "a".repeat(HEADER_BYTES_MAX));
        for (header, expected) in [
            ("Basic YW5uOmE6Yg==", Some(password("ann", "a:b"))),
            ("bAsIc   w6k6", Some(password("é", ""))),
            ("bearer 0f", Some(Credentials::Token("0f".to_owned()))),
            ("Basic YW5u", None),
            ("Basic ann:secret", None),
            ("Digest YW5uOmE6Yg==", None),
            ("Bearer ", None),
            (&long, None),
        ] {
            assert_eq!(Credentials::parse(header.as_bytes()), expected, "{header}");
        }
    }

    #[test]
    fn any_password_comes_through() {
        let mut rng = SeededRng::new(1);
        for _ in 0..200 {
            let mut password = vec![0; rng.index(513)];
            rng.fill(&mut password);
            let role = "é".repeat(rng.index(129));
            let sent = Credentials::Password { role, password };
            assert_eq!(Credentials::parse(sent.header().as_bytes()), Some(sent));
        }
    }
}
