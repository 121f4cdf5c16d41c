//! Security settings on a real broker: errors at the start, and secrets that stay hidden.

use std::fs;

use corelog_security::protocol::SecurityProtocol::SaslSsl;
use corelog_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};

use super::{ADMIN, Secured, Site};
use crate::broker::{corelog, run};
use crate::text;

const SECRET: &str = "hunter2";

#[test]
fn a_start_and_a_check_name_the_setting_as_written_before_anything_is_stored() {
    let site = Site::new();
    for (line, words) in [
        ("listener.name.sasl_ssl.ssl.keystore.location=/nowhere/a.pem", "/nowhere/a.pem"),
        ("listener.name.sasl_ssl.plain.sasl.jaas.config=hunter2 hunter2", "CLASS required"),
        ("listener.name.sasl_ssl.plain.sasl.server.callback.handler.class=a.B", "be honoured"),
    ] {
        let start = site.command(&[SaslSsl], &["listeners=SASL_SSL://127.0.0.1:0", line]);
        let mut check = corelog();
        check.args(["config", "check", &site.path("server.properties")]);
        let file = fs::read_to_string(site.path("server.properties")).expect("written");
        let place = format!("server.properties:{}: ", file.lines().count());
        let name = line.split('=').next().expect("a name");
        for output in [run(start, b""), run(check, b"")] {
            let said = text(&output.stderr);
            assert_eq!(output.status.code(), Some(2), "{said}");
            assert!([&place, name, words].iter().all(|part| said.contains(part)), "{said}");
            assert!(!said.contains(SECRET), "{said}");
        }
        assert_eq!(fs::read_dir(&site.data.0).expect("it exists").count(), 0);
    }
}

#[test]
fn a_secret_on_the_command_line_is_refused() {
    let site = Site::new();
    let mut command = site.command(&[SaslSsl], &[]);
    command.args(["--set", "listener.name.sasl_ssl.ssl.key.password=hunter2"]);
    let output = run(command, b"");
    let said = text(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(
        said.contains("process list; put it into the file") && !said.contains(SECRET),
        "{said}"
    );
}

#[test]
fn secrets_are_in_no_description_and_no_log() {
    let broker = Secured::start(&[
        "delegation.token.secret.key=hunter2",
        "listener.name.sasl_ssl.ssl.truststore.password=",
        "plugin.password=hunter2",
        "log.level=trace",
    ]);
    let resource = DescribeConfigsResource {
        resource_type: 4,
        resource_name: "1".into(),
        configuration_keys: None,
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        include_synonyms: true,
        include_documentation: true,
        report_part: 0,
    };
    let configs =
        broker.connect(ADMIN).call(&request).expect("described").results.remove(0).configs;
    for name in ["delegation.token.secret.key", "listener.name.sasl_ssl.plain.sasl.jaas.config"] {
        let entry = configs.iter().find(|entry| &*entry.name == name).expect(name);
        assert!(entry.is_sensitive && entry.value.is_none() && entry.config_type == 9, "{name}");
        assert!(!entry.synonyms.is_empty() && entry.synonyms.iter().all(|it| it.value.is_none()));
    }
    let printed = broker.ask(ADMIN, &["config", "get", "broker", "1"]);
    assert!(text(&printed.stdout).contains("delegation.token.secret.key"), "{printed:?}");
    let (_, log, _) = broker.stop();
    assert!(log.contains("listeners: SASL_SSL://127.0.0.1:0 (SASL_SSL); ACLs are on"), "{log}");
    for said in [text(&printed.stdout), &log] {
        assert!(!said.contains(SECRET) && !said.contains("admin-secret"), "{said}");
    }
}
