//! A value is right or refused.

use super::{assert_refused, encode, json, record, schema, with_field};
use crate::JsonStyle::{Plain, Standard};
use crate::{Schema, SchemaError};

const MONEY: &str = "{'type':'bytes','logicalType':'decimal','precision':9,'scale':2}";
const MILLIS: &str = "{'type':'long','logicalType':'timestamp-millis'}";

fn plain(schema: &dyn Schema, text: &str) -> Result<Vec<u8>, SchemaError> {
    let mut out = Vec::new();
    schema.encode_plain(&json(text), None, &mut out).map(|()| out)
}

fn literal(schema: &dyn Schema, text: &str) -> Result<Vec<u8>, SchemaError> {
    let mut out = Vec::new();
    schema.encode_literal(&json(text), None, &mut out).map(|()| out)
}

fn fixed(size: usize, logical: &str) -> String {
    format!("{{'type':'fixed','name':'F','size':{size},'logicalType':{logical}}}")
}

#[test]
fn text_is_not_taken_for_bytes() {
    let default = |text: &str| with_field(&format!("'type':{MONEY},'default':'{text}'"));
    let (nanos, wide) = (MILLIS.replace("millis", "nanos"), MONEY.replace('9', "64"));
    let big = "{'type':'bytes','logicalType':'big-decimal'}";
    for (text, value, part, is_literal) in [
        (MONEY, "'12.50'", "2112952865.76, which has more than 9 digits", false),
        (MONEY, "''", "is no decimal", false),
        (MONEY, "'5'", "the bytes of 0.53", true),
        (MONEY, "'9.5'", "the bytes of 37473.81", true),
        (MONEY, "'9,5'", "without quotes", true),
        (MONEY, "'-1e3'", "without quotes", true),
        (MONEY, "'n/a'", "without quotes", true),
        (MONEY, "'n/a\\r'", "without quotes", false),
        (MONEY, "'néant'", "without quotes", false),
        (MONEY, "'£1,250.00 før afgift'", "without quotes", false),
        (MONEY, "'£5'", "without quotes", true),
        (MONEY, "'5\\r'", "without quotes", true),
        (MONEY, "'A'", "the bytes of 0.65", true),
        (MONEY, "'û'", "the bytes of -0.05", true),
        (MONEY, "'9 kr'", "without quotes", true),
        (MONEY, "'9\\u00a0£'", "without quotes", true),
        (MONEY, "'9 €'", "expected a number of at most 9 digits", false),
        (MONEY, "'9\\u202f£'", "after the point, without quotes", false),
        (&wide, "'free'", "the bytes of 17187730.93", true),
        (&wide, "'9,50 £'", "without quotes", true),
        (&wide, "'9 \\u0080'", "without quotes", true),
        (&wide, "'9 â\\u0082¬'", "without quotes", true),
        (&wide, "'épuisé\\t'", "without quotes", true),
        (MONEY, "';\\u009AÊ\\u0000'", "more than 9 digits", false),
        (&fixed(4, "'decimal','precision':9"), "'9 kr'", "without quotes", true),
        (&fixed(12, "'duration'"), "'3 días y más'", "is text", true),
        (big, "'0.123456789012345678901234'", "no big-decimal", true),
        (&wide, "'123456789012345678.90'", "without quotes", true),
        (&format!("['null',{MONEY}]"), "{'bytes':'5'}", "0.53", true),
        (&fixed(4, "'decimal','precision':9"), "'1250'", "without quotes", true),
        (&fixed(12, "'duration'"), "'P1Y2M3DT4H5M'", "is text", true),
        (&fixed(16, "'uuid'"), "'123e4567e89b12d3'", "is no UUID", true),
        (big, "'12.50'", "no big-decimal", false),
        (&default("0.00"), "{}", "field 'f': the default \"0.00\" would be", true),
        (&default(""), "{}", "is no decimal", false),
        (&nanos, "'2016-12-31T23:59:60Z'", "a timestamp like", false),
        (&nanos, "'2024-01-31T00:00:00.0000000001Z'", "a timestamp like", false),
    ] {
        assert_refused(plain(&*schema(text), value), part);
        assert!(encode(&*schema(text), value).is_err(), "{value} for {text}");
        assert_eq!(literal(&*schema(text), value).is_ok(), is_literal, "{value} for {text}");
    }
}

#[test]
fn no_stored_byte_is_dropped_or_replaced() {
    for (text, stored, part) in [
        ("'int'", &b"\x02\x04"[..], "ends after 1 of its 2 bytes"),
        ("'string'", b"\x02\xe9", "is not UTF-8"),
        ("{'type':'map','values':'null'}", b"\x02\x02\xe9\x00", "is not UTF-8"),
    ] {
        for style in [Standard, Plain] {
            assert_refused(schema(text).decode(stored, style), part);
        }
    }
}

#[test]
fn bytes_that_look_like_text_are_printed_in_a_form_that_does_not() {
    let pair = fixed(2, "'decimal','precision':4,'scale':1");
    for (text, stored, standard, value) in [
        (MONEY, &b"\x069.5"[..], "'\\u00009.5'", "37473.81"),
        (MONEY, b"\x025", "'\\u00005'", "0.53"),
        (MONEY, b"\x04\x005", "'\\u0000\\u00005'", "0.53"),
        (MONEY, b"\x04\xa35", "'ÿ£5'", "-237.55"),
        (MONEY, b"\x06\x00\xa35", "'\\u0000£5'", "417.81"),
        (MONEY, b"\x02A", "'\\u0000A'", "0.65"),
        (MONEY, b"\x02\xff", "'ÿÿ'", "-0.01"),
        (MONEY, b"\x04\xff5", "'ÿÿ5'", "-2.03"),
        (MONEY, b"\x04\x04\xe2", "'\\u0004â'", "12.50"),
        (&pair, b"\x20k", "829.9", "829.9"),
        (&pair, b"$5", "926.9", "926.9"),
    ] {
        let schema = schema(text);
        assert_eq!(schema.decode(stored, Standard), Ok(json(standard)));
        assert_eq!(schema.decode(stored, Plain), Ok(json(value)));
        assert_eq!(encode(&*schema, standard).as_deref(), Ok(stored), "{standard}");
    }
}

#[test]
fn every_short_decimal_comes_back_from_the_standard_style() {
    let schema = schema(MONEY);
    for [high, low] in (0..=u16::MAX).map(u16::to_be_bytes) {
        let (stored, mut again) = ([4, high, low], Vec::new());
        let printed = schema.decode(&stored, Standard).expect("a decimal");
        assert!(printed.trim_matches('"').parse::<f64>().is_err(), "{printed} reads as a number");
        schema.encode(&printed, None, &mut again).expect(&printed);
        assert_eq!(again, stored, "{printed}");
    }
}

#[test]
fn a_uuid_of_type_string_is_one() {
    let uuid = "{'type':'string','logicalType':'uuid'}";
    for (value, is_valid) in [
        ("'123e4567-e89b-12d3-a456-426614174000'", true),
        ("'123E4567-E89B-12D3-A456-426614174000'", true),
        ("'123e4567e89b12d3a456426614174000'", false),
        ("'n/a'", false),
        ("''", false),
    ] {
        let stored = literal(&*schema(uuid), value).expect(value);
        for outcome in [plain(&*schema(uuid), value), encode(&*schema(uuid), value)] {
            match is_valid {
                true => assert_eq!(outcome.expect(value), stored),
                false => assert_refused(outcome, "is no UUID"),
            }
        }
    }
    let with_default = schema(&with_field(&format!("'type':{uuid},'default':''")));
    assert_eq!(plain(&*with_default, "{}"), Ok(vec![0]));
}

#[test]
fn bytes_and_defaults_keep_their_meaning() {
    let (wide, nines) = (MONEY.replace('9', "76"), format!("-{}.99", "9".repeat(74)));
    for (text, value, printed) in [
        (MONEY, "'\\u0004â'", "12.50"),
        (MONEY, "'ÿû'", "-0.05"),
        (MONEY, "5", "5.00"),
        (MONEY, "'\\u0000;\\u009AÉÿ'", "9999999.99"),
        (&wide, &nines[..], &nines[..]),
        (&wide, "'\\u00001Àé¿xÿÐ7ñ§ÆkµÞ¡zä'", "169302614430115113695839399941916842708.20"),
        (&with_field(&format!("'type':{MONEY},'default':'2'")), "{}", "{'f':0.50}"),
        (&with_field(&format!("'type':[{MONEY},'int'],'default':1")), "{}", "{'f':1}"),
    ] {
        let schema = schema(text);
        assert_eq!(schema.decode(&plain(&*schema, value).expect(value), Plain), Ok(json(printed)));
    }
    assert_eq!(schema(MONEY).decode(b"\x08;\x9a\xca\0", Plain), Ok("10000000.00".to_owned()));
    assert_eq!(schema(MONEY).decode(b"\x0a12.50", Plain), Ok("2112952865.76".to_owned()));
    assert_eq!(schema(MONEY).decode(&[0], Plain), Ok(json("''")));
}

#[test]
fn a_branch_is_named_only_where_its_value_would_choose_another() {
    let id = "{'name':'id','type':'string'}";
    let events = format!("[{},{},{}]", record("A", id), record("B", id), record("C", ""));
    let map = "['int',{'type':'map','values':'int'}]";
    for (text, standard, bare, label) in [
        (&format!("['string',{MILLIS}]")[..], "{'long':0}", "'1970-01-01T00:00:00.000Z'", "long"),
        (&format!("['string',{MILLIS}]"), "{'string':'a'}", "'a'", ""),
        (&events, "{'B':{'id':'a'}}", "{'id':'a'}", "B"),
        (&events, "{'C':{}}", "{}", ""),
        ("['int','long']", "{'long':1}", "1", "long"),
        ("['int','long']", "{'long':4294967296}", "4294967296", ""),
        ("['string','double']", "{'double':'NaN'}", "'NaN'", "double"),
        (map, "{'map':{'int':1}}", "{'int':1}", "map"),
        (map, "{'map':{'a':1}}", "{'a':1}", ""),
    ] {
        let schema = schema(text);
        let bytes = encode(&*schema, standard).expect(standard);
        let expected = match label {
            "" => (json(bare), None),
            _ => (json(&format!("{{'{label}':{bare}}}")), Some(json(bare))),
        };
        assert_eq!(schema.decode_plain(&bytes).as_ref(), Ok(&expected));
        assert_eq!(plain(&*schema, &expected.0), Ok(bytes));
    }
}

#[test]
fn a_union_of_thousands_is_checked_and_copied() {
    for name in ["E#", "table#.Envelope"] {
        let event = record(name, "{'name':'id','type':'int'},{'name':'f#','type':'int'}");
        let events = |numbers: Vec<usize>| {
            let all = Vec::from_iter(numbers.iter().map(|n| event.replace('#', &n.to_string())));
            schema(&format!("{{'type':'array','items':[{}]}}", all.join(",")))
        };
        let (old, new) = (events((0..2000).collect()), events((0..2001).rev().collect()));
        assert_eq!(new.check_reads(&*old), Ok(Vec::new()));
        assert_eq!(old.check_reads(&*new).expect("a verdict")[0].kind, "MISSING_UNION_BRANCH");
        let bytes =
            plain(&*old, &format!("[{}]", ["{'id':1,'f1999':2}"; 20].join(","))).expect(name);
        for style in [Plain, Standard] {
            assert_eq!(plain(&*old, &old.decode(&bytes, style).expect(name)).as_ref(), Ok(&bytes));
        }
    }
}

#[test]
fn a_changed_meaning_is_found() {
    let (micros, date) =
        (MILLIS.replace("millis", "micros"), "{'type':'int','logicalType':'date'}");
    for (old, new, change) in [
        (MONEY, &MONEY.replace('2', "4")[..], "a decimal of scale 2 to a decimal of scale 4"),
        (MONEY, &MONEY.replace('9', "12"), ""),
        ("'string'", MONEY, "string to a decimal of scale 2"),
        (MILLIS, &format!("['double',{micros}]"), "timestamp-millis to timestamp-micros"),
        (&format!("['R',{date}]"), &format!("['R',{MILLIS}]"), "date to timestamp-millis"),
        (date, &format!("[{MILLIS},{date}]"), ""),
        (MONEY, &format!("['null',{MONEY}]"), ""),
        ("'long'", MILLIS, ""),
    ] {
        let list = |items: &str| format!("'type':{{'type':'array','items':{items}}}");
        let new = schema(&record("R", &format!("{{'name':'g','aliases':['f'],{}}}", list(new))));
        let expected = (!change.is_empty()).then(|| format!("field 'g[]' changes from {change}"));
        let old = schema(&with_field(&list(old)));
        let faults = new.check_reads(&*old).expect("a verdict");
        let kinds = Vec::from_iter(faults.iter().map(|fault| fault.kind));
        assert_eq!(kinds, Vec::from_iter(expected.as_ref().map(|_| "LOGICAL_TYPE_CHANGED")));
        assert_eq!(new.changed_meanings(&*old), Vec::from_iter(expected));
    }
}
