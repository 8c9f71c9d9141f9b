//! Why a token does not log in. No message has the token or its signature.

use node_auth::ProviderError;

/// A value from outside, shortened and escaped for a message.
pub(super) fn quoted(text: &str) -> String {
    format!("{:?}", text.split_at(text.floor_char_boundary(256)).0)
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum TokenError {
    #[error(
        "the token is malformed or has no `iss`; send a signed JWT alone, without quotes or `Bearer`"
    )]
    Malformed,
    #[error(
        "the token's algorithm is not accepted; let the issuer sign with RS256, PS256, ES256 or EdDSA"
    )]
    Algorithm,
    #[error("the token's issuer {0} is not in oidc_issuers")]
    UnknownIssuer(String),
    #[error("the issuer has no usable key with the token's `kid` and `alg`")]
    UnknownKey,
    #[error("the token's signature is invalid")]
    Signature,
    #[error("the node does not know the token's key; if the key is new, retry in a few seconds")]
    KeyNotLoaded,
    #[error("the node cannot load the keys of the token's issuer; retry, and see the node's log")]
    IssuerUnavailable,
    #[error("the token has expired; get a new one, or check the node's clock")]
    Expired,
    #[error("the token is not valid yet; check the clocks of the node and the issuer")]
    NotYetValid,
    #[error("the token is for another audience; request one for the `audience` in oidc_issuers")]
    Audience,
    #[error(
        "the token's claim `{0}` is missing or has a value that is not accepted; check the issuer's settings and oidc_issuers"
    )]
    Claim(String),
    #[error(
        "the token reports an event or is bound to a key; send a bearer access token or an ID token"
    )]
    NotBearer,
    #[error(
        "the issuer left the groups out of the token because there are too many; let it send only those of this application"
    )]
    GroupsOmitted,
    #[error(
        "oidc_issuers maps no role to the user {user} or to the {groups} groups in the claim `{claim}`"
    )]
    NoRole {
        user: String,
        groups: usize,
        claim: String,
    },
}

impl From<TokenError> for ProviderError {
    fn from(error: TokenError) -> Self {
        let message = error.to_string();
        match error {
            // Only the holder of a genuine token is told about the configuration.
            TokenError::UnknownIssuer(_) | TokenError::UnknownKey | TokenError::Signature => {
                Self::Rejected(message)
            }
            TokenError::KeyNotLoaded | TokenError::IssuerUnavailable => Self::Unavailable(message),
            TokenError::Malformed
            | TokenError::Algorithm
            | TokenError::Expired
            | TokenError::NotYetValid
            | TokenError::Audience
            | TokenError::Claim(_)
            | TokenError::NotBearer
            | TokenError::GroupsOmitted
            | TokenError::NoRole { .. } => Self::Explained(message),
        }
    }
}
