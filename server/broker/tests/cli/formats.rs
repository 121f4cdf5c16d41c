//! Formats, filters and bounds of `corelog produce` and `corelog consume`.

use crate::broker::{BrokerProcess, Directory};
use crate::{printed, refused};

const FORMAT: &str = r"%p %T %h %k %v{hex}\n";
const LINES: &str = "1 1000 a=1,b x ff0a\n1 2000 a=2 y 7b226e223a357d\n1 3000  x \n1 4000  z 7a\n";

fn create(broker: &BrokerProcess, topic: &str) {
    let flags = ["--partitions", "2", "--config", "retention.ms=-1"];
    printed(broker.ask(&[&["topic", "create", topic][..], &flags].concat()));
}

fn with_records(directory: &Directory) -> BrokerProcess {
    let broker = BrokerProcess::start(directory);
    create(&broker, "t");
    printed(broker.feed(&["produce", "t", "-Z", "-f", FORMAT], LINES.as_bytes()));
    broker
}

#[test]
fn what_is_printed_is_read_back_as_the_same_records() {
    let directory = Directory::new();
    let broker = with_records(&directory);
    assert_eq!(printed(broker.ask(&["consume", "t", "-f", FORMAT])), LINES);
    let json = printed(broker.ask(&["consume", "t", "-o", "json"]));
    create(&broker, "copy");
    printed(broker.feed(&["produce", "copy", "-f", "json"], json.as_bytes()));
    assert_eq!(printed(broker.ask(&["consume", "copy", "-o", "json"])), json);

    let flags = ["produce", "t", "-f", "%p %v", "-k", "k", "-H", "h=1", "--timestamp", "@5"];
    refused(&broker.feed(&flags, b"0 a\n9 b\n0 c\n"), 1, &["line 2", "no partition 9"]);
    assert_eq!(printed(broker.ask(&["consume", "t", "-p", "0", "-f", FORMAT])), "0 5 h=1 k 61\n");
    for (flags, line) in [(&["--print-key"][..], "1:2\tx\tnull\n"), (&["--null", "-"], "1:2\t-\n")]
    {
        let tombstones = ["consume", "t", "--offsets", "--filter", "!value"];
        assert_eq!(printed(broker.ask(&[&tombstones, flags].concat())), line);
    }
}

#[test]
fn bounds_and_filters_choose_records() {
    let directory = Directory::new();
    let broker = with_records(&directory);
    for (flags, offsets) in [
        ("--from -2", "23"),
        ("--from +1 --to -1", "12"),
        ("-p 1 --from 1 --to 2", "1"),
        ("-p 1 --from 3 --to 1", ""),
        ("--to 99", "0123"),
        ("--from @1500 --to 1970-01-01T00:00:04Z", "12"),
        ("--to @-1h", "0123"),
        ("--from @-1h", ""),
        ("--filter key=x --filter header.a", "0"),
        ("--filter value.n>4", "1"),
        ("--filter key!=x -n 2 --follow", "13"),
    ] {
        let words = format!("consume t -f %o {flags}");
        let output = broker.ask(&words.split(' ').collect::<Vec<_>>());
        assert_eq!(printed(output), offsets, "{flags}");
    }
    for flags in [["-f", "%x"], ["--filter", "size"], ["-f%v", "-ojson"], ["--to=1", "--follow"]] {
        refused(&broker.ask(&[["consume", "t"], flags].concat()), 2, &[]);
    }
}
