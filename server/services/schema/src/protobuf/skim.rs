//! What the tokens of a .proto text tell, also of a text that does not parse.

use super::limits::NAME_BYTES;
use super::token::{Token, Tokens};

/// The tokens with spaces between them, if the text defines anything.
pub(crate) fn tokens(text: &str) -> Option<String> {
    let (mut joined, mut open, mut has_block) = (String::new(), 0_usize, false);
    for (token, place) in Tokens::new(text) {
        match token {
            Token::Symbol(b'{') => (open, has_block) = (open + 1, true),
            Token::Symbol(b'}') => open = open.checked_sub(1)?,
            // This token is the rest of the text.
            Token::Invalid => (open, has_block) = (0, text.contains('}')),
            _ => {}
        }
        joined.extend([&text[place], " "]);
    }
    (has_block && open == 0).then_some(joined)
}

/// Visits the full name of each message. Returns whether there are any, and no others.
pub(crate) fn message_names(text: &str, visit: &mut dyn FnMut(&str)) -> bool {
    let (mut scope, mut has_any) = (package(text), false);
    // The length of the scope outside each open block.
    let (mut outer, mut last) = (Vec::new(), ["", ""]);
    for (token, place) in Tokens::new(text) {
        match token {
            _ if scope.len().max(outer.len()) > NAME_BYTES => return false,
            Token::Invalid => return false,
            Token::Symbol(b'{') => {
                outer.push(scope.len());
                if let ["message", name] = last {
                    scope.extend([if scope.is_empty() { "" } else { "." }, name]);
                    visit(&scope);
                    has_any = true;
                }
            }
            Token::Symbol(b'}') => scope.truncate(outer.pop().unwrap_or(0)),
            _ => {}
        }
        last = [last[1], &text[place]];
    }
    has_any
}

fn package(text: &str) -> String {
    let mut words = Tokens::new(text).map(|(_, place)| &text[place]);
    let (mut open, mut last) = (0_isize, ";");
    while let Some(word) = words.next() {
        if word == "package" && open == 0 && matches!(last, ";" | "}") {
            return words.take_while(|word| *word != ";").collect();
        }
        open += isize::from(word == "{") - isize::from(word == "}");
        last = word;
    }
    String::new()
}
