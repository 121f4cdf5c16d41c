//! A schema's fields as SQL sees them.

/// A field of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// The field's name.
    pub name: String,
    /// The field's type.
    pub kind: ColumnType,
    /// Whether the field may be null or absent.
    pub nullable: bool,
}

/// The type of a column.
#[allow(missing_docs, reason = "these are SQL's types")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ColumnType {
    Boolean,
    Int,
    BigInt,
    Float,
    Double,
    Decimal {
        precision: u32,
        scale: u32,
    },
    String,
    Bytes,
    Date,
    Time {
        precision: u8,
    },
    /// An instant if `is_utc`, and otherwise a local date and time.
    Timestamp {
        precision: u8,
        is_utc: bool,
    },
    /// The element's name is empty.
    Array(Box<Column>),
    /// Keys and values; their names are empty.
    Map(Box<Column>, Box<Column>),
    Row(Vec<Column>),
    /// SQL has no such type. The text says what the field is: "a recursive record".
    Unsupported(String),
}
