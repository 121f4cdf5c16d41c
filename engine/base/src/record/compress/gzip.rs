//! Reads a gzip file of one or more members.

use std::io::{self, Read};

use flate2::bufread::GzDecoder;

use super::{EMPTY_STREAMS_ERROR, MAX_EMPTY_STREAMS, Strictness};

pub(super) struct Reader<'a> {
    member: GzDecoder<&'a [u8]>,
    strictness: Strictness,
}

impl<'a> Reader<'a> {
    pub(super) fn new(payload: &'a [u8], strictness: Strictness) -> Reader<'a> {
        Reader { member: GzDecoder::new(payload), strictness }
    }
}

impl Read for Reader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let mut members = 0;
        loop {
            let len = self.member.read(out)?;
            let rest = *self.member.get_ref();
            if len > 0 || out.is_empty() || rest.is_empty() {
                return Ok(len);
            }
            members += 1;
            self.strictness.refuse_if(members > MAX_EMPTY_STREAMS, EMPTY_STREAMS_ERROR)?;
            self.member.reset(rest);
        }
    }
}
