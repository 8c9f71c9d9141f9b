//! What a node makes of its files at the start.

use node_env::{Rng as _, SeededRng};

use super::{Files, assert_rejected, read};
use crate::{Truststore, pem};

#[test]
fn what_peers_would_refuse_is_refused_at_the_start_with_a_command() {
    for (certificate, key, cause) in [
        ("plain", "other", "does not fit"),
        ("v1", "rsa", "does not fit"),
        ("plain", "p521", "does not fit"),
        ("rsa1024", "rsa1024", "RSA key of 1024 bits"),
        ("rsa-pss", "rsa-pss", "RSA-PSS"),
        ("k256", "k256", "curve"),
        ("plain", "encrypted", "is encrypted"),
        ("plain", "encrypted-sec1", "is encrypted"),
    ] {
        let files = Files::new(certificate, key, "ca");
        for started in [files.for_clients().map(drop), files.for_nodes().map(drop)] {
            let why = assert_rejected(started, cause, certificate);
            assert!(why.contains("`openssl "), "{why}");
            assert_eq!(why.contains("does not fit"), cause == "does not fit");
        }
    }
    let weak = Files::new("of-weak-ca", "p256", "weak-ca");
    assert_rejected(weak.for_nodes(), "RSA key of 1024 bits", "weak-ca");
    assert!(
        Files::new("plain", "p256", "weak-ca ca")
            .for_nodes()
            .is_ok()
    );
}

#[test]
fn nodes_ask_more_of_their_own_certificate_than_the_port_for_clients() {
    for (certificate, key, cause) in [
        ("v1-expired", "p256", "expired at 2020-01-02"),
        ("self-expired", "p256", "expired at 2020-01-02"),
        ("v1-future", "p256", "not valid before 2120-01-01"),
        ("v1-sha1", "p256", "SHA-1"),
        ("twin-ca", "other", "lacks digitalSignature"),
        ("server-only", "p256", "lacks clientAuth"),
        ("client-only", "p256", "lacks serverAuth"),
        ("pss-long-salt", "p256", "rsa_pss_saltlen:digest"),
        ("of-plain plain", "other", "not a CA"),
    ] {
        let files = Files::new(certificate, key, "ca v1-root");
        assert!(files.for_clients().is_ok(), "{certificate}");
        let why = assert_rejected(files.for_nodes(), cause, certificate);
        assert!(why.contains("`openssl "), "{why}");
    }
}

#[test]
fn a_node_knows_whether_its_certificate_names_its_address() {
    for (certificate, last, is_named) in [("self", 1, true), ("self", 2, false), ("v1", 1, false)] {
        let node = Files::new(certificate, "p256", "ca self")
            .for_nodes()
            .unwrap();
        let checked = node.check_own_address([127, 0, 0, last].into());
        assert_eq!(checked.is_ok(), is_named, "{certificate}");
    }
}

#[test]
fn keys_are_read_in_all_their_encodings() {
    for (certificate, key) in [
        ("v1-rsa", "rsa-pkcs1"),
        ("plain", "p256-sec1"),
        ("p521", "p521-sec1"),
        ("plain", "p256-java"),
        ("p384", "p384-java"),
        ("p521", "p521-java"),
    ] {
        let started = Files::new(certificate, key, "ca").for_clients();
        assert_eq!(started.err(), None, "{key}");
    }
}

#[test]
fn a_chain_is_sent_in_order_whatever_its_file_says() {
    let ordered = read("v1-of-intermediate last-ca ca", "pem");
    let ordered = pem::certificates("certificate", &ordered).unwrap();
    for order in [
        "ca last-ca v1-of-intermediate",
        "v1-of-intermediate ca last-ca",
    ] {
        let identity = Files::new(order, "p256", "ca").credentials().identity();
        assert_eq!(identity.unwrap().0.cert, ordered, "{order}");
    }
}

#[test]
fn pem_is_read_as_tools_and_editors_save_it() {
    let clean = [read("p256", "key"), read("plain ca", "pem")].concat();
    let text = String::from_utf8(clean.clone()).unwrap();
    let before_each = |prefix: &str| text.replace("-----BEGIN", &format!("{prefix}-----BEGIN"));
    let utf_16 = format!("\u{feff}{text}");
    let saved = [
        text.replace('\n', "\r\n"),
        text.replace('\n', "\r"),
        text.replace('\n', " \t\n  "),
        text.replace("-----\n-----", "----------"),
        text.trim_end().to_owned(),
        before_each("\u{feff}"),
        before_each("Bag Attributes\n    friendlyName: Zürich\nsubject=CN = node\n"),
    ];
    let utf_16 = Vec::from_iter(utf_16.encode_utf16().flat_map(u16::to_le_bytes));
    let contents = |file: &[u8]| (pem::certificates("file", file), pem::private_key(file));
    assert_eq!(contents(&clean).0.unwrap().len(), 2);
    for file in saved.map(String::into_bytes).into_iter().chain([utf_16]) {
        assert_eq!(contents(&file), contents(&clean));
    }
    for (file, cause) in [
        (before_each("# "), "no line"),
        (text[..text.len() - 40].to_owned(), "truncated"),
        (text.replace("CERTIFICATE", "PKCS7"), "openssl pkcs7"),
        (text.replace(" CERT", " TRUSTED CERT"), "openssl x509"),
    ] {
        assert_rejected(contents(file.as_bytes()).0, cause, cause);
    }
}

/// Whatever re-encoding replaces or drops must still be covered by the signature.
#[test]
fn no_byte_of_a_certificate_can_be_changed() {
    let truststore = Truststore::from_pem(&read("ca self", "pem")).unwrap();
    let mut rng = SeededRng::new(1);
    for name in ["v1", "ca-true", "self"] {
        let der = pem::certificates(name, &read(name, "pem")).unwrap()[0].to_vec();
        assert!(truststore.accepts_client(&der), "{name}");
        for at in 0..der.len() {
            let mut changed = der.clone();
            changed[at] ^= u8::try_from(rng.between(1, 255)).unwrap();
            assert!(!truststore.accepts_client(&changed), "{name} at {at}");
            assert!(!truststore.accepts_client(&der[..at]), "{name} up to {at}");
        }
        assert!(!truststore.accepts_client(&[&der[..], &[0]].concat()));
    }
}
