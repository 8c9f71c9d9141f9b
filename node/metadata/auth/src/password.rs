//! Passwords: their hashes, and the token of SASL PLAIN (RFC 4616) that brings one.
//!
//! New hashes are SHA-512 crypt; SHA-256 crypt and bcrypt are understood. Lengths and costs are bounded, because anybody who
//! reaches the port can have a hash computed.

use std::fmt;

use sha_crypt::{PasswordHasher as _, PasswordVerifier, ShaCrypt};

/// The longest password. The time of SHA crypt grows with it.
pub(crate) const PASSWORD_BYTES_MAX: usize = 512;
/// The longest token of an identity provider that can stand for a password.
pub const TOKEN_BYTES_MAX: usize = 32 << 10;
const BCRYPT_COST_MAX: u32 = 14;
const SHA_ROUNDS_MAX: u32 = 1_000_000;

/// Name and password of the first superuser, unless the options say otherwise.
pub const DEFAULT_SUPERUSER: &str = "cassandra";

/// A salted hash in the format of `crypt(3)`. Its `Debug` hides it.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct SaltedHash(pub(crate) String);

impl fmt::Debug for SaltedHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

impl SaltedHash {
    /// Takes some milliseconds.
    #[must_use]
    pub fn of(password: &str, salt: u128) -> Self {
        // Twelve bytes make the sixteen letters that the format takes.
        let [_, _, _, _, salt @ ..] = salt.to_be_bytes();
        match ShaCrypt::SHA512.hash_password_with_salt(password.as_bytes(), &salt) {
            Ok(hash) => Self(hash.to_string()),
            Err(error) => unreachable!("failed to hash a password: {error}"),
        }
    }

    /// A hash that was made elsewhere.
    ///
    /// # Errors
    /// What is expected instead; it does not repeat the text.
    pub fn parse(text: &str) -> Result<Self, String> {
        let is_crypt = |letters: &str| {
            letters
                .bytes()
                .all(|letter| letter.is_ascii_alphanumeric() || b"./".contains(&letter))
        };
        let is_sha = |id, salt: &str, hash: &str| {
            matches!(
                (id, salt.len(), hash.len()),
                ("5", 1..=16, 43) | ("6", 1..=16, 86)
            ) && is_crypt(salt)
                && is_crypt(hash)
        };
        let parts = Vec::from_iter(text.splitn(6, '$'));
        if let ["", "5" | "6", salt, _] | ["", "5" | "6", _, salt, _] = parts[..]
            && !salt.starts_with("rounds=")
            && !(is_crypt(salt) && (1..=16).contains(&salt.len()))
        {
            return Err(
                "Invalid hashed password value: its salt must be 1 to 16 letters, digits, `.` or `/`; \
                 without `-salt`, `openssl passwd -6` generates a valid one"
                    .to_owned(),
            );
        }
        let is_valid = match parts[..] {
            ["", "2a" | "2b" | "2x" | "2y", _, _] => {
                text.parse().is_ok_and(|parts: bcrypt::HashParts| {
                    (4..=BCRYPT_COST_MAX).contains(&parts.get_cost())
                })
            }
            ["", id, salt, hash] => is_sha(id, salt, hash),
            ["", id, rounds, salt, hash] => {
                is_sha(id, salt, hash)
                    && matches!(
                        rounds.strip_prefix("rounds=").map(str::parse),
                        Some(Ok(1_000..=SHA_ROUNDS_MAX))
                    )
            }
            _ => false,
        };
        is_valid.then(|| Self(text.to_owned())).ok_or_else(|| format!(
            "Invalid hashed password value: expected bcrypt of cost {BCRYPT_COST_MAX} at most, or SHA crypt of {SHA_ROUNDS_MAX} \
                 rounds at most, as `openssl passwd -6` prints it"
        ))
    }

    /// Whether it is the hash of this password. Takes as long as making it did.
    #[must_use]
    pub fn matches(&self, password: &[u8]) -> bool {
        if self.0.starts_with("$2") {
            return bcrypt::verify(password, &self.0).is_ok_and(|is_same| is_same);
        }
        PasswordVerifier::<str>::verify_password(&ShaCrypt::default(), password, &self.0).is_ok()
    }
}

/// Role and password in a token of SASL PLAIN.
///
/// # Errors
/// What is wrong with its form; it repeats nothing of the token.
pub fn plain(token: &[u8]) -> Result<(&str, &[u8]), &'static str> {
    let [acts_as, role, password] = Vec::from_iter(token.splitn(4, |byte| *byte == 0))[..] else {
        return Err("expected SASL PLAIN: a zero byte, the name, a zero byte, the password");
    };
    match std::str::from_utf8(role) {
        Ok("") | Err(_) => Err("Authentication ID must not be null"),
        _ if !acts_as.is_empty() && acts_as != role => Err("one role cannot log in as another"),
        Ok(role) => check_lengths(role, password, true).map(|()| (role, password)),
    }
}

/// Rejects empty and long credentials. A token can be longer than a password, and needs no name.
///
/// # Errors
/// What is wrong; it repeats neither of the two.
pub fn check_lengths(name: &str, password: &[u8], is_token: bool) -> Result<(), &'static str> {
    let bytes_max = if is_token {
        TOKEN_BYTES_MAX
    } else {
        PASSWORD_BYTES_MAX
    };
    if name.is_empty() && !is_token {
        Err("Authentication ID must not be null")
    } else if password.is_empty() {
        Err("Password must not be null")
    } else if name.len() > PASSWORD_BYTES_MAX || password.len() > bytes_max {
        Err(
            "the username or the password is too long; an OIDC token can have 32 KiB, and needs oidc_issuers and a username that is not a role",
        )
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::openssl(
        "$6$messinasuperuser$acp8o1mru36A78J61RunWIi5S6sfDmpGMDwMCbpRCj25CoxbHemCNUwGo9c96wH4HPoIfWu9CCexlpXuFMvb4.",
        "cassandra"
    )]
    #[case::sha_256(
        "$5$saltstring$5B8vYYiY.CVt1RlTTf8KbXBH3hsxY/GNooZaBBGWEc5",
        "Hello world!"
    )]
    #[case::bcrypt("$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW", "U*U")]
    #[case::ours(&SaltedHash::of("ours", 7).0, "ours")]
    fn a_hash_takes_its_password_alone(#[case] text: &str, #[case] password: &str) {
        let hash = SaltedHash::parse(text).unwrap();
        assert!(hash.matches(password.as_bytes()));
        assert!(!hash.matches(b"other"));
        assert!(SaltedHash::parse(text.split_at(text.len() - 1).0).is_err());
    }

    #[rstest]
    #[case("my-salt")]
    #[case("rounds=5000$my_salt")]
    #[case("")]
    fn a_salt_that_is_refused_is_named_as_the_cause(#[case] salt: &str) {
        let error = SaltedHash::parse(&format!("$6${salt}${}", "a".repeat(86))).unwrap_err();
        assert!(error.contains("its salt must be"), "{error}");
    }

    #[test]
    fn no_hash_takes_hours() {
        assert!(
            SaltedHash::parse("$2a$31$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW")
                .is_err()
        );
        assert!(
            SaltedHash::parse(&SaltedHash::of("ours", 7).0.replace("=5000", "=999999999")).is_err()
        );
    }
}
