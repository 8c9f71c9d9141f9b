//! A certificate split into its fields, which stay encoded.
//!
//! A full parser rejects certificates in use, for their serial numbers or the identifiers of private extensions.

use tokio_rustls::rustls::pki_types::alg_id;
use x509_cert::der::asn1::{AnyRef, BitStringRef, UintRef};
use x509_cert::der::oid::AssociatedOid;
use x509_cert::der::oid::db::rfc5912;
use x509_cert::der::{self, Decode as _, Encode as _, Tag, TagNumber, Tagged as _};
use x509_cert::ext::pkix::{BasicConstraints, KeyUsage};
use x509_cert::name::Name;

const VERSION: Tag = explicit(0);
const EXTENSIONS: Tag = explicit(3);

const fn explicit(number: u32) -> Tag {
    Tag::ContextSpecific {
        constructed: true,
        number: TagNumber(number),
    }
}

/// The fields of RFC 5280, 4.1. Nothing of them is verified.
pub(crate) struct Certificate<'c> {
    /// `tbsCertificate`, which the signature covers.
    signed: AnyRef<'c>,
    algorithm: AnyRef<'c>,
    signature: AnyRef<'c>,
    /// Version 1 has none, and no extensions.
    version: Option<AnyRef<'c>>,
    /// Serial number, algorithm, issuer, validity, subject and public key.
    fields: [AnyRef<'c>; 6],
    /// Each has an identifier, perhaps `critical`, and a value.
    extensions: Vec<Vec<AnyRef<'c>>>,
}

/// A certificate that is encoded anew, and so no longer matches its signature.
pub(crate) struct Reencoded {
    pub(crate) der: Vec<u8>,
    /// The `tbsCertificate` in `der`.
    pub(crate) signed: Vec<u8>,
    /// The one that the issuer has signed.
    pub(crate) originally_signed: Vec<u8>,
}

impl<'c> Certificate<'c> {
    pub(crate) fn parse(der: &'c [u8]) -> der::Result<Self> {
        let malformed = || Err(Tag::Sequence.value_error().into());
        let [signed, algorithm, signature] = *Vec::<AnyRef<'c>>::from_der(der)? else {
            return malformed();
        };
        let all: Vec<AnyRef<'c>> = sequence(signed)?;
        let (version, rest) = match all.split_first() {
            Some((first, rest)) if first.tag() == VERSION => (Some(*first), rest),
            _ => (None, all.as_slice()),
        };
        let (fields, extensions) = match rest.split_first_chunk() {
            Some((fields, [])) => (*fields, Vec::new()),
            Some((fields, [last])) if version.is_some() && last.tag() == EXTENSIONS => {
                (*fields, Vec::from_der(last.value())?)
            }
            _ => return malformed(),
        };
        Ok(Self {
            signed,
            algorithm,
            signature,
            version,
            fields,
            extensions,
        })
    }

    pub(crate) fn issuer(&self) -> &'c [u8] {
        self.fields[2].value()
    }

    pub(crate) fn subject(&self) -> &'c [u8] {
        self.fields[4].value()
    }

    pub(crate) fn subject_name(&self) -> der::Result<Name> {
        Name::from_der(&self.fields[4].to_der()?)
    }

    pub(crate) fn is_self_issued(&self) -> bool {
        self.issuer() == self.subject()
    }

    pub(crate) fn is_version_1(&self) -> bool {
        self.version.is_none()
    }

    /// Whether this is its `SubjectPublicKeyInfo`.
    pub(crate) fn has_key(&self, public_key: &[u8]) -> bool {
        AnyRef::from_der(public_key) == Ok(self.fields[5])
    }

    /// The encoded value of an extension.
    pub(crate) fn extension<T: AssociatedOid>(&self) -> Option<&'c [u8]> {
        let extension = self.extensions.iter().find(|one| is::<T>(one))?;
        extension.last().map(|value| value.value())
    }

    /// What its `basicConstraints` say, if it has any.
    pub(crate) fn is_ca(&self) -> Option<bool> {
        let constraints = BasicConstraints::from_der(self.extension::<BasicConstraints>()?);
        Some(constraints.ok()?.ca)
    }

    /// Whether its `keyUsage`, if it has one, allows signing a handshake.
    pub(crate) fn may_sign(&self) -> bool {
        self.extension::<KeyUsage>().is_none_or(|usage| {
            KeyUsage::from_der(usage).is_ok_and(|usage| usage.digital_signature())
        })
    }

    /// Whether it is signed with MD5 or SHA-1.
    pub(crate) fn has_weak_signature(&self) -> bool {
        let weak = [
            rfc5912::MD_5_WITH_RSA_ENCRYPTION,
            rfc5912::SHA_1_WITH_RSA_ENCRYPTION,
            rfc5912::DSA_WITH_SHA_1,
            der::oid::ObjectIdentifier::new_unwrap("1.2.840.10045.4.1"), // ecdsa-with-SHA1
        ];
        identifier(self.algorithm).is_some_and(|id| weak.iter().any(|weak| weak.as_bytes() == id))
    }

    /// The kind of its key, if no signature of such a key is ever accepted. It serves messages: the libraries do the rejecting.
    pub(crate) fn unsupported_key(&self) -> Option<String> {
        let [algorithm, key] = *sequence(self.fields[5]).ok()? else {
            return None;
        };
        let key = key.decode_as::<BitStringRef<'_>>().ok()?.raw_bytes();
        if algorithm.value() == &*alg_id::RSA_ENCRYPTION {
            let numbers = Vec::<UintRef<'_>>::from_der(key).ok()?;
            let bits = numbers.first()?.as_bytes().len() * 8;
            return (!(2048..=8192).contains(&bits)).then(|| format!("an RSA key of {bits} bits"));
        }
        let curves = [
            alg_id::ECDSA_P256,
            alg_id::ECDSA_P384,
            alg_id::ECDSA_P521,
            alg_id::ED25519,
        ];
        if curves.iter().any(|curve| algorithm.value() == &**curve) {
            return None;
        }
        let kinds = [
            (rfc5912::ID_DSA, "a DSA key"),
            (rfc5912::ID_RSASSA_PSS, "a key of the type RSA-PSS"),
            (
                rfc5912::ID_EC_PUBLIC_KEY,
                "a key on an unsupported or unnamed curve",
            ),
        ];
        let id = identifier(algorithm)?;
        let kind = kinds.iter().find(|(known, _)| known.as_bytes() == id);
        Some(
            kind.map_or("a key of an unsupported type", |(_, name)| name)
                .to_owned(),
        )
    }

    /// The same as version 3 and `CA:FALSE`. Every other field and extension stays as it is.
    pub(crate) fn as_version_3_end_entity(&self) -> der::Result<Reencoded> {
        const INTEGER_2: [u8; 3] = [0x02, 1, 2];
        const EMPTY_SEQUENCE: [u8; 2] = [0x30, 0];
        let mut extensions = self.extensions.clone();
        for extension in &mut extensions {
            if is::<BasicConstraints>(extension)
                && let Some(value) = extension.last_mut()
            {
                *value = AnyRef::new(Tag::OctetString, &EMPTY_SEQUENCE)?;
            }
        }
        let encoded = extensions.to_der()?;
        let mut fields = vec![self.version.unwrap_or(AnyRef::new(VERSION, &INTEGER_2)?)];
        fields.extend(self.fields);
        if !extensions.is_empty() {
            fields.push(AnyRef::new(EXTENSIONS, &encoded)?);
        }
        let signed = fields.to_der()?;
        let der = [AnyRef::from_der(&signed)?, self.algorithm, self.signature].to_der()?;
        Ok(Reencoded {
            der,
            signed,
            originally_signed: self.signed.to_der()?,
        })
    }
}

fn sequence(any: AnyRef<'_>) -> der::Result<Vec<AnyRef<'_>>> {
    any.tag().assert_eq(Tag::Sequence)?;
    any.decode_as()
}

/// The object identifier of an `AlgorithmIdentifier`.
fn identifier(algorithm: AnyRef<'_>) -> Option<&[u8]> {
    Some(sequence(algorithm).ok()?.first()?.value())
}

fn is<T: AssociatedOid>(extension: &[AnyRef<'_>]) -> bool {
    extension
        .first()
        .is_some_and(|id| id.value() == T::OID.as_bytes())
}
