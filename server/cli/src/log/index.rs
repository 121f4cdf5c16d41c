//! Dumps an index file: pages, and their points.

use corelog_core::log::{
    Lack, PAGE_BYTES, Page, is_first_format_index, is_sound_first_format_index,
};

use super::reader::Reader;
use super::report::{Line, Report};
use crate::failure::Failure;

const UNFINISHED: &str = "the page was not written, or is of the first format";
const DAMAGED: &str =
    "the page does not match its checksum; a broker makes it anew from the segment";

const FIRST_FORMAT: &str = "the index is of the first format, which a broker still reads";
const FIRST_FORMAT_DAMAGED: &str =
    "the index is of the first format and damaged; a broker rebuilds it from the segment";

/// Bytes of an index of the first format that are read at most: those of a 170 GB segment.
const FIRST_FORMAT_MAX: u64 = 64 << 20;

pub(super) fn dump(file: &mut Reader, report: &mut Report<'_>) -> Result<(), Failure> {
    if is_first_format_index(file.bytes(0, PAGE_BYTES as u64)?) {
        return match is_sound_first_format_index(file.bytes(0, FIRST_FORMAT_MAX)?) {
            true => report.note(0, FIRST_FORMAT),
            false => report.damage(0, FIRST_FORMAT_DAMAGED),
        };
    }
    for at in (0..file.len()).step_by(PAGE_BYTES) {
        match Page::decode(file.bytes(at, PAGE_BYTES as u64)?) {
            Ok(page) => print_page(at, &page, report)?,
            Err(Lack::Unfinished) => report.note(at, UNFINISHED)?,
            Err(Lack::Damaged) => report.damage(at, DAMAGED)?,
        }
    }
    Ok(())
}

fn print_page(at: u64, page: &Page, report: &mut Report<'_>) -> Result<(), Failure> {
    let line = Line::new("page").with("at", at).with("segment", page.base.0);
    report.print(&line.with("until", page.until))?;
    page.points.iter().try_for_each(|point| {
        let line = Line::new("point").with("offset", point.offset.0).with("position", point.at);
        report.print(&line.with("max_timestamp_before", point.max_before.0))
    })
}
