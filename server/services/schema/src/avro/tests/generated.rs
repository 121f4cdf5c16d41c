//! Seeded schemas whose unions have branches that look alike in JSON, with values for them.

use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::writer::datum::GenericDatumWriter;

use super::{encode, json, record, schema};
use crate::JsonStyle::{Plain, Standard};

const INTS: &str = "0 1 -1 86399999 86400000 2147483647 -2147483648";
const LONGS: &str = "0 1 -1 86400000 1709164800001 9007199254740993 -9223372036854775808";
const FLOATS: &str = "0.0 -0.0 1.0 0.1 0.53 1.0E-5 3.4E38 'NaN' '-Infinity'";
const TEXTS: &str = "'' 'A' '5' 'NaN' 'é' '1970-01-01' '00:00:00.000' '1970-01-01T00:00:00.000Z'";
const DECIMALS: &str =
    r"'\u00005' '\u0000A' '\u0000n/a' '\u0000' 'ÿû' '\u0000\u0080' '\u0000;\u009AÉÿ'";

/// A keyword, its attributes, and values in Avro's JSON encoding.
const SCALARS: [(&str, &str, &str); 21] = [
    ("null", "", "null"),
    ("boolean", "", "true false"),
    ("int", "", INTS),
    ("int", ",'logicalType':'date'", INTS),
    ("int", ",'logicalType':'time-millis'", INTS),
    ("long", "", LONGS),
    ("long", ",'logicalType':'time-micros'", LONGS),
    ("long", ",'logicalType':'timestamp-millis'", LONGS),
    ("long", ",'logicalType':'local-timestamp-nanos'", LONGS),
    ("float", "", FLOATS),
    ("double", "", FLOATS),
    ("string", "", TEXTS),
    ("bytes", "", TEXTS),
    ("bytes", ",'logicalType':'decimal','precision':9,'scale':2", DECIMALS),
    ("bytes", ",'logicalType':'decimal','precision':60", DECIMALS),
    ("bytes", ",'logicalType':'big-decimal'", r"'\u00025\u0004'"),
    ("enum", ",'symbols':['A','NaN']", "'A' 'NaN'"),
    ("fixed", ",'size':1", "'A' '5' 'ÿ'"),
    ("fixed", ",'size':2,'logicalType':'decimal','precision':4,'scale':1", r"'ÿÿ' '\u00005' 926.9"),
    ("fixed", ",'size':12,'logicalType':'duration'", r"'abc\u0000abc\u0000abcd'"),
    (
        "fixed",
        ",'size':16,'logicalType':'uuid'",
        "'0123456789abcdeÿ' '30313233-3435-3637-3839-616263646566'",
    ),
];

/// The names of fields and the keys of maps, most of which also name a branch.
const KEYS: [&str; 5] = ["a", "int", "map", "null", "T2"];

/// The values of each schema.
const VALUES: usize = 6;

struct Sample {
    label: String,
    text: String,
    values: [String; VALUES],
}

struct Generator {
    state: u64,
    names: usize,
}

impl Generator {
    fn below(&mut self, bound: usize) -> usize {
        self.state = self.state.wrapping_add(1).wrapping_mul(6_364_136_223_846_793_005);
        (self.state >> 33) as usize % bound
    }

    fn name(&mut self) -> String {
        self.names += 1;
        format!("T{}", self.names)
    }

    fn any(&mut self, depth: usize) -> Sample {
        if self.below(3) == 0 {
            return self.branch(depth);
        }
        let mut branches: Vec<Sample> = Vec::new();
        for _ in 0..2 + self.below(4) {
            let branch = self.branch(depth);
            if branches.iter().all(|other| other.label != branch.label) {
                branches.push(branch);
            }
        }
        let values = std::array::from_fn(|index| {
            let Sample { label, values, .. } = &branches[self.below(branches.len())];
            if label == "null" { label.clone() } else { format!("{{'{label}':{}}}", values[index]) }
        });
        let texts = Vec::from_iter(branches.into_iter().map(|branch| branch.text));
        Sample { label: String::new(), text: format!("[{}]", texts.join(",")), values }
    }

    fn branch(&mut self, depth: usize) -> Sample {
        if depth == 0 || self.below(2) == 0 {
            return self.scalar();
        }
        let (name, key) = (self.name(), KEYS[self.below(KEYS.len())]);
        let Sample { text, values, .. } = self.any(depth - 1);
        let (field, entry) =
            (format!("{{'name':'{key}','type':{text}}}"), format!("{{'{key}':#}}"));
        let (label, text, forms) = match self.below(4) {
            0 => (
                "array",
                format!("{{'type':'array','items':{text}}}"),
                ["[]".into(), "[#,#]".into()],
            ),
            1 => ("map", format!("{{'type':'map','values':{text}}}"), ["{}".into(), entry]),
            2 => (&name[..], record(&name, &field), [entry.clone(), entry]),
            _ => {
                let next = format!("{{'name':'z','type':['null','{name}'],'default':null}}");
                let last = format!("{{'{key}':#,'z':null}}");
                let linked = format!("{{'{key}':#,'z':{{'{name}':{last}}}}}");
                (&name[..], record(&name, &format!("{field},{next}")), [last, linked])
            }
        };
        let forms: [String; 2] = forms;
        let values = values.map(|value| forms[self.below(2)].replace('#', &value));
        Sample { label: label.to_owned(), text, values }
    }

    fn scalar(&mut self) -> Sample {
        let (keyword, attributes, values) = SCALARS[self.below(SCALARS.len())];
        let name = matches!(keyword, "enum" | "fixed").then(|| self.name());
        let named = name.as_ref().map(|name| format!(",'name':'{name}'")).unwrap_or_default();
        let values = Vec::from_iter(values.split(' '));
        Sample {
            label: name.unwrap_or_else(|| keyword.to_owned()),
            text: format!("{{'type':'{keyword}'{named}{attributes}}}"),
            values: std::array::from_fn(|_| values[self.below(values.len())].to_owned()),
        }
    }
}

#[test]
fn decoding_and_encoding_again_keeps_the_bytes() {
    let mut labelled = 0;
    for seed in 0..1000 {
        let Sample { text, values, .. } = Generator { state: seed, names: 0 }.any(2);
        let schema = schema(&text);
        assert_eq!(schema.changed_meanings(&*schema), [""; 0], "seed {seed}");
        for value in values {
            let what = format!("seed {seed}: {value} of {text}");
            let bytes = encode(&*schema, &value).expect(&what);
            assert_eq!(schema.decode(&bytes, Standard), Ok(json(&value)), "{what}");
            let (plain, mut again) = (schema.decode(&bytes, Plain).expect(&what), Vec::new());
            schema.encode_plain(&plain, None, &mut again).expect(&what);
            assert_eq!(again, bytes, "{plain}, {what}");
            labelled += usize::from(schema.decode_plain(&bytes).expect(&what).1.is_some());
        }
    }
    assert!(labelled > 200, "only {labelled} values needed the name of a branch");
}

#[test]
fn the_crate_apache_avro_writes_the_same_bytes() {
    for seed in 0..300 {
        let Sample { text, values, .. } = Generator { state: seed, names: 0 }.any(2);
        let (ours, theirs) = (schema(&text), apache_avro::Schema::parse_str(&json(&text)));
        let theirs = theirs.expect(&text);
        let reader = GenericDatumReader::builder(&theirs).build().expect("a reader");
        let writer = GenericDatumWriter::builder(&theirs).build().expect("a writer");
        for value in values {
            let what = format!("seed {seed}: {value} of {text}");
            let bytes = encode(&*ours, &value).expect(&what);
            let read = reader.read_value(&mut &bytes[..]).expect(&what);
            assert_eq!(writer.write_value_to_vec(read).expect(&what), bytes, "{what}");
        }
    }
}
