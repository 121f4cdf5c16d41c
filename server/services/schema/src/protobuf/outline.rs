//! The imports of a .proto text.

use super::builtin;
use super::token::{Token, Tokens, unquote};
use crate::schema::Outline;

pub(crate) fn read(text: &str) -> Outline {
    let (mut imports, mut depth, mut path) = (Vec::new(), 0_usize, None);
    for (token, place) in Tokens::new(text) {
        match (token, &mut path) {
            (Token::Word, _) if depth == 0 && text[place.clone()] == *"import" => {
                path = Some(Vec::new());
            }
            (Token::Text, Some(path)) => unquote(&text[place], path),
            (Token::Symbol(symbol), _) => {
                let whole = path.take().filter(|path| symbol == b';' && !path.is_empty());
                imports.extend(whole.map(|path| String::from_utf8_lossy(&path).into_owned()));
                depth += usize::from(symbol == b'{');
                depth = depth.saturating_sub(usize::from(symbol == b'}'));
            }
            _ => {}
        }
    }
    Outline { imports, ..Outline::default() }
}

/// The features of a language are only options, and need no definition.
pub(crate) fn is_built_in(path: &str) -> bool {
    builtin::file(path).is_some()
        || (path.starts_with("google/protobuf/") && path.ends_with("_features.proto"))
}
