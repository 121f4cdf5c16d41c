//! Finds the spaces that come with text copied from a web page or a document. They look like
//! ordinary ones, but no format of settings takes them for a separator.

/// Whether it is a no-break space, or another space that is not ASCII.
pub fn is_odd(character: char) -> bool {
    !character.is_ascii() && (character.is_whitespace() || character == '\u{200b}')
}

/// The fault of a line that has this space.
pub fn fault(space: char) -> String {
    let kind = if space == '\u{a0}' { "a no-break space" } else { "an unusual space" };
    format!(
        "the line has {kind} (U+{0:04X}), as copied text often does; type an ordinary space in \
         its place, or write \\u{0:04x} if it belongs to the value",
        u32::from(space)
    )
}
