//! Reads any range of a file, without having all of it in memory.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use corelog_core::file::is_padding;

use crate::failure::Failure;
use crate::progress;

/// Read at a time, at least.
const WINDOW: u64 = 1 << 20;

/// A file, or bytes in memory.
pub(super) trait Source: Read + Seek {}

impl<T: Read + Seek> Source for T {}

/// A file with the part of it that was read last.
pub(super) struct Reader {
    path: PathBuf,
    source: Box<dyn Source>,
    len: u64,
    start: u64,
    window: Vec<u8>,
}

impl Reader {
    pub(super) fn open(path: &Path) -> Result<Reader, Failure> {
        File::open(path).and_then(|file| Reader::new(path, file)).map_err(Failure::reading(path))
    }

    pub(super) fn new(path: &Path, mut source: impl Source + 'static) -> io::Result<Reader> {
        let len = source.seek(SeekFrom::End(0))?;
        let (path, source) = (path.to_owned(), Box::new(source));
        Ok(Reader { path, source, len, start: 0, window: Vec::new() })
    }

    /// The length of the file when it was opened.
    pub(super) fn len(&self) -> u64 {
        self.len
    }

    /// `len` bytes from `at` on, or fewer where the file ends.
    pub(super) fn bytes(&mut self, at: u64, len: u64) -> Result<&[u8], Failure> {
        let (at, end) = (at.min(self.len), (at + len).min(self.len));
        if at < self.start || end > self.start + self.window.len() as u64 {
            let percent = progress::percent(at, self.len);
            progress::set(format_args!("{percent} % of {}", self.path.display()));
            self.start = at;
            self.window.resize(len.max(WINDOW).min(self.len - at) as usize, 0);
            self.source
                .seek(SeekFrom::Start(at))
                .and_then(|_| self.source.read_exact(&mut self.window))
                .map_err(Failure::reading(&self.path))?;
        }
        Ok(&self.window[(at - self.start) as usize..(end - self.start) as usize])
    }

    /// Where the padding begins that the file ends with.
    pub(super) fn end_of_data(&mut self) -> Result<u64, Failure> {
        for at in (0..self.len.div_ceil(WINDOW)).rev().map(|window| window * WINDOW) {
            if let Some(last) = self.bytes(at, WINDOW)?.iter().rposition(|byte| !is_padding(*byte))
            {
                return Ok(at + last as u64 + 1);
            }
        }
        Ok(0)
    }
}
