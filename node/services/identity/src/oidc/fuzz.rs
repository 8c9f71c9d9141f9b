//! The fuzz target for tokens, claims, key sets and discovery documents.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use node_api_types::{contains_jwt, without_jwts};
use node_config::OidcIssuer;

use super::claims::Claims;
use super::key_set::KeySet;
use super::source::discovered_url;
use super::token::Token;

static OPTIONS: LazyLock<OidcIssuer> = LazyLock::new(|| {
    let text = "{issuer: 'https://i', audience: a, groups_claim: a.b.c, group_roles: {g: r}, user_roles: {u: r}}";
    text.parse().expect("the options are valid")
});

/// Takes the lines of the input for a document of the issuer, a header, claims and a signature.
///
/// # Panics
/// A parser has a fault.
pub fn fuzz_oidc(bytes: &[u8]) {
    let mut lines = bytes.splitn(4, |byte| *byte == b'\n');
    let [document, header, claims, signature] =
        std::array::from_fn(|_| lines.next().unwrap_or_default());
    if let Ok(url) = discovered_url(document, &OPTIONS.issuer) {
        assert_eq!(url.scheme_str(), Some("https"));
    }
    if let Ok(claims) = serde_json::from_slice(claims)
        && let Ok((name, roles)) = Claims(claims).user(&OPTIONS)
    {
        assert!(!name.is_empty() && roles.iter().map(|role| &**role).eq(["r"]));
    }
    let encoded = [header, claims, signature]
        .map(|part| URL_SAFE_NO_PAD.encode(part))
        .join(".");
    for text in [bytes, encoded.as_bytes()] {
        let redacted = without_jwts(&String::from_utf8_lossy(text));
        assert!(!contains_jwt(redacted.as_bytes()));
        if let (Ok(token), Ok(keys)) = (Token::parse(text), KeySet::parse(document))
            && token.verify(&keys, &OPTIONS).is_ok()
        {
            assert_eq!(token.issuer, OPTIONS.issuer);
        }
    }
}
