//! A node's own key and certificates, checked at the start for what its peers would reject.

use std::sync::Arc;

use tokio_rustls::rustls::CertificateError;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use webpki::KeyUsage;

use crate::algorithms::signing_key;
use crate::certificate::Certificate;
use crate::end_entity::EndEntity;
use crate::errors::{KEY_HINT, SIGNATURE_HINT, describe};
use crate::pem;
use crate::truststore::Truststore;

/// A key, its certificate, and the issuers of that in their order.
pub(crate) struct Identity(pub(crate) Arc<CertifiedKey>);

fn rejection(error: CertificateError) -> String {
    format!("the certificate {}", describe(&error))
}

impl Identity {
    /// From files in PEM. The certificates may stand in any order.
    pub(crate) fn new(
        provider: &CryptoProvider,
        certificates: &[u8],
        key: &[u8],
    ) -> Result<Self, String> {
        let key = signing_key(provider, &pem::private_key(key)?);
        let all = pem::certificates("certificate", certificates)?;
        let parsed = all.iter().map(|der| Ok((der, Certificate::parse(der)?)));
        let mut rest = parsed
            .collect::<x509_cert::der::Result<Vec<_>>>()
            .map_err(|_| rejection(CertificateError::BadEncoding))?;
        let Some(key) = key else {
            let kind = rest.iter().find_map(|(_, one)| one.unsupported_key());
            let kind = kind.as_deref().unwrap_or("a key that cannot be used");
            return Err(format!("the keyfile has {kind}; {KEY_HINT}"));
        };
        let mut next = key
            .public_key()
            .and_then(|public| rest.iter().position(|(_, one)| one.has_key(&public)));
        if next.is_none() {
            return Err(
                "the keyfile does not fit the certificate: `openssl pkey -pubout -in KEYFILE` and \
                 `openssl x509 -noout -pubkey -in CERTIFICATE` must print the same key"
                    .to_owned(),
            );
        }
        let mut chain = Vec::new();
        while let Some(position) = next {
            let (der, last) = rest.remove(position);
            chain.push(der.clone());
            next = rest
                .iter()
                .position(|(_, one)| one.subject() == last.issuer());
        }
        chain.extend(rest.into_iter().map(|(der, _)| der.clone()));
        Ok(Self(Arc::new(CertifiedKey::new(chain, key))))
    }

    /// What shows it to every peer.
    pub(crate) fn resolver(&self) -> Arc<SingleCertAndKey> {
        Arc::new(Arc::clone(&self.0).into())
    }

    fn chain(&self) -> Result<(EndEntity<'_>, &[CertificateDer<'static>]), String> {
        let Some((own, issuers)) = self.0.cert.split_first() else {
            unreachable!("an identity has at least one certificate")
        };
        Ok((EndEntity::new(own).map_err(rejection)?, issuers))
    }

    /// Nobody relies on the signature of a certificate that signs itself.
    fn check_signature(own: &EndEntity<'_>) -> Result<(), String> {
        let is_weak = |own: Certificate<'_>| own.has_weak_signature() && !own.is_self_issued();
        if Certificate::parse(own.original).is_ok_and(is_weak) {
            return Err(format!(
                "the certificate is signed with SHA-1 or MD5, which can be forged; {SIGNATURE_HINT}"
            ));
        }
        Ok(())
    }

    /// Says why clients that verify it will reject it. The node relies on nothing in it, and must come back after a crash
    /// also if it has expired meanwhile.
    pub(crate) fn check_for_clients(&self) -> Result<(), String> {
        let (own, _) = self.chain()?;
        Self::check_signature(&own)?;
        own.verify_without_issuer(KeyUsage::server_auth(), UnixTime::now())
            .map_err(rejection)
    }

    /// Verifies it as a node with the same truststore will, at both ends of a connection.
    pub(crate) fn check_for_nodes(&self, truststore: &Truststore) -> Result<(), String> {
        let (own, issuers) = self.chain()?;
        Self::check_signature(&own)?;
        // A root counts only in a truststore; here it could only hide that it is missing there.
        let is_root = |der: &[u8]| Certificate::parse(der).is_ok_and(|one| one.is_self_issued());
        let issuers = Vec::from_iter(issuers.iter().filter(|der| !is_root(der)).cloned());
        let mut distrust = None;
        for usage in [KeyUsage::server_auth(), KeyUsage::client_auth()] {
            match truststore.verify(&own, &issuers, usage, UnixTime::now()) {
                // Each node may list only the others.
                Err(error @ (CertificateError::UnknownIssuer | CertificateError::BadSignature)) => {
                    distrust = Some(rejection(error));
                }
                verified => verified.map_err(rejection)?,
            }
        }
        if let Some(why) = distrust {
            tracing::warn!(
                why,
                "nodes with the same truststore will reject this node's certificate"
            );
        }
        Ok(())
    }

    pub(crate) fn check_name(&self, name: &ServerName<'_>) -> Result<(), String> {
        self.chain()?.0.verify_name(name).map_err(rejection)
    }
}
