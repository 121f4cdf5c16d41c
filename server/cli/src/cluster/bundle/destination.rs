//! Creates the bundle's file: private, whole or not at all, and never in the place of another.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{self, Path};

use rustix::fs::{Access, CWD, RenameFlags, access, renameat_with};
use rustix::io::Errno;

use crate::clock;
use crate::failure::Failure;

/// Fails early where [`create`] would.
pub(super) fn check(path: &Path) -> Result<(), Failure> {
    let checked = path::absolute(path).and_then(|whole| match whole.symlink_metadata() {
        Ok(_) => Err(ErrorKind::AlreadyExists.into()),
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        Err(_) => Ok(access(whole.parent().unwrap_or(&whole), Access::WRITE_OK)?),
    });
    checked.map_err(|error| failure(path, error))
}

pub(super) fn create(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let name = format!(".corelog-bundle-{}-{}.tmp", std::process::id(), clock::now().0);
    let draft = path.with_file_name(name);
    let opened = File::options().write(true).create_new(true).mode(0o600).open(&draft);
    let created = opened.and_then(|mut file| {
        let filled = file.write_all(bytes).and_then(|()| file.sync_all());
        let named = filled.and_then(|()| give_name(&draft, path));
        // After a rename it is gone already.
        _ = fs::remove_file(&draft);
        named
    });
    created.map_err(|error| failure(path, error))
}

/// NFS lacks this kind of rename, and FAT lacks links.
fn give_name(draft: &Path, path: &Path) -> io::Result<()> {
    match renameat_with(CWD, draft, CWD, path, RenameFlags::NOREPLACE) {
        Err(Errno::INVAL | Errno::NOSYS) => fs::hard_link(draft, path),
        renamed => Ok(renamed?),
    }
}

fn failure(path: &Path, error: io::Error) -> Failure {
    match error.kind() {
        ErrorKind::AlreadyExists if path.is_dir() => Failure::Declined(format!(
            "{} is a directory; name a file, such as {}",
            path.display(),
            path.join("bundle.tar.gz").display()
        )),
        ErrorKind::AlreadyExists => {
            Failure::Declined(format!("{} exists; remove it, or name another file", path.display()))
        }
        _ => Failure::Write { path: path.to_owned(), error },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_is_told_to_remove_a_directory() {
        let refused = check(Path::new(".")).expect_err("it is no file").to_string();
        assert!(refused.ends_with("is a directory; name a file, such as ./bundle.tar.gz"));
    }

    #[test]
    fn a_file_that_appears_after_the_check_stays() {
        let directory = std::env::temp_dir().join(format!("bundle-{}", std::process::id()));
        fs::create_dir(&directory).expect("a new directory");
        let path = directory.join("b.tar.gz");
        check(&path).expect("it is free");
        fs::write(&path, "theirs").expect("written");
        let refused = create(&path, b"ours").expect_err("it is taken").to_string();
        let left = fs::read_dir(&directory).expect("listed").count();
        let content = fs::read_to_string(&path).expect("read");
        fs::remove_dir_all(&directory).expect("removed");
        assert!(refused.contains("exists"), "{refused}");
        assert_eq!((left, content.as_str()), (1, "theirs"));
    }
}
