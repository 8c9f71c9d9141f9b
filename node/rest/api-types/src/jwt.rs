//! Recognizes JSON Web Tokens by their form, so that they reach neither a log nor a service that they are not meant for.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

fn is_separator(letter: char) -> bool {
    !letter.is_ascii_alphanumeric() && !matches!(letter, '-' | '_' | '.')
}

fn begins_with_header(word: &str) -> bool {
    let header = word
        .split_once('.')
        .and_then(|(header, _)| URL_SAFE_NO_PAD.decode(header).ok());
    header.is_some_and(|json| {
        json.starts_with(b"{") && json.windows(5).any(|name| name == b"\"alg\"")
    })
}

/// Whether the text has the form of a token, with nothing but white space around it.
#[must_use]
pub fn is_jwt(text: &[u8]) -> bool {
    str::from_utf8(text.trim_ascii())
        .is_ok_and(|word| !word.contains(is_separator) && begins_with_header(word))
}

/// Whether the text has a token anywhere, such as between quotes or after `Bearer`.
#[must_use]
pub fn contains_jwt(text: &[u8]) -> bool {
    String::from_utf8_lossy(text)
        .split(is_separator)
        .any(begins_with_header)
}

/// The text with `***` in place of each token.
#[must_use]
pub fn without_jwts(text: &str) -> String {
    let parts = text.split_inclusive(is_separator).flat_map(|part| {
        let (word, separator) = part.split_at(part.find(is_separator).unwrap_or(part.len()));
        [
            if begins_with_header(word) {
                "***"
            } else {
                word
            },
            separator,
        ]
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOKEN: &str = "eyJhbGciOiJSUzI1NiJ9.e30.c2ln-_";

    #[test]
    fn a_token_is_found_wherever_it_was_pasted() {
        for (form, is_alone) in [
            ("***", true),
            ("***\r\n", true),
            ("Bearer ***", false),
            ("é\"***\"é", false),
        ] {
            let text = form.replace("***", TOKEN);
            assert_eq!(is_jwt(text.as_bytes()), is_alone, "{form}");
            assert!(contains_jwt(text.as_bytes()), "{form}");
            assert_eq!(without_jwts(&text), form);
        }
    }

    #[test]
    fn a_password_with_dots_is_no_token() {
        for password in [
            "",
            "..",
            "correct.horse.battery",
            "eyJoe.e30.x",
            "e30.e30.e30",
        ] {
            assert!(!contains_jwt(password.as_bytes()), "{password}");
            assert_eq!(without_jwts(password), password);
        }
    }
}
