//! The `.tar.gz` of a bundle: one directory, whose files only their owner may read.

use std::io::{self, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use tar::{Builder, Header};

use crate::clock;

pub(super) struct Archive<W: Write> {
    directory: String,
    tar: Builder<GzEncoder<W>>,
}

impl<W: Write> Archive<W> {
    pub(super) fn new(directory: &str, out: W) -> Archive<W> {
        let tar = Builder::new(GzEncoder::new(out, Compression::default()));
        Archive { directory: directory.to_owned(), tar }
    }

    pub(super) fn add(&mut self, path: &str, content: &[u8]) -> io::Result<()> {
        let mut header = Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(clock::now().0.unsigned_abs() / 1000);
        self.tar.append_data(&mut header, format!("{}/{path}", self.directory), content)
    }

    pub(super) fn finish(self) -> io::Result<()> {
        self.tar.into_inner()?.finish().map(drop)
    }
}
