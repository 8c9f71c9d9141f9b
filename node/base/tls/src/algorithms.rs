//! Signatures: those of *ring*, and from RustCrypto the ECDSA that it lacks, which is P-521 and SHA-512.

use std::fmt;
use std::sync::Arc;

use p521::ecdsa::signature::Signer as _;
use p521::ecdsa::signature::hazmat::PrehashVerifier as _;
use p521::pkcs8::EncodePrivateKey as _;
use sha2::{Digest, Sha256, Sha384, Sha512};
use tokio_rustls::rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm,
    SubjectPublicKeyInfoDer, alg_id,
};
use tokio_rustls::rustls::sign::{Signer, SigningKey, public_key_to_spki};
use tokio_rustls::rustls::{Error, SignatureAlgorithm, SignatureScheme};
use webpki::ring;

/// All that certificates and handshakes may be signed with.
pub(crate) static ALGORITHMS: WebPkiSupportedAlgorithms = WebPkiSupportedAlgorithms {
    all: &[
        ring::ECDSA_P256_SHA256,
        ring::ECDSA_P256_SHA384,
        P256_SHA512,
        ring::ECDSA_P384_SHA256,
        ring::ECDSA_P384_SHA384,
        P384_SHA512,
        P521_SHA256,
        P521_SHA384,
        P521_SHA512,
        ring::ED25519,
        ring::RSA_PSS_2048_8192_SHA256_LEGACY_KEY,
        ring::RSA_PSS_2048_8192_SHA384_LEGACY_KEY,
        ring::RSA_PSS_2048_8192_SHA512_LEGACY_KEY,
        ring::RSA_PKCS1_2048_8192_SHA256,
        ring::RSA_PKCS1_2048_8192_SHA384,
        ring::RSA_PKCS1_2048_8192_SHA512,
        ring::RSA_PKCS1_2048_8192_SHA256_ABSENT_PARAMS,
        ring::RSA_PKCS1_2048_8192_SHA384_ABSENT_PARAMS,
        ring::RSA_PKCS1_2048_8192_SHA512_ABSENT_PARAMS,
    ],
    // In the order of preference. TLS 1.3 takes only the first of each list; in TLS 1.2 a scheme does not fix the curve.
    mapping: &[
        (
            SignatureScheme::ECDSA_NISTP384_SHA384,
            &[
                ring::ECDSA_P384_SHA384,
                ring::ECDSA_P256_SHA384,
                P521_SHA384,
            ],
        ),
        (
            SignatureScheme::ECDSA_NISTP256_SHA256,
            &[
                ring::ECDSA_P256_SHA256,
                ring::ECDSA_P384_SHA256,
                P521_SHA256,
            ],
        ),
        (
            SignatureScheme::ECDSA_NISTP521_SHA512,
            &[P521_SHA512, P384_SHA512, P256_SHA512],
        ),
        (SignatureScheme::ED25519, &[ring::ED25519]),
        (
            SignatureScheme::RSA_PSS_SHA512,
            &[ring::RSA_PSS_2048_8192_SHA512_LEGACY_KEY],
        ),
        (
            SignatureScheme::RSA_PSS_SHA384,
            &[ring::RSA_PSS_2048_8192_SHA384_LEGACY_KEY],
        ),
        (
            SignatureScheme::RSA_PSS_SHA256,
            &[ring::RSA_PSS_2048_8192_SHA256_LEGACY_KEY],
        ),
        (
            SignatureScheme::RSA_PKCS1_SHA512,
            &[ring::RSA_PKCS1_2048_8192_SHA512],
        ),
        (
            SignatureScheme::RSA_PKCS1_SHA384,
            &[ring::RSA_PKCS1_2048_8192_SHA384],
        ),
        (
            SignatureScheme::RSA_PKCS1_SHA256,
            &[ring::RSA_PKCS1_2048_8192_SHA256],
        ),
    ],
};

/// A signature algorithm whose check is a function of the public key, the message and the signature.
struct Algorithm<V> {
    public_key: AlgorithmIdentifier,
    signature: AlgorithmIdentifier,
    verify: V,
}

type Verify = fn(&[u8], &[u8], &[u8]) -> Result<(), InvalidSignature>;

macro_rules! ecdsa {
    ($name:ident: $library:ident, $curve:ident, $digest:ident, $hash:ident) => {
        const $name: &dyn SignatureVerificationAlgorithm = &Algorithm::<Verify> {
            public_key: alg_id::$curve,
            signature: alg_id::$hash,
            verify: |key, message, signature| {
                let verified =
                    $library::ecdsa::Signature::from_der(signature).and_then(|signature| {
                        $library::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                            .verify_prehash(&<$digest as Digest>::digest(message), &signature)
                    });
                verified.map_err(|_| InvalidSignature)
            },
        };
    };
}

ecdsa!(P256_SHA512: p256, ECDSA_P256, Sha512, ECDSA_SHA512);
ecdsa!(P384_SHA512: p384, ECDSA_P384, Sha512, ECDSA_SHA512);
ecdsa!(P521_SHA256: p521, ECDSA_P521, Sha256, ECDSA_SHA256);
ecdsa!(P521_SHA384: p521, ECDSA_P521, Sha384, ECDSA_SHA384);
ecdsa!(P521_SHA512: p521, ECDSA_P521, Sha512, ECDSA_SHA512);

impl<V> fmt::Debug for Algorithm<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Algorithm")
            .field(&self.public_key)
            .field(&self.signature)
            .finish()
    }
}

impl<V> SignatureVerificationAlgorithm for Algorithm<V>
where
    V: Fn(&[u8], &[u8], &[u8]) -> Result<(), InvalidSignature> + Send + Sync,
{
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        (self.verify)(public_key, message, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.public_key
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.signature
    }
}

/// All algorithms, for a path whose first certificate may be re-encoded. `signed` holds the re-encoded and the original
/// `tbsCertificate`: a signature over the former is verified over the latter, and any other one as it is.
pub(crate) fn over_original(
    signed: Option<&(Vec<u8>, Vec<u8>)>,
) -> Vec<impl SignatureVerificationAlgorithm> {
    Vec::from_iter(ALGORITHMS.all.iter().map(|inner| Algorithm {
        public_key: inner.public_key_alg_id(),
        signature: inner.signature_alg_id(),
        verify: move |key: &[u8], message: &[u8], signature: &[u8]| {
            let message = match signed {
                Some((reencoded, original)) if reencoded == message => original,
                _ => message,
            };
            inner.verify_signature(key, message, signature)
        },
    }))
}

/// What signs with this key; `None` if it is of no supported kind.
pub(crate) fn signing_key(
    provider: &CryptoProvider,
    key: &PrivateKeyDer<'_>,
) -> Option<Arc<dyn SigningKey>> {
    let load = |key: &PrivateKeyDer<'_>| provider.key_provider.load_private_key(key.clone_key());
    if let Ok(key) = load(key) {
        return Some(key);
    }
    // Java leaves the public key out, and *ring* does not compute it.
    let der = key.secret_der();
    let completed = if let Ok(key) = p256::SecretKey::from_der(der) {
        key.to_pkcs8_der()
    } else if let Ok(key) = p384::SecretKey::from_der(der) {
        key.to_pkcs8_der()
    } else {
        let key = p521::SecretKey::from_der(der).ok()?;
        return Some(Arc::new(P521Key(key.into())));
    };
    load(&PrivateKeyDer::Pkcs8(completed.ok()?.as_bytes().into())).ok()
}

/// Its `Debug` shows no secret.
#[derive(Clone, Debug)]
struct P521Key(p521::ecdsa::SigningKey);

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered
            .contains(&self.scheme())
            .then(|| Box::new(self.clone()) as _)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        let point = self.0.verifying_key().to_sec1_point(false);
        Some(public_key_to_spki(&alg_id::ECDSA_P521, point))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature: Result<p521::ecdsa::DerSignature, _> = self.0.try_sign(message);
        let signature = signature.map_err(|error| Error::General(error.to_string()))?;
        Ok(signature.as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}
