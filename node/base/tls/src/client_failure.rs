//! Why a client's connection has failed, for the commands that choose a remedy in terms of their own flags.

use std::io;

use tokio_rustls::rustls::{AlertDescription, CertificateError, Error};

/// The cause of an error of [`CqlClientTls`](crate::CqlClientTls) or [`HttpsTls`](crate::HttpsTls).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientFailure {
    /// No trusted authority has signed the server's certificate.
    Untrusted,
    /// The server's certificate is for another name.
    WrongName,
    /// The server's certificate has expired, or is not valid yet.
    OutsideValidity,
    /// The server's certificate has another flaw.
    InvalidCertificate,
    /// The server has presented no certificate.
    NoCertificate,
    /// The server has sent the alert `handshake_failure`, which gives no reason.
    HandshakeFailure,
    /// The server has sent the fatal alert of this name.
    Alert(String),
    /// The socket has failed, or the server does not speak TLS.
    Other,
}

impl ClientFailure {
    /// Classifies an error of the handshake, or of a later read: in TLS 1.3, a client learns only then that it is rejected.
    #[must_use]
    pub fn of(error: &io::Error) -> Self {
        match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(Error::InvalidCertificate(flaw)) => Self::of_certificate(flaw),
            Some(Error::NoCertificatesPresented) => Self::NoCertificate,
            Some(Error::AlertReceived(AlertDescription::HandshakeFailure)) => {
                Self::HandshakeFailure
            }
            Some(Error::AlertReceived(alert)) => Self::Alert(format!("{alert:?}")),
            _ => Self::Other,
        }
    }

    fn of_certificate(flaw: &CertificateError) -> Self {
        match flaw {
            CertificateError::UnknownIssuer | CertificateError::BadSignature => Self::Untrusted,
            // A self-signed certificate usually has `CA:TRUE`, which is checked before its issuer.
            CertificateError::Other(other)
                if matches!(
                    other.0.downcast_ref(),
                    Some(webpki::Error::CaUsedAsEndEntity)
                ) =>
            {
                Self::Untrusted
            }
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                Self::WrongName
            }
            CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYetContext { .. } => Self::OutsideValidity,
            _ => Self::InvalidCertificate,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::errors::other;

    #[test]
    fn the_cause_is_found_inside_the_error_of_the_socket() {
        let of =
            |error: Error| ClientFailure::of(&io::Error::new(io::ErrorKind::InvalidData, error));
        assert_eq!(
            of(other(webpki::Error::CaUsedAsEndEntity).into()),
            ClientFailure::Untrusted
        );
        assert_eq!(
            of(other(webpki::Error::EndEntityUsedAsCa).into()),
            ClientFailure::InvalidCertificate
        );
        assert_eq!(
            of(Error::AlertReceived(AlertDescription::CertificateRequired)),
            ClientFailure::Alert("CertificateRequired".to_owned())
        );
        assert_eq!(
            ClientFailure::of(&io::Error::other("UnknownIssuer")),
            ClientFailure::Other
        );
    }
}
