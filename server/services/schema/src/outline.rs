//! What a schema's text needs from other schemas, read before those schemas are at hand.

use std::collections::HashSet;

pub use crate::schema::Outline;
use crate::schema::{Format, SchemaError};
use crate::{avro, protobuf};

impl Outline {
    /// The outline of a JSON Schema is empty.
    pub fn of(format: Format, text: &str) -> Result<Outline, SchemaError> {
        let mut outline = match format {
            Format::Avro => avro::outline::read(text)?,
            Format::Protobuf => protobuf::outline::read(text),
            Format::Json => Outline::default(),
        };
        let mut seen = HashSet::new();
        outline.imports.retain(|name| seen.insert(name.clone()));
        Ok(outline)
    }
}

/// Whether an import needs no reference.
#[must_use]
pub fn is_built_in(format: Format, name: &str) -> bool {
    format == Format::Protobuf && protobuf::outline::is_built_in(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn imports_are_found_once_and_only_where_they_count() {
        let record = "/* a */ {'type':'record','name':'a.R','fields':[
            {'name':'x','type':['null','R','M',{'type':'array','items':'b.N'}],'default':'D'},
            {'name':'y','type':{'type':'map','values':{'type':'M'}}},
            {'name':'z','type':{'type':'record','name':'I','namespace':'c','fields':[
              {'name':'v','type':['I','O']}]}}]}";
        for (format, text, expected) in [
            (Format::Avro, record, "a.M b.N c.O"),
            (Format::Avro, "['a.B',{'type':'long','logicalType':'x'}]", "a.B"),
            (Format::Protobuf, "import 'b'; import public 'a' '/x'; import weak 'b';", "b a/x"),
            (Format::Protobuf, "// import 'a';\n/* import 'b'; */ import'\\x63';", "c"),
            (Format::Protobuf, "option (o) = { a: 1; import 'a'; }; option import = 'b';", ""),
            (Format::Protobuf, "message A {} import option 'a';", "a"),
        ] {
            let outline = Outline::of(format, &text.replace('\'', "\"")).expect(text);
            assert_eq!(outline.imports.join(" "), expected, "{text}");
        }
    }
}
