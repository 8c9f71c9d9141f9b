//! The certificate of a peer, in the form that webpki verifies.
//!
//! webpki follows the rules of the public web, where no peer has a certificate of version 1 or with `CA:TRUE`. RFC 5280, OpenSSL
//! and Java allow both. So webpki gets such a certificate re-encoded as version 3 with `CA:FALSE`, and makes all of its checks on
//! that; only the issuer's signature is verified over the original bytes. Intermediates are never re-encoded, and what is
//! re-encoded can be no issuer.

use tokio_rustls::rustls::CertificateError;
use tokio_rustls::rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, TrustAnchor, UnixTime,
};
use webpki::{EndEntityCert, KeyUsage};

use crate::algorithms::over_original;
use crate::certificate::Certificate;
use crate::errors::{KEY_HINT, from_webpki, other};

/// The first certificate of a chain.
pub(crate) struct EndEntity<'c> {
    /// As it was sent.
    pub(crate) original: &'c [u8],
    /// As webpki takes it; it has the same key and names.
    pub(crate) der: CertificateDer<'c>,
    /// If they differ: the `tbsCertificate` of `der`, and that of `original`.
    signed: Option<(Vec<u8>, Vec<u8>)>,
}

impl<'c> EndEntity<'c> {
    pub(crate) fn new(original: &'c [u8]) -> Result<Self, CertificateError> {
        let malformed = |_| CertificateError::BadEncoding;
        let certificate = Certificate::parse(original).map_err(malformed)?;
        if let Some(key) = certificate.unsupported_key() {
            return Err(other(format!("has {key}; {KEY_HINT}")));
        }
        let is_ca = certificate.is_ca() == Some(true);
        // webpki does not read keyUsage, and `CA:TRUE` was all that kept such a key out of handshakes.
        if is_ca && !certificate.may_sign() {
            return Err(other(
                "is for signing certificates only: its keyUsage lacks digitalSignature; create one with \
                 `openssl req -x509 ... -addext keyUsage=digitalSignature -addext basicConstraints=CA:FALSE`",
            ));
        }
        let (der, signed) = if is_ca || certificate.is_version_1() {
            let new = certificate.as_version_3_end_entity().map_err(malformed)?;
            (new.der.into(), Some((new.signed, new.originally_signed)))
        } else {
            (original.into(), None)
        };
        Ok(Self {
            original,
            der,
            signed,
        })
    }

    /// Whether a valid path leads from it to one of the authorities.
    pub(crate) fn verify_path(
        &self,
        authorities: &[TrustAnchor<'_>],
        intermediates: &[CertificateDer<'_>],
        usage: KeyUsage,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let algorithms = over_original(self.signed.as_ref());
        let algorithms = algorithms.iter();
        let algorithms =
            Vec::from_iter(algorithms.map(|one| one as &dyn SignatureVerificationAlgorithm));
        EndEntityCert::try_from(&self.der)
            .map_err(from_webpki)?
            .verify_for_usage(
                &algorithms,
                authorities,
                intermediates,
                now,
                usage,
                None,
                None,
            )
            .map(drop)
            .map_err(from_webpki)
    }

    /// All checks that need no issuer: dates, purpose and extensions.
    pub(crate) fn verify_without_issuer(
        &self,
        usage: KeyUsage,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        match self.verify_path(&[], &[], usage, now) {
            // webpki looks for the issuer last; `a_certificate_in_the_truststore_must_be_valid_too` would notice another order.
            Err(CertificateError::UnknownIssuer) => Ok(()),
            verified => verified,
        }
    }

    /// Whether its `subjectAltName` has this name.
    pub(crate) fn verify_name(&self, name: &ServerName<'_>) -> Result<(), CertificateError> {
        EndEntityCert::try_from(&self.der)
            .and_then(|certificate| certificate.verify_is_valid_for_subject_name(name))
            .map_err(from_webpki)
    }
}
