//! Shell completions and man pages.

use std::fs;
use std::process::Command;

use crate::broker::{Directory, corelog, run};
use crate::printed;

#[test]
fn bash_completes_a_command() {
    let mut completion = corelog();
    completion.args(["completion", "bash"]);
    let script = printed(run(completion, b""))
        + "COMP_WORDS=(corelog topic gr); COMP_CWORD=2; _corelog corelog gr topic; echo $COMPREPLY";
    assert_eq!(printed(run(Command::new("bash"), script.as_bytes())), "grow\n");
}

#[test]
fn commands_have_man_pages() {
    let directory = Directory::new();
    let pages = directory.0.join("man1");
    let mut man = corelog();
    man.arg("man").arg(&pages);
    printed(run(man, b""));
    for (page, words) in
        [("corelog.1", "consume"), ("corelog-consume.1", "%T{iso}"), ("corelog-log-dump.1", "PATH")]
    {
        assert!(fs::read_to_string(pages.join(page)).expect(page).contains(words), "{page}");
    }
}
