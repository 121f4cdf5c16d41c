//! The schema ids that validation collects.

use super::*;
use crate::record::schema_ids::{MAX_SCHEMA_IDS, Part, Run, SchemaId, SchemaIds};
use crate::record::validate::validate_with_schema_ids;

type Field<'a> = Option<&'a [u8]>;
type Headers<'a> = &'a [(&'a str, Field<'a>)];

const KEY: &str = "__key_schema_id";
const VALUE: &str = "__value_schema_id";

fn framed(id: i32, payload: usize) -> Vec<u8> {
    [&[0][..], &id.to_be_bytes(), &vec![9; payload]].concat()
}

fn collect(builder: BatchBuilder, of_keys: bool) -> SchemaIds {
    let (batch, mut ids) = (builder.build().unwrap(), SchemaIds::new(of_keys, true));
    let validated = validate_with_schema_ids(&batch, &Rules::default(), NOW, &mut ids);
    assert_eq!(validated, validate(&batch, &Rules::default(), NOW));
    assert!(validated.is_ok());
    ids
}

fn of_values(ids: impl Iterator<Item = i32>) -> SchemaIds {
    let mut builder = BatchBuilder::new(Codec::None);
    for id in ids {
        builder.append(record(0, None, &framed(id, 1)));
    }
    collect(builder, false)
}

#[test]
fn a_header_or_else_a_prefix_names_the_schema() {
    let (seven, eight, guid) = (framed(7, 3), framed(8, 0), [1; 17]);
    let (id, by_guid) = (|id| Some(Some(SchemaId::Id(id))), Some(Some(SchemaId::Guid([1; 16]))));
    let rows: [(Field<'_>, Headers<'_>, Option<Option<SchemaId>>); 14] = [
        (Some(&seven), &[], id(7)),
        (Some(&eight), &[("other", Some(&seven))], id(8)),
        (Some(&guid), &[], by_guid),
        (None, &[], None),
        (None, &[(VALUE, Some(&guid))], None),
        (Some(b""), &[], Some(None)),
        (Some(&[0; 4]), &[], Some(None)),
        (Some(b"{\"a\": 1}"), &[(KEY, Some(&guid))], Some(None)),
        (Some(b""), &[(VALUE, Some(&guid))], by_guid),
        (Some(&seven), &[(VALUE, Some(&guid)), (VALUE, Some(&eight))], id(8)),
        (Some(&seven), &[(VALUE, Some(&guid)), (VALUE, None)], id(7)),
        (Some(&seven), &[(VALUE, Some(&guid[..16]))], Some(None)),
        (Some(&seven), &[("__value_schema_id2", Some(&guid))], id(7)),
        (Some(&seven), &[("__value_schema_id_longer", Some(&guid))], id(7)),
    ];
    // A long key takes the record off the fast path, and beyond a decompressor's window.
    for (codec, key) in Codec::ALL.into_iter().flat_map(|codec| [(codec, 1), (codec, 70_000)]) {
        for (value, headers, expected) in rows {
            let (mut builder, key) = (BatchBuilder::new(codec), vec![5; key]);
            for _ in 0..3 {
                builder.append(NewRecord { value, headers, ..record(0, Some(&key), b"") });
            }
            let run = expected.map(|id| Run { part: Part::Value, id, records: 0..3 });
            let ids = collect(builder, false);
            assert_eq!(ids.runs(), run.as_slice(), "{codec:?}: {value:?} with {headers:?}");
        }
    }
}

#[test]
fn keys_and_values_have_their_own_runs() {
    let mut builder = BatchBuilder::new(Codec::None);
    let (one, two) = (framed(1, 0), framed(2, 0));
    let headers: Headers<'_> = &[(KEY, Some(&two))];
    builder.append(record(0, Some(&one), &one));
    builder.append(record(0, None, &one));
    builder.append(record(0, Some(&one), &two));
    builder.append(NewRecord { headers, ..record(0, Some(&one), &two) });
    let run = |part, id, records| Run { part, id: Some(SchemaId::Id(id)), records };
    let expected = [
        run(Part::Key, 1, 0..1),
        run(Part::Value, 1, 0..2),
        run(Part::Key, 1, 2..3),
        run(Part::Value, 2, 2..4),
        run(Part::Key, 2, 3..4),
    ];
    let ids = collect(builder, true);
    assert_eq!((ids.runs(), ids.distinct().count()), (&expected[..], 4));
}

#[test]
fn memory_is_bounded_and_no_id_is_lost() {
    let ids = of_values((0..10_000).map(|index| index % 2).chain([5]));
    assert_eq!((ids.distinct().count(), ids.has_too_many()), (3, false));
    assert_eq!((ids.runs().len(), &ids.runs()[2_000].records), (2_001, &(10_000..10_001)));
    let most = MAX_SCHEMA_IDS as i32;
    for (count, has_too_many) in [(most, false), (most + 1, true), (10 * most, true)] {
        let ids = of_values(0..count);
        assert_eq!(ids.has_too_many(), has_too_many);
        assert!(ids.runs().len() <= MAX_SCHEMA_IDS + 1);
    }
}

#[test]
fn damaged_records_get_the_verdict_of_plain_validation() {
    let intact = sample(Codec::None);
    for (at, byte) in (HEADER_LEN..intact.len()).flat_map(|at| [0, 1, 36, 255].map(|b| (at, b))) {
        let mut batch = intact.clone();
        batch[at] = byte;
        let (batch, rules, mut ids) = (seal(batch), Rules::default(), SchemaIds::new(true, true));
        let verdict = validate_with_schema_ids(&batch, &rules, NOW, &mut ids);
        assert_eq!(verdict, validate(&batch, &rules, NOW), "{byte} at {at}");
    }
}

#[test]
fn ids_are_shown_as_the_registry_shows_them() {
    assert_eq!(SchemaId::Id(-3).to_string(), "schema id -3");
    let guid = SchemaId::Guid(std::array::from_fn(|at| at as u8));
    assert_eq!(guid.to_string(), "schema GUID 00010203-0405-0607-0809-0a0b0c0d0e0f");
}
