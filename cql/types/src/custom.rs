//! Constants of custom types: `'a:1'` for a composite, `'s@a:i@1'` for a dynamic one, a UUID for a lexical one.

use crate::error::ValueError;
use crate::literal::parse_scalar;
use crate::ty::CqlType;
use crate::type_name::{PACKAGE, parse_java_class_name};

/// The serialized value of the custom type with this full name, from the text of a constant that is no blob.
///
/// # Errors
/// Text that the type does not have.
pub fn parse_custom(class: &str, text: &str) -> Result<Vec<u8>, ValueError> {
    /// Before the alias of a component.
    const ALIASED: u8 = 0x80;
    let error = |what| ValueError::text("custom", text, what);
    let (name, inside) = class
        .strip_suffix(')')
        .and_then(|class| class.split_once('('))
        .unwrap_or((class, ""));
    let is_dynamic = match name.trim_start_matches(PACKAGE) {
        _ if text.is_empty() => return Ok(Vec::new()),
        "LexicalUUIDType" => return parse_scalar(&CqlType::Uuid, text),
        "CompositeType" => false,
        "DynamicCompositeType" => true,
        _ => return Err(error("expected a blob")),
    };
    let (mut depth, mut previous, mut out) = (0, ' ', Vec::new());
    let components = Vec::from_iter(inside.split(|letter| {
        depth += i32::from(letter == '(') - i32::from(letter == ')');
        letter == ',' && depth == 0
    }));
    let parts =
        text.split(|letter| std::mem::replace(&mut previous, letter) != '\\' && letter == ':');
    for (index, part) in parts.enumerate() {
        let (class, part) = match part.split_once('@') {
            _ if !is_dynamic => (components.get(index).copied(), part),
            Some((alias, part)) if alias.len() == 1 => {
                out.push(ALIASED);
                out.extend(alias.bytes());
                (
                    components
                        .iter()
                        .find_map(|one| one.strip_prefix(alias)?.strip_prefix("=>")),
                    part,
                )
            }
            _ => return Err(error("expected an alias and @ before each component")),
        };
        let ty = class.and_then(|class| parse_java_class_name(class).ok());
        let value = parse_scalar(
            &ty.ok_or_else(|| error("the type has no such component"))?,
            &part.replace("\\:", ":"),
        )?;
        let len = u16::try_from(value.len())
            .map_err(|_| error("a component may have at most 65535 bytes"))?;
        out.extend([&len.to_be_bytes()[..], &value, &[0]].concat());
    }
    Ok(out)
}
