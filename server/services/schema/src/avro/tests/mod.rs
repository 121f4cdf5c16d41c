//! Avro through the crate's interface. `tests/clients/services/test_avro.py` compares generated
//! schemas with Java's library.

mod generated;
mod values;

use std::sync::Arc;

use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::writer::datum::GenericDatumWriter;

use crate::JsonStyle::{Plain, Standard};
use crate::column::{Column, ColumnType};
use crate::limits::INCOMPATIBILITIES;
use crate::{Format, Reference, Schema, SchemaError};

const ORDER: &str = "{'type':'record','name':'shop.Order','fields':[
    {'name':'id','type':'long'},
    {'name':'note','type':['null','string'],'default':null},
    {'name':'state','type':{'type':'enum','name':'State','symbols':['NEW','PAID']},'default':'NEW'},
    {'name':'lines','default':[],'type':{'type':'array','items':{'type':'record','name':'Line',
        'fields':[{'name':'price','type':'double'},{'name':'count','type':'int','default':1}]}}},
    {'name':'tags','type':{'type':'map','values':['float','boolean','bytes']},'default':{}},
    {'name':'next','type':['null','Order'],'default':null}]}";

const FULL_ORDER: &str = "{'id':-9223372036854775808,'note':{'string':'Tromsø\\n'},'state':'PAID',\
    'lines':[{'price':1.0E-5,'count':-64},{'price':2.5,'count':2147483647}],\
    'tags':{'a':{'bytes':'\\u0000ÿ'}},'next':{'shop.Order':{'id':9007199254740993,'note':null,\
    'state':'NEW','lines':[],'tags':{'b':{'float':0.1}},'next':null}}}";

/// The texts here have single quotes.
fn json(text: &str) -> String {
    text.replace('\'', "\"")
}

fn parse(text: &str, references: &[String]) -> Result<Arc<dyn Schema>, SchemaError> {
    let texts = Vec::from_iter(references.iter().map(|text| json(text)));
    let references = Vec::from_iter(texts.iter().map(|text| Reference { name: "r", text }));
    crate::parse(Format::Avro, &json(text), &references)
}

fn schema(text: &str) -> Arc<dyn Schema> {
    parse(text, &[]).expect(text)
}

fn record(name: &str, fields: &str) -> String {
    format!("{{'type':'record','name':'{name}','fields':[{fields}]}}")
}

/// A record with the one field `f`.
fn with_field(attributes: &str) -> String {
    record("R", &format!("{{'name':'f',{attributes}}}"))
}

/// Records `T0`, `T1` and so on, each with `width` fields of the record before it.
fn chain(length: usize, width: usize) -> Vec<String> {
    let link = |index: usize| {
        let inner = index.checked_sub(1).map_or("null".to_owned(), |index| format!("T{index}"));
        let field = |field| format!("{{'name':'f{field}','type':'{inner}'}}");
        record(&format!("T{index}"), &Vec::from_iter((0..width).map(field)).join(","))
    };
    (0..length).map(link).collect()
}

fn encode(schema: &dyn Schema, text: &str) -> Result<Vec<u8>, SchemaError> {
    let mut out = vec![7];
    let outcome = schema.encode(&json(text), None, &mut out);
    assert!(outcome.is_ok() || out == [7], "a refused record leaves bytes behind");
    outcome.map(|()| out.split_off(1))
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(outcome: Result<T, SchemaError>, part: &str) {
    let error = outcome.expect_err(part).to_string();
    assert!(error.contains(part), "{error} lacks {part}");
}

#[track_caller]
fn assert_limit<T>(outcome: Result<T, SchemaError>) {
    assert!(matches!(outcome, Err(SchemaError::Limit(_))), "{:?}", outcome.err());
}

#[test]
fn the_canonical_text_is_javas() {
    for (text, canonical) in [
        ("/* a */ {'type':'string','doc':'//'} // b", "'string'"),
        ("{'z':1e7,'type':'int','a':[-0,1.50]}", "{'type':'int','z':1.0E7,'a':[0,1.5]}"),
        (
            "{'aliases':['a.G','b.G'],'p':1,'size':2,'doc':'','name':'a.F','type':'fixed'}",
            "{'type':'fixed','name':'F','namespace':'a','doc':'','size':2,'p':1,\
             'aliases':['G','b.G']}",
        ),
        (
            &record("a.R", "{'name':'f','type':['a.R',{'type':'enum','name':'a.E','symbols':[]}]}"),
            "{'type':'record','name':'R','namespace':'a','fields':[\
             {'name':'f','type':['R',{'type':'enum','name':'E','symbols':[]}]}]}",
        ),
        (&with_field("'type':{'type':'R'},'order':'ASCENDING'"), &with_field("'type':'R'")),
        (&with_field("'default':'2f','type':'float'"), &with_field("'type':'float','default':2.0")),
    ] {
        assert_eq!(schema(text).canonical(), json(canonical));
    }
}

#[test]
fn normalizing_sorts_and_gives_defaults_one_spelling() {
    for (text, normalized) in [
        (
            "{'type':'bytes','b':{'y':1,'x':2},'scale':2,'a':0,'precision':4,\
             'logicalType':'decimal'}",
            "{'type':'bytes','logicalType':'decimal','precision':4,'scale':2,'a':0,\
             'b':{'x':2,'y':1}}",
        ),
        ("{'type':'int','logicalType':'uuid','a':0}", "{'type':'int','a':0,'logicalType':'uuid'}"),
        ("{'type':'error','name':'R','doc':'','fields':[]}", &record("R", "")),
        (
            &with_field("'type':['null','double'],'default':1,'aliases':['b','a']"),
            &with_field("'type':['null','double'],'default':1.0,'aliases':['a','b']"),
        ),
    ] {
        assert_eq!(schema(text).normalized(), json(normalized));
    }
}

#[test]
fn only_the_order_of_keys_leaves_the_identity_alone() {
    let identity = |text| schema(&with_field(text)).identity();
    let one = identity("'type':'int','b':{'y':1,'x':2},'a':0");
    assert_eq!(one, identity("'a':0,'b':{'x':2,'y':1},'type':{'type':'int'}"));
    assert_ne!(one, identity("'type':'int','b':{'y':1,'x':2},'a':0,'doc':'d'"));
}

#[test]
fn referenced_types_are_named_unless_resolved() {
    let references = [record("A", ""), record("B", "{'name':'a','type':'A'}")];
    let union = parse("['B', 'A']", &references).expect("a schema");
    assert_eq!(union.canonical(), json("['B','A']"));
    let b = record("B", &format!("{{'name':'a','type':{}}}", references[0]));
    assert_eq!(union.formatted("resolved"), Some(json(&format!("[{b},'A']"))));
    assert_eq!(union.formatted("serialized"), None);
    assert_eq!(parse(&b, &references).expect("equal definitions").canonical(), json("'B'"));
    assert_refused(parse(&record("B", ""), &references), "'B' has two different definitions");
    assert_refused(parse("'int'", &references[1..]), "in the reference 'r': the type 'A' is not");
}

#[test]
fn a_refusal_says_what_is_wrong() {
    for (text, part) in [
        ("{'type':'int'} /*", "invalid JSON"),
        ("['int',{'type':'int','p':1}]", "'int' twice"),
        ("['int',['long']]", "cannot be a branch"),
        (&record("int", ""), "name of the type 'int'"),
        (&record("a-b", ""), "'a-b' is not a valid name"),
        (&record("R", "{'name':'f','type':'int'},{'name':'f','type':'int'}"), "field 'f' twice"),
        (&with_field("'type':{'type':'map'}"), "field 'f': the map has no \"values\""),
        (&with_field("'type':'Strng'"), "'Strng' is not defined"),
        (&with_field("'type':'double','default':'inf'"), "is not a number"),
        ("{'type':'enum','name':'E','symbols':['A'],'default':'B'}", "no symbol 'B'"),
        ("{'type':'fixed','name':'F','size':-1}", "needs a \"size\""),
    ] {
        assert_refused(parse(text, &[]), part);
    }
}

#[test]
fn a_stored_schema_may_break_the_rules_for_new_ones() {
    for (text, part) in [
        (record("my-db.R", ""), "'my-db' is not a valid namespace"),
        (record("Tromsø", ""), "not a valid name"),
        (with_field("'type':'string','default':null"), "null is not a value of type string"),
        (with_field("'type':'int','default':2147483648"), "field 'f' of record 'R'"),
        (with_field("'type':'R','default':{}"), "not a value of type record R"),
    ] {
        assert_refused(schema(&text).validate_new(), part);
    }
    for text in ["'type':['null','int'],'default':1", "'type':'float','default':'NaN'"] {
        assert_eq!(schema(&with_field(text)).validate_new(), Ok(()));
    }
}

#[test]
fn an_incompatibility_names_the_field_and_both_sides() {
    for (from, to, expected) in [
        ("'type':'int'", "'type':'long'", ""),
        ("'name':'id'", "'name':'key','aliases':['id']", ""),
        ("shop.Order", "moved.Order", ""),
        ("['NEW','PAID']", "['NEW'],'default':'NEW'", ""),
        ("'double'", "'float'", "TYPE_MISMATCH lines[].price: type float; type double"),
        ("'Line'", "'Row'", "NAME_MISMATCH lines[]: record shop.Row; record shop.Line"),
        (
            "'name':'id'",
            "'name':'key'",
            "READER_FIELD_MISSING_DEFAULT_VALUE key: type long without a default; no such field",
        ),
        (
            ",'PAID'",
            "",
            "MISSING_ENUM_SYMBOLS state: enum shop.State without PAID and without a default; \
             enum shop.State with PAID",
        ),
        (
            "['null','string']",
            "['null']",
            "MISSING_UNION_BRANCH note: type union [null]; type string",
        ),
    ] {
        let found = schema(&ORDER.replace(from, to)).check_reads(&*schema(ORDER)).expect(to);
        let lines =
            found.iter().map(|f| format!("{} {}: {}; {}", f.kind, f.path, f.reader, f.writer));
        assert_eq!(Vec::from_iter(lines).join("\n"), expected);
    }
    let optional = |inner| schema(&format!("['null',{}]", with_field(inner)));
    let found =
        optional("'type':'int'").check_reads(&*optional("'type':'long'")).expect("a verdict");
    assert_eq!((found[0].kind, &*found[0].path), ("MISSING_UNION_BRANCH", "f"));
}

#[test]
fn long_and_wide_chains_of_names_are_bounded() {
    let deep = parse("{'type':'array','items':'T999'}", &chain(1000, 1)).expect("a schema");
    assert_eq!(deep.formatted("resolved").expect("a text").matches("record").count(), 1000);
    // Unoptimised, the deepest check nearly fills a test's stack. The services have 8 MiB or more.
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(4 << 20);
        thread.spawn_scoped(scope, || assert_limit(deep.check_reads(&*deep))).expect("a thread");
    });
    assert_limit(deep.columns());
    assert_limit(deep.decode(&[2, 0], Plain));

    let wide = parse("'T59'", &chain(60, 4)).expect("a schema");
    assert_eq!(wide.check_reads(&*wide), Ok(Vec::new()));
    assert_limit(wide.columns());

    let forward = Vec::from_iter(chain(100, 1).into_iter().rev());
    assert_limit(parse(&format!("[{}]", forward.join(",")), &[]));
    let inherited = chain(200, 1).join(",");
    let field = format!("{{'name':'f','type':[{inherited}]}}");
    assert_limit(parse(&record(&format!("{}.R", "n".repeat(100_000)), &field), &[]));

    let many = parse("'T0'", &chain(1, 200)).expect("a schema");
    let found = many.check_reads(&*schema(&record("T0", ""))).expect("a verdict");
    assert_eq!(found.len(), INCOMPATIBILITIES);
}

#[test]
fn records_agree_with_the_crate_apache_avro() {
    let (ours, theirs) = (schema(ORDER), apache_avro::Schema::parse_str(&json(ORDER)));
    let theirs = theirs.expect("a schema");
    let bytes = encode(&*ours, FULL_ORDER).expect("a record");
    let reader = GenericDatumReader::builder(&theirs).build().expect("a reader");
    let value = reader.read_value(&mut &bytes[..]).expect("a record");
    let shown = format!("{value:?}");
    for part in ["Long(-9223372036854775808)", "Int(-64)", "Double(1e-5)", "Bytes([0, 255])"] {
        assert!(shown.contains(part), "{shown} lacks {part}");
    }
    let writer = GenericDatumWriter::builder(&theirs).build().expect("a writer");
    assert_eq!(writer.write_value_to_vec(value).expect("bytes"), bytes);
    assert_eq!(ours.decode(&bytes, Standard), Ok(json(FULL_ORDER)));
    assert_eq!(encode(&*ours, &ours.decode(&bytes, Plain).expect("JSON")), Ok(bytes));
}

#[test]
fn plain_values_and_defaults_are_encoded() {
    let a = record("A", "{'name':'A','type':'int'}");
    let b = record("B", "{'name':'A','type':'int'},{'name':'b','type':'int','default':0}");
    let records = format!("[{b},{a}]");
    for (text, value, standard) in [
        (
            ORDER,
            "{'lines':[{'price':'NaN'}],'note':'x','id':1e3}",
            "{'id':1000,'note':{'string':'x'},'state':'NEW','lines':[{'price':'NaN','count':1}],\
             'tags':{},'next':null}",
        ),
        ("['double','int','long']", "1", "{'int':1}"),
        ("['double','int','long']", "9007199254740993", "{'long':9007199254740993}"),
        ("[{'type':'int','logicalType':'date'},'long']", "1", "{'long':1}"),
        ("['float','double']", "0.1", "{'double':0.1}"),
        ("['bytes','string']", "'x'", "{'string':'x'}"),
        (&records, "{'A':1}", "{'A':{'A':1}}"),
        (&records, "{'b':2,'A':1}", "{'B':{'A':1,'b':2}}"),
        (&with_field("'type':['null','long'],'default':1"), "{}", "{'f':{'long':1}}"),
    ] {
        let schema = schema(text);
        let bytes = encode(&*schema, value).expect(value);
        assert_eq!(schema.decode(&bytes, Standard), Ok(json(standard)));
    }
}

#[test]
fn a_wrong_record_is_refused_at_its_field() {
    let twins = format!("[{},{}]", record("A", ""), record("B", ""));
    let decimal = "{'type':'bytes','logicalType':'decimal','precision':4,'scale':2}";
    let instant = "{'type':'long','logicalType':'timestamp-millis'}";
    for (text, value, part) in [
        (ORDER, "{}", "field 'id': the value is missing"),
        (ORDER, "{'id':1,'nte':2}", "field 'nte': record shop.Order has no such field"),
        (ORDER, "{'id':1.5}", "field 'id': expected long, found 1.5"),
        (ORDER, "{'id':1,'lines':[{'price':1,'count':2147483648}]}", "'lines[0].count'"),
        (ORDER, "{'id':1,'next':{'shop.Order':{'id':1,'state':'X'}}}", "'next.state'"),
        (ORDER, "{'id':1,'note':3}", "expected union [null, string], found 3"),
        (ORDER, "{'id':1,'tags':{'k':'€'}}", "'tags[k]': expected bytes"),
        (&twins, "{}", "fits both A and B"),
        ("'float'", "1e39", "expected float"),
        (decimal, "1.234", "at most 4 digits with 2"),
        (decimal, "100", "at most 4 digits with 2"),
        (instant, "'2024-01-31T00:00:00.0001Z'", "a timestamp like"),
        (&with_field("'type':'R','default':{}"), "{}", "more than 127 levels"),
    ] {
        assert_refused(encode(&*schema(text), value), part);
    }
}

#[test]
fn logical_types_are_plain_and_come_back() {
    let fixed = |size| format!("'fixed','name':'F','size':{size}");
    let decimal = "'decimal','precision':20,'scale':2";
    let uuid = "'30303030-3030-3030-3030-303030303031'";
    for (base, logical, standard, plain) in [
        ("'int'", "'date'", "-1", "'1969-12-31'"),
        ("'int'", "'date'", "2147483647", "2147483647"),
        ("'int'", "'time-millis'", "3723004", "'01:02:03.004'"),
        ("'long'", "'time-micros'", "-1", "-1"),
        ("'long'", "'timestamp-millis'", "-1", "'1969-12-31T23:59:59.999Z'"),
        (
            "'long'",
            "'local-timestamp-nanos'",
            "1709164800000000001",
            "'2024-02-29T00:00:00.000000001'",
        ),
        ("'bytes'", decimal, "'\\u0000\\u0080'", "1.28"),
        ("'bytes'", decimal, "'ÿû'", "-0.05"),
        (&fixed(10), decimal, "'ÿÿÿÿÿÿÿÿÿ\\u0000'", "-2.56"),
        (&fixed(16), "'uuid'", "'000000000000000ÿ'", &uuid.replace("31'", "ff'")),
        (&fixed(16), "'uuid'", uuid, uuid),
    ] {
        let schema = schema(&format!("{{'type':{base},'logicalType':{logical}}}"));
        let bytes = encode(&*schema, standard).expect(standard);
        assert_eq!(schema.decode(&bytes, Standard), Ok(json(standard)));
        assert_eq!(schema.decode(&bytes, Plain), Ok(json(plain)));
        assert_eq!(encode(&*schema, plain), Ok(bytes));
    }
}

#[test]
fn hostile_records_are_bounded() {
    let nulls = "{'type':'array','items':'null'}";
    let huge = [0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1];
    let long_name = record("R", &format!("{{'name':'{}','type':'null'}}", "f".repeat(100_000)));
    for (text, payload, part) in [
        (nulls, &huge[..], "more than 33554432 bytes"),
        (&nulls.replace("'null'", &long_name), &[0xfe, 0x7f], "more than 33554432 bytes"),
        (&with_field("'type':'R'"), &[], "more than 127 levels"),
        ("'string'", &huge, "ends early"),
        ("'bytes'", &[1], "negative"),
        ("'long'", &[0xff; 11], "more than 64 bits"),
        ("'int'", &huge, "too large for an int"),
        (ORDER, &[0, 4], "field 'note': union [null, string] has no index 2"),
    ] {
        assert_refused(schema(text).decode(payload, Standard), part);
    }
    let blocks = schema("{'type':'array','items':'int'}").decode(&[3, 4, 2, 4, 2, 6, 0], Plain);
    assert_eq!(blocks, Ok("[1,2,3]".to_owned()));

    // Each level doubles the branches to try.
    let b = record("B", "{'name':'f','type':['A','B']}");
    let twins = schema(&record("A", &format!("{{'name':'f','type':['A',{b}]}}")));
    assert_limit(encode(&*twins, &format!("{}1{}", "{'f':".repeat(40), "}".repeat(40))));
}

#[test]
fn columns_have_sqls_types() {
    let column = |name: &str, kind, nullable| Column { name: name.to_owned(), kind, nullable };
    let unsupported = |what: &str| ColumnType::Unsupported(what.to_owned());
    let line =
        vec![column("price", ColumnType::Double, false), column("count", ColumnType::Int, false)];
    let key = Box::new(column("", ColumnType::String, false));
    let tag = Box::new(column("", unsupported("a union of several types"), true));
    let expected = vec![
        column("id", ColumnType::BigInt, false),
        column("note", ColumnType::String, true),
        column("state", ColumnType::String, false),
        column(
            "lines",
            ColumnType::Array(Box::new(column("", ColumnType::Row(line), false))),
            false,
        ),
        column("tags", ColumnType::Map(key, tag), false),
        column("next", unsupported("a recursive record"), true),
    ];
    assert_eq!(schema(ORDER).columns(), Ok(expected));
    for (logical, kind) in [
        ("timestamp-millis", ColumnType::Timestamp { precision: 3, is_utc: true }),
        ("timestamp-micros", ColumnType::BigInt),
    ] {
        let schema = schema(&format!("{{'type':'long','logicalType':'{logical}'}}"));
        assert_eq!(schema.columns(), Ok(vec![column("", kind, false)]));
    }
}

/// What still parses after a random edit must print a fixed point, and its records must come back.
#[test]
fn mutated_schemas_and_records_keep_the_invariants() {
    let mut state = 56_u64;
    let mut below = move |bound: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as usize % bound
    };
    let (original, words) = (schema(ORDER), Vec::from_iter(ORDER.split('\'')));
    let payload = encode(&*original, FULL_ORDER).expect("a record");
    let (mut parsed, mut decoded) = (0, 0);
    for _ in 0..1500 {
        let (mut mutant, mut payload) = (words.clone(), payload.clone());
        mutant[below(words.len() / 2) * 2 + 1] = words[below(words.len() / 2) * 2 + 1];
        let at = below(payload.len());
        payload[at] = below(256) as u8;
        let Ok(mutant) = parse(&mutant.join("'"), &[]) else { continue };
        parsed += 1;
        let again = |text: &str| crate::parse(Format::Avro, text, &[]).expect(text);
        assert_eq!(again(&mutant.canonical()).canonical(), mutant.canonical());
        assert_eq!(again(&mutant.normalized()).normalized(), mutant.normalized());
        assert_eq!(mutant.check_reads(&*mutant), Ok(Vec::new()));
        assert!(mutant.check_reads(&*original).is_ok() && mutant.columns().is_ok());
        if let Ok(text) = mutant.decode(&payload, Standard) {
            decoded += 1;
            let mut bytes = Vec::new();
            mutant.encode(&text, None, &mut bytes).expect(&text);
            assert_eq!(mutant.decode(&bytes, Standard), Ok(text));
        }
    }
    assert!(parsed > 200 && decoded > 50, "{parsed} schemas and {decoded} records");
}
