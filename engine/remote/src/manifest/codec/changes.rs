//! The bytes of a manifest's history, and of its pages.

use bytes::{BufMut, Bytes, BytesMut};
use corelog_base::id::{LeaderEpoch, Offset, Timestamp};
use corelog_base::little_endian::{Fields, put_list};

use super::{
    get_epoch, get_name, get_object, get_page, get_purpose, put_epoch, put_name, put_object,
    put_page, put_purpose,
};
use crate::frame::{Format, Malformed, flag};
use crate::manifest::Name;
use crate::manifest::changes::{
    Change, Generation, History, HistoryPage, Item, Kind, Retired, State,
};

const FORMAT: Format = Format(b"CLRH", "remote history pages");

impl HistoryPage {
    pub(crate) fn encode(name: Name, changes: &[Change]) -> Bytes {
        FORMAT.encode(&name.binding(), |out| put_list(out, changes, put_change))
    }

    /// Reads the page's object, and returns the changes that have not expired.
    pub fn decode(&self, bytes: &[u8]) -> Result<Vec<Change>, Malformed> {
        FORMAT.decode(&self.name.binding(), bytes, |f| {
            let mut changes = f.list(get_change)?;
            let is_whole = changes.len() == self.changes as usize && self.skipped < self.changes;
            is_whole.then(|| changes.split_off(self.skipped as usize))
        })
    }
}

pub(super) fn put_history(out: &mut BytesMut, history: &History) {
    let Generation { number, began, epoch, reach, cleaned } = history.generation;
    out.put_u64_le(number);
    out.put_i32_le(epoch.0);
    put_all(out, [began.0, reach.0, cleaned[0].0, cleaned[1].0, history.from.0]);
    put_keep(out, history.keep_ms);
    out.put_u64_le(history.expired);
    put_list(out, &history.pages, |out, page| {
        let HistoryPage { times, expiries, offsets, .. } = page;
        put_name(out, page.name);
        out.put_u32_le(page.changes);
        out.put_u32_le(page.skipped);
        put_all(out, [times[0].0, times[1].0, expiries[0].0, expiries[1].0]);
        out.put_u64_le(page.keep_ms);
        out.put_u64_le(page.bytes);
        put_all(out, [offsets.start.0, offsets.end.0]);
    });
    put_list(out, &history.changes, put_change);
}

pub(super) fn get_history(f: &mut Fields<'_>) -> Option<History> {
    Some(History {
        is_old_format: false,
        generation: Generation {
            number: f.u64()?,
            epoch: LeaderEpoch(f.i32()?),
            began: Timestamp(f.i64()?),
            reach: Offset(f.i64()?),
            cleaned: [Offset(f.i64()?), Offset(f.i64()?)],
        },
        from: Timestamp(f.i64()?),
        keep_ms: if flag(f)? { Some(f.u64()?) } else { None },
        expired: f.u64()?,
        pages: f.list(|f| {
            let page = HistoryPage {
                name: get_name(f)?,
                changes: f.u32()?,
                skipped: f.u32()?,
                times: [Timestamp(f.i64()?), Timestamp(f.i64()?)],
                expiries: [Timestamp(f.i64()?), Timestamp(f.i64()?)],
                keep_ms: f.u64()?,
                bytes: f.u64()?,
                offsets: get_offset(f)?..get_offset(f)?,
            };
            (page.skipped < page.changes).then_some(page)
        })?,
        changes: f.list(get_change)?,
    })
}

fn put_all<const N: usize>(out: &mut BytesMut, fields: [i64; N]) {
    fields.into_iter().for_each(|field| out.put_i64_le(field));
}

fn put_keep(out: &mut BytesMut, keep_ms: Option<u64>) {
    out.put_u8(u8::from(keep_ms.is_some()));
    if let Some(ms) = keep_ms {
        out.put_u64_le(ms);
    }
}

fn get_offset(f: &mut Fields<'_>) -> Option<Offset> {
    f.i64().filter(|offset| *offset >= 0).map(Offset)
}

fn put_change(out: &mut BytesMut, Change { time, keep_ms, before, retired }: &Change) {
    out.put_i64_le(time.0);
    put_keep(out, *keep_ms);
    out.put_u64_le(before.generation);
    put_purpose(out, before.purpose);
    put_all(out, [before.start.0, before.end.0, before.saved.0, before.compacted.0]);
    let is_plain = *retired == Retired::default();
    out.put_u8(u8::from(!is_plain));
    if !is_plain {
        out.put_i64_le(retired.until.0);
        out.put_u64_le(retired.bytes);
        put_list(out, &retired.epochs, put_epoch);
        put_list(out, &retired.pages, put_page);
        put_list(out, &retired.objects, put_object);
        put_list(out, &retired.strays, |out, stray| {
            put_name(out, stray.name);
            out.put_u8(stray.kind as u8);
        });
    }
}

fn get_change(f: &mut Fields<'_>) -> Option<Change> {
    let change = Change {
        time: Timestamp(f.i64()?),
        keep_ms: if flag(f)? { Some(f.u64()?) } else { None },
        before: State {
            generation: f.u64()?,
            purpose: get_purpose(f)?,
            start: get_offset(f)?,
            end: get_offset(f)?,
            saved: Timestamp(f.i64()?),
            compacted: Offset(f.i64()?),
        },
        retired: if flag(f)? { get_retired(f)? } else { Retired::default() },
    };
    (change.before.start <= change.before.end).then_some(change)
}

fn get_retired(f: &mut Fields<'_>) -> Option<Retired> {
    Some(Retired {
        until: get_offset(f)?,
        bytes: f.u64()?,
        epochs: f.list(get_epoch)?,
        pages: f.list(get_page)?,
        objects: f.list(get_object)?,
        strays: f.list(|f| {
            let name = get_name(f)?;
            let kind = *[Kind::Object, Kind::Page, Kind::History].get(usize::from(f.u8()?))?;
            Some(Item { name, kind })
        })?,
    })
}
