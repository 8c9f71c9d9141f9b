//! Whom a node trusts: authorities, and single certificates.

use tokio_rustls::rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use tokio_rustls::rustls::{CertificateError, DistinguishedName};
use webpki::KeyUsage;

use crate::certificate::Certificate;
use crate::end_entity::EndEntity;
use crate::errors::KEY_HINT;
use crate::pem;

/// The certificates of the option `truststore`.
#[derive(Debug)]
pub struct Truststore {
    /// Each is accepted from whoever has its key.
    certificates: Vec<CertificateDer<'static>>,
    /// Those that may sign others.
    authorities: Vec<TrustAnchor<'static>>,
    /// Of all; a client with several certificates chooses by them.
    pub(crate) subjects: Vec<DistinguishedName>,
}

impl Truststore {
    /// Reads a file in PEM.
    ///
    /// # Errors
    /// It has a damaged certificate, or none that can be used.
    pub fn from_pem(file: &[u8]) -> Result<Self, String> {
        let certificates = pem::certificates("truststore", file)?;
        let (mut authorities, mut subjects, mut unsupported) = (Vec::new(), Vec::new(), Vec::new());
        for (der, number) in certificates.iter().zip(1..) {
            let (Ok(certificate), Ok(anchor)) = (
                Certificate::parse(der),
                webpki::anchor_from_trusted_cert(der),
            ) else {
                return Err(format!(
                    "certificate {number} of the truststore is malformed; `openssl storeutl -noout -text -certs FILE` lists them"
                ));
            };
            unsupported.extend(certificate.unsupported_key());
            subjects.push(DistinguishedName::in_sequence(&anchor.subject));
            // Else a client whose own certificate is listed here could sign one with any name. Old roots cannot say what they are.
            let is_authority = certificate.is_ca().unwrap_or(certificate.is_self_issued());
            if is_authority {
                authorities.push(anchor.to_owned());
            }
        }
        match unsupported.first() {
            Some(key) if unsupported.len() == certificates.len() => Err(format!(
                "no certificate of the truststore can be used: the first has {key}; {KEY_HINT}"
            )),
            _ => Ok(Self {
                certificates,
                authorities,
                subjects,
            }),
        }
    }

    /// Whether a client that has the key of this certificate, in DER, would be accepted now.
    #[must_use]
    pub fn accepts_client(&self, certificate: &[u8]) -> bool {
        EndEntity::new(certificate)
            .and_then(|own| self.verify(&own, &[], KeyUsage::client_auth(), UnixTime::now()))
            .is_ok()
    }

    pub(crate) fn verify(
        &self,
        certificate: &EndEntity<'_>,
        intermediates: &[CertificateDer<'_>],
        usage: KeyUsage,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let mut listed = self.certificates.iter();
        if listed.any(|listed| listed.as_ref() == certificate.original) {
            certificate.verify_without_issuer(usage, now)
        } else {
            certificate.verify_path(&self.authorities, intermediates, usage, now)
        }
    }
}
