//! The verification of a token's signature, issuer, audience and validity period.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::dangerous::insecure_decode;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, AlgorithmFamily, Header, Validation};
use node_config::OidcIssuer;
use serde::Deserialize;
use serde_json::Value;

use super::claims::Claims;
use super::error::TokenError;
use super::key_set::{Key, KeySet};

/// A token that is not verified yet. It has no `Debug`, so that it cannot be logged.
pub(super) struct Token<'a> {
    text: &'a [u8],
    header: Header,
    pub(super) issuer: String,
}

/// The library reports an algorithm that it does not know as malformed JSON, which would not name the remedy.
fn has_accepted_algorithm(token: &[u8]) -> Option<bool> {
    let header = URL_SAFE_NO_PAD.decode(token.split(|byte| *byte == b'.').next()?);
    let header: Value = serde_json::from_slice(&header.ok()?).ok()?;
    let algorithm = header.get("alg")?.as_str()?.parse::<Algorithm>();
    Some(algorithm.is_ok_and(|algorithm| algorithm.family() != AlgorithmFamily::Hmac))
}

impl<'a> Token<'a> {
    pub(super) fn parse(password: &'a [u8]) -> Result<Self, TokenError> {
        #[derive(Deserialize)]
        struct Unverified {
            iss: String,
        }
        // A token that was read from a file often ends with a line break.
        let text = password.trim_ascii();
        if !has_accepted_algorithm(text).ok_or(TokenError::Malformed)? {
            return Err(TokenError::Algorithm);
        }
        let token = insecure_decode::<Unverified>(text).map_err(|_| TokenError::Malformed)?;
        Ok(Self {
            text,
            header: token.header,
            issuer: token.claims.iss,
        })
    }

    /// Returns the claims and the key that signed them.
    pub(super) fn verify(
        &self,
        keys: &KeySet,
        options: &OidcIssuer,
    ) -> Result<(Claims, Arc<Key>), TokenError> {
        let mut validation = Validation::new(self.header.alg);
        validation.set_required_spec_claims(&["iss", "aud", "exp"]);
        validation.set_issuer(&[&options.issuer]);
        validation.set_audience(&options.audiences);
        validation.validate_nbf = true;
        validation.leeway = options.leeway_in_s;
        let mut failure = TokenError::UnknownKey;
        for key in keys.candidates(&self.header) {
            match jsonwebtoken::decode(self.text, &key.public, &validation) {
                Ok(token) => return Ok((Claims(token.claims), Arc::clone(key))),
                Err(error) => failure = explain(error.into_kind()),
            }
            if failure != TokenError::Signature {
                break;
            }
        }
        Err(failure)
    }
}

fn explain(error: ErrorKind) -> TokenError {
    match error {
        ErrorKind::ExpiredSignature => TokenError::Expired,
        ErrorKind::ImmatureSignature => TokenError::NotYetValid,
        ErrorKind::InvalidAudience => TokenError::Audience,
        ErrorKind::InvalidIssuer => TokenError::Claim("iss".to_owned()),
        ErrorKind::MissingRequiredClaim(claim) | ErrorKind::InvalidClaimFormat(claim) => {
            TokenError::Claim(claim)
        }
        ErrorKind::InvalidToken | ErrorKind::Base64(_) | ErrorKind::Json(_) => {
            TokenError::Malformed
        }
        _ => TokenError::Signature,
    }
}
