//! Passes the commit to the binary as `BUILD_COMMIT`. Only this crate has it, so that a commit
//! rebuilds nothing else. Without git or a repository the variable stays unset.

use std::path::Path;
use std::process::Command;

/// A build script runs in its crate's directory.
const ROOT: &str = "../..";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // An unpacked source archive may lie within another project's repository.
    if !Path::new(ROOT).join(".git").exists() {
        return;
    }
    if let Some(commit) = git(&["rev-parse", "--short", "HEAD"]) {
        println!("cargo::rustc-env=BUILD_COMMIT={commit}");
    }
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    for name in ["HEAD"].into_iter().chain(branch.as_deref()) {
        watch(name);
    }
    if git(&["config", "extensions.refStorage"]).is_some_and(|format| format == "reftable") {
        watch("reftable");
    }
}

/// Reruns this script when a file of the repository changes. A packed branch has no file, and
/// Cargo takes a missing file for a changed one, so its directory is watched instead.
fn watch(name: &str) {
    let Some(path) = git(&["rev-parse", "--git-path", name]) else { return };
    if let Some(path) = Path::new(ROOT).join(path).ancestors().find(|path| path.exists()) {
        println!("cargo::rerun-if-changed={}", path.display());
    }
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").current_dir(ROOT).args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
