//! The signature keys in a JSON Web Key Set (RFC 7517), each with the algorithms that it may verify.

use std::sync::Arc;

use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, KeyOperations, PublicKeyUse};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind, Header};
use serde::Deserialize as _;
use serde_json::Value;

/// A token without a key ID costs at most this many verifications.
const CANDIDATES_MAX: usize = 8;

pub(super) const NO_USABLE_KEY: &str = "the key set has no usable key; it needs a public signature key of RSA with 2048 to 8192 bits, P-256, P-384 or Ed25519";

#[derive(Debug)]
pub(super) struct Key {
    id: Option<String>,
    algorithms: Vec<Algorithm>,
    parameters: AlgorithmParameters,
    pub(super) public: DecodingKey,
}

/// The algorithms that suit a key's type and size. The library checks no size, and panics on a short Ed25519 key.
fn algorithms_of(parameters: &AlgorithmParameters, key: &DecodingKey) -> &'static [Algorithm] {
    let curve = match parameters {
        AlgorithmParameters::EllipticCurve(key) => Some(&key.curve),
        AlgorithmParameters::OctetKeyPair(key) => Some(&key.curve),
        _ => None,
    };
    let bytes = match key.kind() {
        DecodingKeyKind::SecretOrDer(point) => point.len(),
        DecodingKeyKind::RsaModulusExponent { e, .. } if !(1..=8).contains(&e.len()) => 0,
        DecodingKeyKind::RsaModulusExponent { n, .. } => {
            n.iter().skip_while(|byte| **byte == 0).count()
        }
    };
    match (key.family(), curve, bytes) {
        (AlgorithmFamily::Rsa, None, 256..=1024) => AlgorithmFamily::Rsa.algorithms(),
        (AlgorithmFamily::Ec, Some(EllipticCurve::P256), 65) => &[Algorithm::ES256],
        (AlgorithmFamily::Ec, Some(EllipticCurve::P384), 97) => &[Algorithm::ES384],
        (AlgorithmFamily::Ed, Some(EllipticCurve::Ed25519), 32) => &[Algorithm::EdDSA],
        _ => &[],
    }
}

/// Some issuers write absent members as null, or numbers in padded or standard Base64, which the library rejects.
fn normalized(entry: &Value) -> Option<Value> {
    let mut members = entry.as_object()?.clone();
    members.retain(|_, value| !value.is_null());
    for name in ["n", "e", "x", "y"] {
        if let Some(Value::String(number)) = members.get_mut(name) {
            *number = number
                .trim_end_matches('=')
                .replace('+', "-")
                .replace('/', "_");
        }
    }
    Some(Value::Object(members))
}

impl Key {
    fn usable(entry: &Value) -> Option<Self> {
        let entry = normalized(entry)?;
        let jwk = Jwk::deserialize(&entry).ok()?;
        let public = DecodingKey::from_jwk(&jwk).ok()?;
        let mut algorithms = algorithms_of(&jwk.algorithm, &public).to_vec();
        let common = jwk.common;
        if let Some(only) = common.key_algorithm {
            algorithms.retain(|algorithm| Algorithm::try_from(only) == Ok(*algorithm));
        }
        let verifies = matches!(common.public_key_use, None | Some(PublicKeyUse::Signature))
            && common
                .key_operations
                .is_none_or(|all| all.contains(&KeyOperations::Verify));
        // Anybody can sign with a key whose private part is published.
        let is_public = entry.get("d").is_none();
        (verifies && is_public && !algorithms.is_empty()).then_some(Self {
            id: common.key_id,
            algorithms,
            parameters: jwk.algorithm,
            public,
        })
    }
}

#[derive(Debug)]
pub(super) struct KeySet(Vec<Arc<Key>>);

impl KeySet {
    /// Skips the keys that it cannot use, since issuers also publish keys for encryption and for newer algorithms.
    pub(super) fn parse(json: &[u8]) -> Result<Self, String> {
        let set: Value = serde_json::from_slice(json)
            .map_err(|error| format!("the key set is not JSON: {error}"))?;
        let entries = set.get("keys").and_then(Value::as_array);
        let entries = entries
            .ok_or("the key set has no list `keys`; use the document at the issuer's `jwks_uri`")?;
        Ok(Self(
            entries
                .iter()
                .filter_map(Key::usable)
                .map(Arc::new)
                .collect(),
        ))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, key: &Key) -> bool {
        self.0.iter().any(|own| own.parameters == key.parameters)
    }

    /// The keys that may have signed a token with this header.
    pub(super) fn candidates(&self, header: &Header) -> impl Iterator<Item = &Arc<Key>> {
        self.0
            .iter()
            .filter(|key| header.kid.is_none() || key.id.is_none() || key.id == header.kid)
            .filter(|key| key.algorithms.contains(&header.alg))
            .take(CANDIDATES_MAX)
    }
}
