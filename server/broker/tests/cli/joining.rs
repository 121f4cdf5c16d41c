//! `corelog format`, and starts whose directories, settings and controllers do not agree.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::{Command, Output};
use std::thread;

use crate::broker::{BrokerProcess, Directory, corelog, run, start_command};
use crate::{json, printed, refused, text};

const ID: &str = "5L6g3nShT-eMCtK--X86sw";

fn in_cluster(mut command: Command, controller: &str) -> Command {
    let servers = format!("controller.quorum.bootstrap.servers={controller}");
    for setting in ["process.roles=broker", "node.id=4", &servers] {
        command.args(["--set", setting]);
    }
    command
}

fn format(directory: &Directory, arguments: &[&str]) -> Command {
    let mut command = corelog();
    command.args(["format", "--data-dir"]).arg(&directory.0).args(arguments);
    command
}

fn start(directory: &Directory, controller: &str) -> Output {
    run(in_cluster(start_command(directory, "127.0.0.1:0"), controller), b"")
}

/// A controller of cluster `theirs` that serves ApiVersions and DescribeCluster 1.
fn mock_controller() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("its address").to_string();
    thread::spawn(move || {
        for mut socket in listener.incoming().map_while(Result::ok) {
            let mut size = [0; 4];
            while socket.read_exact(&mut size).is_ok() {
                let mut frame = vec![0; u32::from_be_bytes(size) as usize];
                socket.read_exact(&mut frame).expect("a whole frame");
                let body: &[u8] = match (frame[1], frame[3]) {
                    (18, 3..) => b"\0\0\x02\0\x3c\0\x01\0\x01\0\0\0\0\0\0",
                    (60, 1) => b"\0\0\0\0\0\0\0\0\x02\x07theirs\0\0\0\x01\x01\0\0\0\0\0",
                    other => panic!("API and version {other:?}"),
                };
                let size = (4 + body.len() as u32).to_be_bytes();
                socket.write_all(&[&size, &frame[4..8], body].concat()).expect("it is read");
            }
        }
    });
    address
}

#[test]
fn formatted_directories_keep_their_ids_and_more_can_be_added() {
    let root = Directory::new();
    let first = Directory(root.0.join("a"));
    let as_for_kafka = ["-t", ID, "-N", "--release-version", "4.3", "-f", "share.version=0"];
    assert!(printed(run(format(&first, &as_for_kafka), b"")).contains(ID));
    let broker = BrokerProcess::start(&first);
    printed(broker.ask(&["topic", "create", "t"]));
    refused(&run(format(&first, &["-g", "-t", ID]), b""), 1, &["stop that process"]);
    broker.terminate();

    let both = root.two();
    let table: [(&[&str], &str); 3] = [
        (&["-t", ID], "add --ignore-formatted"),
        (&["-g", "-t", "AQEBAQEBAQEBAQEBAQEBAQ"], "correct --cluster-id"),
        (&["-g", "-t", "x"], "is not a cluster id"),
    ];
    for (arguments, words) in table {
        refused(&run(format(&both, arguments), b""), 1, &[words]);
        assert!(!root.0.join("b").exists(), "{arguments:?}");
    }
    let added = json(run(format(&both, &["-g", "-t", ID, "-o", "json"]), b""));
    assert_eq!(added["formatted"].as_array().map(Vec::len), Some(1), "{added}");
    let broker = BrokerProcess::start(&both);
    assert!(broker.line.contains("/b, cores") && broker.line.ends_with(ID), "{}", broker.line);
    printed(broker.ask(&["topic", "describe", "t"]));
}

#[test]
fn a_start_that_cannot_join_says_why_and_changes_nothing() {
    let (single, member, empty) = (Directory::new(), Directory::new(), Directory::new());
    let (controller, broker) = (mock_controller(), BrokerProcess::start(&single));
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let silent = silent.local_addr().expect("its address").to_string();
    printed(run(in_cluster(format(&member, &["-t", "ours"]), &controller), b""));
    let meta = || fs::read(member.0.join("meta.properties")).expect("it is formatted");
    let before = meta();

    let theirs = ["belongs to cluster ours", "belongs to cluster theirs"];
    refused(&start(&member, &controller), 1, &theirs);
    refused(&start(&single, &controller), 1, &["belongs to a single node"]);
    let impatient = |controller: &str, ms: u32| {
        let mut command = in_cluster(start_command(&empty, "127.0.0.1:0"), controller);
        command.args(["--set", &format!("initial.broker.registration.timeout.ms={ms}")]);
        run(command, b"")
    };
    refused(&impatient(&silent, 500), 1, &["no controller has answered", &silent]);
    // A start retries a wrong address until its timeout, which a busy broker may need in full.
    let mut starts = [500, 5_000, 60_000].into_iter().map(|ms| impatient(broker.address(), ms));
    let told = starts.find(|output| text(&output.stderr).contains("is a broker's listener"));
    refused(&told.expect("the cause is named"), 1, &["no controller has answered"]);
    let alone = run(start_command(&member, "127.0.0.1:0"), b"");
    refused(&alone, 1, &["belongs to a node of cluster ours", "set process.roles"]);
    assert_eq!(meta(), before);
    assert_eq!(fs::read_dir(&empty.0).expect("it exists").count(), 0);
}
