//! The driver without io_uring.

use std::process::Command;

#[test]
fn all_other_tests_pass_where_io_uring_is_denied() {
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/seccomp"));
    command.arg(std::env::current_exe().expect("a path")).args(["--skip", "fallback::"]);
    let output = command.output().expect("it starts");
    let printed = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&printed));
}
