//! The files that a schema may import without a reference.

use std::sync::LazyLock;

use prost_reflect::DescriptorPool;
use prost_reflect::prost_types::FileDescriptorProto;

use super::parser::parse;

/// Each file's path without `.proto`, and its definitions. The package is the directory.
const FILES: [(&str, &str); 21] = [
    (
        "confluent/meta",
        r#"import "google/protobuf/descriptor.proto";
        message Meta {
          string doc = 1; map<string, string> params = 2; repeated string tags = 3;
          repeated Rule rules = 4;
        }
        message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }
        extend google.protobuf.FileOptions { Meta file_meta = 1088; }
        extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
        extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
        extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
        extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }"#,
    ),
    (
        "confluent/type/decimal",
        "message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }",
    ),
    ("confluent/type/variant", "message Variant { bytes metadata = 1; bytes value = 2; }"),
    // The path under which some of Confluent's clients have compiled the decimal.
    ("confluent/types/decimal", r#"import public "confluent/type/decimal.proto";"#),
    (
        "google/type/calendar_period",
        "enum CalendarPeriod {
          CALENDAR_PERIOD_UNSPECIFIED = 0; DAY = 1; WEEK = 2; FORTNIGHT = 3; MONTH = 4;
          QUARTER = 5; HALF = 6; YEAR = 7;
        }",
    ),
    (
        "google/type/color",
        r#"import "google/protobuf/wrappers.proto";
        message Color {
          float red = 1; float green = 2; float blue = 3; google.protobuf.FloatValue alpha = 4;
        }"#,
    ),
    ("google/type/date", "message Date { int32 year = 1; int32 month = 2; int32 day = 3; }"),
    (
        "google/type/datetime",
        r#"import "google/protobuf/duration.proto";
        message DateTime {
          int32 year = 1; int32 month = 2; int32 day = 3; int32 hours = 4; int32 minutes = 5;
          int32 seconds = 6; int32 nanos = 7;
          oneof time_offset { google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; }
        }
        message TimeZone { string id = 1; string version = 2; }"#,
    ),
    (
        "google/type/dayofweek",
        "enum DayOfWeek {
          DAY_OF_WEEK_UNSPECIFIED = 0; MONDAY = 1; TUESDAY = 2; WEDNESDAY = 3; THURSDAY = 4;
          FRIDAY = 5; SATURDAY = 6; SUNDAY = 7;
        }",
    ),
    ("google/type/decimal", "message Decimal { string value = 1; }"),
    (
        "google/type/expr",
        "message Expr {
          string expression = 1; string title = 2; string description = 3; string location = 4;
        }",
    ),
    ("google/type/fraction", "message Fraction { int64 numerator = 1; int64 denominator = 2; }"),
    (
        "google/type/interval",
        r#"import "google/protobuf/timestamp.proto";
        message Interval {
          google.protobuf.Timestamp start_time = 1; google.protobuf.Timestamp end_time = 2;
        }"#,
    ),
    ("google/type/latlng", "message LatLng { double latitude = 1; double longitude = 2; }"),
    (
        "google/type/localized_text",
        "message LocalizedText { string text = 1; string language_code = 2; }",
    ),
    (
        "google/type/money",
        "message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }",
    ),
    (
        "google/type/month",
        "enum Month {
          MONTH_UNSPECIFIED = 0; JANUARY = 1; FEBRUARY = 2; MARCH = 3; APRIL = 4; MAY = 5;
          JUNE = 6; JULY = 7; AUGUST = 8; SEPTEMBER = 9; OCTOBER = 10; NOVEMBER = 11;
          DECEMBER = 12;
        }",
    ),
    (
        "google/type/phone_number",
        "message PhoneNumber {
          message ShortCode { string region_code = 1; string number = 2; }
          oneof kind { string e164_number = 1; ShortCode short_code = 2; }
          string extension = 3;
        }",
    ),
    (
        "google/type/postal_address",
        "message PostalAddress {
          int32 revision = 1; string region_code = 2; string language_code = 3;
          string postal_code = 4; string sorting_code = 5; string administrative_area = 6;
          string locality = 7; string sublocality = 8; repeated string address_lines = 9;
          repeated string recipients = 10; string organization = 11;
        }",
    ),
    (
        "google/type/quaternion",
        "message Quaternion { double x = 1; double y = 2; double z = 3; double w = 4; }",
    ),
    (
        "google/type/timeofday",
        "message TimeOfDay {
          int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4;
        }",
    ),
];

const DESCRIPTOR: &str = "google/protobuf/descriptor.proto";

/// What editions have added or changed since prost-reflect's copy of descriptor.proto.
const SUPPLEMENT: &str = "
    message FileDescriptorProto { repeated string option_dependency = 15; }
    message DescriptorProto { optional SymbolVisibility visibility = 11; }
    message EnumDescriptorProto { optional SymbolVisibility visibility = 6; }
    enum SymbolVisibility { VISIBILITY_UNSET = 0; VISIBILITY_LOCAL = 1; VISIBILITY_EXPORT = 2; }
    message FeatureSet {
      optional EnforceNamingStyle enforce_naming_style = 7;
      optional DefaultSymbolVisibility default_symbol_visibility = 8;
      enum Utf8Validation { UTF8_VALIDATION_UNKNOWN = 0; VERIFY = 2; NONE = 3; }
      enum EnforceNamingStyle { ENFORCE_NAMING_STYLE_UNKNOWN = 0; STYLE2024 = 1; STYLE_LEGACY = 2; }
      enum DefaultSymbolVisibility {
        DEFAULT_SYMBOL_VISIBILITY_UNKNOWN = 0; EXPORT_ALL = 1; EXPORT_TOP_LEVEL = 2; LOCAL_ALL = 3;
        STRICT = 4;
      }
      extensions 1002 to 9994, 10000;
    }";

fn supplemented(mut file: FileDescriptorProto) -> FileDescriptorProto {
    let added = parse(DESCRIPTOR, SUPPLEMENT).expect("a built-in file parses").file;
    file.enum_type.extend(added.enum_type);
    for more in added.message_type {
        let known = file.message_type.iter_mut().find(|one| one.name == more.name);
        let known = known.expect("descriptor.proto has the message");
        known.enum_type.retain(|one| more.enum_type.iter().all(|new| new.name != one.name));
        known.enum_type.extend(more.enum_type);
        known.field.extend(more.field);
        known.extension_range.extend(more.extension_range);
    }
    file
}

/// The file that an import names, if that file is built in.
pub(super) fn file(path: &str) -> Option<FileDescriptorProto> {
    if let Some(file) = DescriptorPool::global().get_file_by_name(path) {
        let file = file.file_descriptor_proto().clone();
        return Some(if path == DESCRIPTOR { supplemented(file) } else { file });
    }
    let stem = path.strip_suffix(".proto")?;
    let (_, definitions) = FILES.iter().find(|(known, _)| *known == stem)?;
    let package = stem.rsplit_once('/')?.0.replace('/', ".");
    let text = format!("syntax = \"proto3\"; package {package}; {definitions}");
    Some(parse(path, &text).expect("a built-in file parses").file)
}

/// The types of a serialized descriptor, with Confluent's options.
pub(super) fn descriptors() -> &'static DescriptorPool {
    static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
        let mut meta = file("confluent/meta.proto").expect("the file is built in");
        // As a list of entries, `params` keeps its order.
        meta.message_type[0].nested_type[0].options = None;
        let mut pool = DescriptorPool::new();
        pool.add_file_descriptor_protos(file(DESCRIPTOR).into_iter().chain([meta]))
            .expect("a built-in file links");
        pool
    });
    &POOL
}

#[cfg(test)]
pub(super) fn paths() -> impl Iterator<Item = String> {
    FILES.iter().map(|(stem, _)| format!("{stem}.proto"))
}
