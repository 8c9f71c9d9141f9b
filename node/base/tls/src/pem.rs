//! Certificates and keys from PEM files, as tools and editors save them.

use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// The text without what the parser stumbles over: indentation, files joined without a line break, and bytes that are no
/// part of PEM, such as byte order marks and the zeros of UTF-16.
fn normalized(file: &[u8]) -> String {
    let ascii = file.iter().filter(|byte| (1..0x80).contains(*byte));
    let text = String::from_iter(ascii.map(|byte| char::from(*byte)));
    let text = text.replace("----------BEGIN ", "-----\n-----BEGIN ");
    String::from_iter(
        text.split(['\r', '\n'])
            .flat_map(|line| [line.trim(), "\n"]),
    )
}

/// All certificates of the file that the option `name` gives; at least one.
pub(crate) fn certificates(
    name: &str,
    file: &[u8],
) -> Result<Vec<CertificateDer<'static>>, String> {
    let text = normalized(file);
    let hint = match CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>()
    {
        Ok(all) if !all.is_empty() => return Ok(all),
        Err(_) => "a block is truncated or corrupt",
        Ok(_) if text.contains("BEGIN PKCS7") => {
            "it is PKCS #7; `openssl pkcs7 -print_certs -in OLD -out NEW` converts it"
        }
        Ok(_) if text.contains("BEGIN TRUSTED CERTIFICATE") => {
            "it has OpenSSL's trust settings; `openssl x509 -in OLD -out NEW` removes them"
        }
        Ok(_) if text.contains("CERTIFICATE REQUEST") => {
            "it is a certificate signing request; `openssl x509 -req -in REQUEST -CA CA.pem -CAkey CA.key -days 365 -out NEW` signs it"
        }
        Ok(_) => "it has no line -----BEGIN CERTIFICATE-----",
    };
    Err(format!("the {name} is not a PEM certificate: {hint}"))
}

/// The first key of the file: PKCS #8, PKCS #1 or SEC 1.
pub(crate) fn private_key(file: &[u8]) -> Result<PrivateKeyDer<'static>, &'static str> {
    let text = normalized(file);
    // The library's error may quote a line of the file.
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|_| {
        if text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED") {
            "the key in the keyfile is encrypted; `openssl pkey -in OLD -out NEW` removes its password"
        } else {
            "the keyfile has no key in PEM format: no complete block from -----BEGIN PRIVATE KEY----- (or RSA or EC PRIVATE KEY) to its END"
        }
    })
}
