//! The libraries' errors as messages with a remedy. Nothing that a peer has written is quoted.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio_rustls::rustls::pki_types::UnixTime;
use tokio_rustls::rustls::{
    AlertDescription, CertificateError, Error, ExtendedKeyPurpose, OtherError, PeerIncompatible,
};
use webpki::KeyUsage;
use x509_cert::der::DateTime;

/// Why credentials cannot be used; it shows nothing of them.
pub type TlsError = Box<dyn std::error::Error + Send + Sync>;

pub(crate) const KEY_HINT: &str = "supported are RSA (2048, 3072 or 4096 bits), P-256, P-384, P-521 and Ed25519: generate a key with \
    `openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out NEW.key`, and issue a certificate for it";
pub(crate) const SIGNATURE_HINT: &str = "sign it again: `openssl x509 -x509toreq -copy_extensions copy -in OLD -key KEYFILE | \
    openssl x509 -req -copy_extensions copy -sha256 -CA CA.pem -CAkey CA.key -days 365 -out NEW`";

/// A flaw that rustls has no name for; the text continues "the certificate".
pub(crate) fn other(text: impl Into<TlsError>) -> CertificateError {
    CertificateError::Other(OtherError(Arc::from(text.into())))
}

/// The error of rustls, which chooses the alert for the peer.
pub(crate) fn from_webpki(error: webpki::Error) -> CertificateError {
    use webpki::Error as Webpki;
    match error {
        Webpki::BadDer | Webpki::BadDerTime | Webpki::TrailingData(_) => {
            CertificateError::BadEncoding
        }
        Webpki::CertExpired { time, not_after } => {
            CertificateError::ExpiredContext { time, not_after }
        }
        Webpki::CertNotValidYet { time, not_before } => {
            CertificateError::NotValidYetContext { time, not_before }
        }
        Webpki::InvalidCertValidity => CertificateError::Expired,
        Webpki::UnknownIssuer => CertificateError::UnknownIssuer,
        Webpki::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        Webpki::UnsupportedCriticalExtension => CertificateError::UnhandledCriticalExtension,
        Webpki::CertNotValidForName(names) => CertificateError::NotValidForNameContext {
            expected: names.expected,
            presented: names.presented,
        },
        Webpki::RequiredEkuNotFoundContext(usages) => CertificateError::InvalidPurposeContext {
            required: if usages.required == KeyUsage::client_auth() {
                ExtendedKeyPurpose::ClientAuth
            } else {
                ExtendedKeyPurpose::ServerAuth
            },
            presented: Vec::new(),
        },
        Webpki::UnsupportedSignatureAlgorithmContext(_)
        | Webpki::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => other(format!(
            "or an intermediate has a weak or unsupported signature (SHA-1, MD5, RSA-PSS without \
             `-sigopt rsa_pss_saltlen:digest`, or an issuer with an unsupported key); {SIGNATURE_HINT}"
        )),
        Webpki::EndEntityUsedAsCa | Webpki::UnsupportedCertVersion => other(
            "has an intermediate that is not a CA (X.509 version 1, or without CA:TRUE); reissue that with \
             `openssl req -x509 ... -addext basicConstraints=critical,CA:TRUE`",
        ),
        Webpki::PathLenConstraintViolated | Webpki::MaximumPathDepthExceeded => other(
            "has more intermediates than an authority's pathlen allows, or more than six; have it issued closer to the root",
        ),
        Webpki::NameConstraintViolation => other(
            "has a name that the nameConstraints of an authority forbid; `openssl x509 -noout -text -in CA.pem` shows them",
        ),
        error => other(format!(
            "is invalid ({error}); `openssl verify -x509_strict -CAfile TRUSTSTORE CERTIFICATE` may give details"
        )),
    }
}

fn date(time: UnixTime) -> String {
    DateTime::from_unix_duration(Duration::from_secs(time.as_secs()))
        .map_or_else(|_| "an unknown date".to_owned(), |date| date.to_string())
}

/// What is wrong with a certificate; the text continues "the certificate".
pub(crate) fn describe(error: &CertificateError) -> String {
    let renew = format!(
        "{SIGNATURE_HINT}, or `openssl x509 -in OLD -key KEYFILE -days 365 -out NEW` if it is self-signed"
    );
    match error {
        CertificateError::BadEncoding => {
            "is malformed; `openssl x509 -noout -text -in CERTIFICATE` shows its contents".to_owned()
        }
        CertificateError::Expired => format!("has a validity period that ends before it begins; {renew}"),
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("or an intermediate has expired at {}; {renew}", date(*not_after))
        }
        CertificateError::NotValidYetContext { time, not_before } => format!(
            "or an intermediate is not valid before {}, and this node's clock says {}; set the clock, wait, or {renew}",
            date(*not_before),
            date(*time)
        ),
        CertificateError::UnknownIssuer => "is neither in the truststore nor signed by an authority in it; add either to the truststore, or append the missing intermediates to the certificate file"
            .to_owned(),
        CertificateError::BadSignature => "has a bad signature: an authority of that name in the truststore has a different or a weak key, \
            or the private key is not that of the certificate; check with `openssl verify -auth_level 2 -CAfile TRUSTSTORE CERTIFICATE`"
            .to_owned(),
        CertificateError::UnhandledCriticalExtension => "or an intermediate has an unknown critical extension; reissue it without that extension; \
            `openssl x509 -noout -text -in CERTIFICATE` shows them"
            .to_owned(),
        CertificateError::NotValidForNameContext { expected, .. } => format!(
            "does not name the address {0}, as require_endpoint_verification requires; create one with \
             `openssl req -x509 ... -addext subjectAltName=IP:{0}`",
            expected.to_str()
        ),
        CertificateError::InvalidPurposeContext { required, .. } => format!(
            "or an intermediate lacks {} in its extendedKeyUsage; internode TLS needs both: create one with \
             `openssl req -x509 ... -addext extendedKeyUsage=serverAuth,clientAuth`",
            if *required == ExtendedKeyPurpose::ClientAuth { "clientAuth" } else { "serverAuth" }
        ),
        CertificateError::Other(text) => text.to_string(),
        error => format!("is invalid: {error}"),
    }
}

fn describe_alert(alert: AlertDescription) -> Option<&'static str> {
    Some(match alert {
        AlertDescription::UnknownCA => {
            "the peer does not trust this node's certificate; add that or its authority to the peer's truststore"
        }
        AlertDescription::CertificateExpired => {
            "the peer considers this node's certificate expired or not yet valid; renew it, or correct the peer's clock"
        }
        AlertDescription::UnsupportedCertificate => {
            "the peer rejected the purpose of this node's certificate; check its extendedKeyUsage"
        }
        AlertDescription::BadCertificate
        | AlertDescription::CertificateUnknown
        | AlertDescription::DecryptError => {
            "the peer rejected this node's certificate, see its log for the cause: it may not trust the authority, expect another name in \
             subjectAltName, or be a node of an older version, which accepts neither X.509 version 1, CA:TRUE nor P-521"
        }
        AlertDescription::CertificateRequired => {
            "the peer requires a certificate of a type that this node does not have"
        }
        AlertDescription::HandshakeFailure | AlertDescription::ProtocolVersion => {
            "the peer shares no protocol version, cipher suite or key type with this node; compare accepted_protocols and cipher_suites"
        }
        _ => return None,
    })
}

fn describe_handshake(error: &Error) -> Option<String> {
    let text = match error {
        Error::InvalidCertificate(error) => {
            return Some(format!("the peer's certificate {}", describe(error)));
        }
        Error::AlertReceived(alert) => describe_alert(*alert)?,
        Error::NoCertificatesPresented => {
            "the peer presented no certificate, but one is required; configure it with a key and a certificate that the truststore covers"
        }
        Error::PeerIncompatible(PeerIncompatible::NoSignatureSchemesInCommon) => {
            "the peer does not support this node's key type; upgrade it, or use an RSA or P-256 key"
        }
        Error::PeerIncompatible(PeerIncompatible::NoKxGroupsInCommon) => {
            "the peer offers no supported key exchange; configure it to use X25519, P-256 or P-384"
        }
        Error::PeerIncompatible(_) => {
            "the peer shares no protocol version, cipher suite or key type with this node; it needs TLSv1.3, or TLSv1.2 with \
             ECDHE and GCM or CHACHA20, within accepted_protocols and cipher_suites"
        }
        _ => return None,
    };
    Some(text.to_owned())
}

/// An error of an encrypted connection with its cause and remedy; any other as it is.
///
/// In TLS 1.3 the end that dials hears that it is rejected only when it reads, after its handshake.
#[must_use]
pub fn explain_error(error: io::Error) -> io::Error {
    let text = error
        .get_ref()
        .and_then(|inner| describe_handshake(inner.downcast_ref()?));
    match text {
        Some(text) => io::Error::new(error.kind(), text),
        None => error,
    }
}
