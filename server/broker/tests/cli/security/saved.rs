//! Names and passwords from files as people save them.

use corelog_security::protocol::SecurityProtocol::SaslSsl;
use corelog_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
};

use super::{ADMIN, Secured};
use crate::broker::{corelog, run};
use crate::{json, printed, refused};

#[test]
fn a_deny_from_a_saved_list_denies_or_is_refused() {
    let broker = Secured::start(&[]);
    let admin = |line: &str| broker.ask(ADMIN, &Vec::from_iter(line.split(' ')));
    let deny = |verb: &[&str], row: &str| {
        let (user, topic) = row.split_once(',').expect("two columns");
        let flags = ["--deny", "--operation=read", "--principal", user, "--topic", topic];
        broker.ask(ADMIN, &[&["acl"], verb, &flags].concat())
    };
    let may_read = || broker.ask("bob", &["consume", "payroll"]).status.success();
    printed(admin("topic create payroll"));
    printed(broker.feed(ADMIN, &["produce", "payroll"], b"one"));
    printed(admin("acl add --principal * --topic payroll --operation read"));
    for row in ["bob,payroll\r", "bob ,payroll", "\u{feff}User: bob, payroll"] {
        refused(&deny(&["add"], row), 0, &["is taken as"]);
        assert!(!may_read(), "{row:?}");
        printed(deny(&["remove"], row));
        assert!(may_read(), "{row:?}");
    }
    for (host, is_denied) in [("127.0.0.0/8\r", true), ("192.0.2.0/24", false)] {
        printed(deny(&["add", "--host", host], "bob,payroll"));
        assert_eq!(may_read(), !is_denied, "{host:?}");
        printed(deny(&["remove", "--host", host], "bob,payroll"));
    }
    let wrong = ["bob,payroll,orders", "user:bob,payroll", "\"bob\",payroll", " ,payroll"];
    for (row, status) in wrong.iter().zip([2, 2, 0, 2]) {
        refused(&deny(&["add"], row), status, &["never match"]);
    }

    // As an earlier release has stored them, beside the intended ACL.
    for row in wrong.iter().chain(&["bob,payroll\r", "bob ,payroll", "bob,payroll"]) {
        printed(deny(&["add", "--verbatim"], row));
    }
    let listed = admin("acl list");
    refused(&listed, 0, &["6 ACLs may never match"]);
    let listed = printed(listed);
    assert!(
        listed.contains(r#" "User:bob "  "#) && listed.contains(r#" "payroll\r"  "#),
        "{listed}"
    );
    assert!(json(admin("acl list --suspect -o json"))["acls"][5]["suspect"].is_string());
    assert!(printed(deny(&["remove"], "bob ,payroll")).starts_with("removed 1 ACL\n"));
    refused(&admin("acl remove --suspect"), 1, &["to remove 5 ACLs, add --yes"]);
    printed(admin("acl remove --suspect --yes"));
    assert!(!may_read() && admin("acl list").stderr.is_empty());
}

#[test]
fn a_saved_name_and_password_log_in_or_get_a_warning() {
    let broker = Secured::start(&[]);
    let add = |name, password| {
        let file = broker.site.write("new", password);
        broker.ask(
            ADMIN,
            &["user", "add", name, "--mechanism=scram-sha-512", "--password-file", &file],
        )
    };
    let logs_in = |password| {
        let mut command = corelog();
        command.args(["topic", "list", "--sasl-user=eve", "--bootstrap", broker.address(SaslSsl)]);
        command.args(["--tls-ca", &broker.site.path("ca.pem")]);
        command.args(["--sasl-password-file", &broker.site.write("login", password)]);
        run(command, b"").status.success()
    };
    for (name, saved, warning, login) in [
        ("eve\r", "first\r\n", "is taken as \"eve\"", "\r\nfirst\n  \n"),
        ("eve", "example  \n", "ends in white space", "example  "),
        ("eve", "\texample\n", "begins with white space", "\texample"),
        ("eve", "example\n  \n", "", "example"),
    ] {
        let added = add(name, saved);
        refused(&added, 0, &[warning]);
        assert!(added.stderr.is_empty() == warning.is_empty() && logs_in(login), "{saved:?}");
    }
    refused(&add("User:eve", "example"), 0, &["warning", "`User:` counts"]);

    let upsertions = vec![ScramCredentialUpsertion {
        name: "eve ".into(),
        mechanism: 1,
        iterations: 4096,
        salt: vec![1_u8; 16].into(),
        salted_password: vec![1_u8; 32].into(),
    }];
    let request = AlterUserScramCredentialsRequest { deletions: Vec::new(), upsertions };
    broker.connect(ADMIN).call(&request).expect("a response");
    assert!(printed(broker.ask(ADMIN, &["user", "list"])).contains("\"eve \""));
    for name in ["eve ", "eve"] {
        assert_eq!(
            json(broker.ask(ADMIN, &["user", "remove", "eve ", "-o", "json"]))["name"],
            name
        );
    }
}
