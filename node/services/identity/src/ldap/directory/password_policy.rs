//! The controls by which a directory says that a bind has succeeded only so that the user can change the password.

use ldap3::asn1::{TagClass, parse_tag};
use ldap3::controls::RawControl;

/// The control of draft-behera-ldap-password-policy.
const PASSWORD_POLICY: &str = "1.3.6.1.4.1.42.2.27.8.5.1";
/// 389 Directory Server sends this older control unasked.
const PASSWORD_EXPIRED: &str = "2.16.840.1.113730.3.4.4";

/// A response has an optional warning with the tag 0, and an optional error.
const ERROR_TAG: u64 = 1;
/// A response has two numbers at most, and the parser is recursive.
const RESPONSE_BYTES_MAX: usize = 64;

/// The control is not critical, so a server without password policies ignores it.
pub(super) fn request() -> RawControl {
    RawControl {
        ctype: PASSWORD_POLICY.to_owned(),
        crit: false,
        val: None,
    }
}

/// Whether a control of a successful bind forbids the login. An unreadable policy response does.
pub(super) fn forbids_login(control: &RawControl) -> bool {
    match (control.ctype.as_str(), control.val.as_deref()) {
        (PASSWORD_EXPIRED, _) => true,
        (PASSWORD_POLICY, Some(value @ [_, ..])) => has_error(value).unwrap_or(true),
        _ => false,
    }
}

fn has_error(response: &[u8]) -> Option<bool> {
    if response.len() > RESPONSE_BYTES_MAX {
        return None;
    }
    let fields = parse_tag(response).ok()?.1.expect_constructed()?;
    let mut tags = fields.iter().map(|field| (field.class, field.id));
    Some(tags.any(|tag| tag == (TagClass::Context, ERROR_TAG)))
}

/// Takes the input for the value of a control, and asserts that one with an error appended never admits a user.
pub(crate) fn fuzz_password_policy(bytes: &[u8]) {
    const CHANGE_AFTER_RESET: [u8; 3] = [0x81, 1, 2];
    let forbids = |value: Vec<u8>| {
        forbids_login(&RawControl {
            val: Some(value),
            ..request()
        })
    };
    if !forbids(bytes.to_vec())
        && let [tag, length, fields @ ..] = bytes
        && usize::from(*length) == fields.len()
    {
        let mut longer = vec![*tag, length.saturating_add(3)];
        longer.extend_from_slice(fields);
        longer.extend_from_slice(&CHANGE_AFTER_RESET);
        assert!(forbids(longer), "{bytes:?}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_warning_hides_no_error() {
        let warning = *b"\x30\x05\xa0\x03\x81\x01\x02";
        for at in 0..warning.len() {
            for byte in 0..=u8::MAX {
                let mut bytes = warning;
                bytes[at] = byte;
                fuzz_password_policy(&bytes);
            }
        }
    }

    #[test]
    fn an_error_forbids_a_login_and_a_warning_does_not() {
        let cases: [(&str, &[u8], bool); 7] = [
            (PASSWORD_POLICY, b"", false),
            (PASSWORD_POLICY, b"\x30\x00", false),
            (PASSWORD_POLICY, b"\x30\x05\xa0\x03\x81\x01\x02", false),
            (PASSWORD_POLICY, b"\x30\x03\x81\x01\x02", true),
            (PASSWORD_POLICY, b"\x30\x03\x81", true),
            (PASSWORD_EXPIRED, b"0", true),
            ("1.2.3", b"0", false),
        ];
        for (oid, value, expected) in cases {
            let control = RawControl {
                ctype: oid.to_owned(),
                crit: false,
                val: Some(value.to_vec()),
            };
            assert_eq!(forbids_login(&control), expected, "{control:?}");
        }
    }
}
