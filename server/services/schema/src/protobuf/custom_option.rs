//! Compiles the value of a custom option for a descriptor.

use prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::{ExtensionDescriptor, Kind, MessageDescriptor};

use super::normal_option::Scope;
use super::option::{self, Literal};
use super::record::scalar;
use crate::json::Json;

/// The option as a field of its options message. `None` if the value has another type.
pub(super) fn compile(
    option: &ExtensionDescriptor,
    value: Literal,
    scope: &Scope<'_>,
) -> Option<Vec<u8>> {
    field((option.number(), option.kind(), option.is_group()), value, scope)
}

fn field(
    (number, kind, is_group): (u32, Kind, bool),
    value: Literal,
    scope: &Scope<'_>,
) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    for element in value.into_elements() {
        let bytes = match (&kind, element) {
            (Kind::Message(kind), Literal::Message(fields)) => message(kind, fields, scope)?,
            (Kind::String, Literal::Text(bytes)) => String::from_utf8(bytes).ok()?.into_bytes(),
            (Kind::Bytes, Literal::Text(bytes)) => bytes,
            (Kind::String | Kind::Bytes, _) => return None,
            (_, Literal::Word(word)) => word_of(&kind, word)?,
            _ => return None,
        };
        encode_key(
            number,
            if is_group { WireType::StartGroup } else { kind.wire_type() },
            &mut out,
        );
        if !is_group && kind.wire_type() == WireType::LengthDelimited {
            encode_varint(bytes.len() as u64, &mut out);
        }
        out.extend(bytes);
        if is_group {
            encode_key(number, WireType::EndGroup, &mut out);
        }
    }
    Some(out)
}

fn message(
    kind: &MessageDescriptor,
    fields: Vec<(String, Literal)>,
    scope: &Scope<'_>,
) -> Option<Vec<u8>> {
    let all = fields.into_iter().map(|(key, value)| {
        let Some(name) = key.strip_prefix('[').and_then(|name| name.strip_suffix(']')) else {
            // A group goes by the name of its type.
            let own = kind.get_field_by_name(&key);
            let own = own.or_else(|| kind.get_field_by_name(&key.to_ascii_lowercase()))?;
            return field((own.number(), own.kind(), own.is_group()), value, scope);
        };
        match name.rsplit_once('/').filter(|_| kind.full_name() == "google.protobuf.Any") {
            Some((_, packed)) => {
                let packed = Kind::Message(scope.pool.get_message_by_name(packed)?);
                let url = field((1, Kind::String, false), Literal::Text(name.into()), scope)?;
                Some([url, field((2, packed, false), value, scope)?].concat())
            }
            None => {
                let added = scope.extension(name).filter(|one| one.containing_message() == *kind);
                compile(&added?, value, scope)
            }
        }
    });
    Some(all.collect::<Option<Vec<_>>>()?.concat())
}

fn word_of(kind: &Kind, word: String) -> Option<Vec<u8>> {
    let json = match (kind, word.as_str(), option::integer(&word)) {
        (Kind::Bool, "true" | "True" | "t" | "1", _) => Json::Bool(true),
        (Kind::Bool, "false" | "False" | "f" | "0", _) => Json::Bool(false),
        (_, _, Some(integer)) if word != "-0" => Json::Number(integer.to_string()),
        (Kind::Float | Kind::Double, _, _) if word.contains(|c: char| c.is_ascii_digit()) => {
            Json::Number(word.trim_end_matches(['f', 'F']).to_owned())
        }
        _ => Json::String(word),
    };
    let mut out = Vec::new();
    scalar::write(&json, kind, &mut out).map(|()| out)
}
