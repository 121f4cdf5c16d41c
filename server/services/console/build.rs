//! Lists the files of `web` that a browser loads, so that the binary contains them. Types and the
//! settings of linters stay out.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

const MEDIA_TYPES: [(&str, &str); 5] = [
    ("html", "text/html; charset=utf-8"),
    ("js", "text/javascript; charset=utf-8"),
    ("css", "text/css; charset=utf-8"),
    ("svg", "image/svg+xml"),
    ("txt", "text/plain; charset=utf-8"),
];

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=web");
    let directory = |variable| PathBuf::from(env::var_os(variable).expect("Cargo sets it"));
    let (web, mut files) = (directory("CARGO_MANIFEST_DIR").join("web"), Vec::new());
    collect(&web, &mut files)?;
    files.sort();
    let mut table = String::from("&[\n");
    for (file, media_type) in files {
        let path = file.strip_prefix(&web).expect("the file is below the directory");
        let row = format!("({path:?}, {media_type:?}, include_bytes!({file:?}))");
        writeln!(table, "    {row},").expect("a string takes any text");
    }
    fs::write(directory("OUT_DIR").join("assets.rs"), table + "]\n")
}

fn collect(directory: &Path, files: &mut Vec<(PathBuf, &'static str)>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        if name.starts_with('.') || name == "node_modules" || name.ends_with(".config.js") {
            continue;
        }
        let extension = path.extension().unwrap_or_default();
        if path.is_dir() {
            collect(&path, files)?;
        } else if let Some((_, media_type)) = MEDIA_TYPES.iter().find(|it| extension == it.0) {
            files.push((path, media_type));
        }
    }
    Ok(())
}
