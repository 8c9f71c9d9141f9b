//! Generated passwords and role names.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use cql_schema::SchemaError;

/// How many random characters a name may have.
const NAME_SIZES: RangeInclusive<usize> = 10..=32;

/// The form of the name of `CREATE GENERATED ROLE`.
#[derive(Debug, Clone)]
pub(crate) struct NameFormat {
    prefix: String,
    size: usize,
    suffix: String,
}

impl NameFormat {
    /// Removes its entries from the `OPTIONS` of the role.
    pub(crate) fn take(options: &mut BTreeMap<String, String>) -> Result<Self, SchemaError> {
        let (least, most) = NAME_SIZES.into_inner();
        let size = options
            .remove("name_size")
            .map_or(Ok(most), |size| size.parse());
        let size = size.ok().filter(|size| NAME_SIZES.contains(size));
        Ok(Self {
            size: size.ok_or_else(|| {
                SchemaError::invalid(format!(
                    "name_size must be an integer from {least} to {most}"
                ))
            })?,
            prefix: options.remove("name_prefix").unwrap_or_default(),
            suffix: options.remove("name_suffix").unwrap_or_default(),
        })
    }

    /// The random part begins with a letter, so that it needs no quotes.
    pub(crate) fn name(&self, random: u128) -> String {
        let mut digits = format!("{:x}{:031x}", 10 + random % 6, random >> 4);
        digits.truncate(self.size);
        format!("{}{digits}{}", self.prefix, self.suffix)
    }
}

/// Twenty letters and digits hold 119 bits, and need no escaping in a shell or a URL.
pub(crate) fn password(mut random: u128) -> String {
    let alphabet = || ('0'..='9').chain('A'..='Z').chain('a'..='z');
    let next = || {
        let digit = random % 62;
        random /= 62;
        alphabet().nth(usize::try_from(digit).ok()?)
    };
    std::iter::from_fn(next).take(20).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_character_of_a_password_has_its_own_randomness() {
        assert_eq!(password(61 + 10 * 62), "zA000000000000000000");
        assert_eq!(password(62_u128.pow(20) - 1), "z".repeat(20));
    }

    #[test]
    fn a_name_follows_its_options() {
        let options = [
            ("name_prefix", "app_"),
            ("name_size", "10"),
            ("name_suffix", "_x"),
            ("team", "a"),
        ];
        let mut options = BTreeMap::from(options.map(|(key, value)| (key.into(), value.into())));
        assert_eq!(
            NameFormat::take(&mut options).unwrap().name(u128::MAX),
            "app_dfffffffff_x"
        );
        assert_eq!(Vec::from_iter(options.keys()), ["team"]);
        assert_eq!(
            NameFormat::take(&mut options).unwrap().name(0),
            format!("a{}", "0".repeat(31))
        );
    }
}
