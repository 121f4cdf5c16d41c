//! Which settings and directories make a controller, and its listeners and settings.

use std::fs;

use corelog_metadata::settings::controller::ControllerSettings;

use super::super::describe::{describe_broker, describe_cluster};
use super::super::load::{Loaded, load, load_voter};
use super::{accepted, loaded, map, properties, refused, sources, toml};

const NODE: &str = "node.id=1\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\n";
const THREE: &str = "controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093";
const OWN: &str = "controller.quorum.voters=1@a:9093";
const LOCAL: &str = "controller.quorum.voters=1@localhost:9093";
const TWICE: &str = "controller.quorum.voters=1@[::1]:9093\noffsets.topic.replication.factor=2";
const OTHER: &str = "controller.quorum.voters=2@b:9093";
const STOCK: &str = "controller.quorum.bootstrap.servers=localhost:9093";
const DYNAMIC: &str = "controller.quorum.bootstrap.servers=a:9093,b:9093";

fn combined(more: &str) -> String {
    format!("process.roles=broker,controller\n{NODE}{THREE}\n{more}")
}

fn kind(found: &Loaded) -> &'static str {
    match (&found.config.cluster, &found.config.controller) {
        (None, None) if found.alone == Some(crate::Alone::Kept) => "kept",
        (None, None) => "single",
        (Some(_), None) => "broker",
        (Some(_), Some(controller)) if controller.has_broker => "combined",
        (Some(_), Some(_)) => "controller",
        (None, Some(_)) => panic!("a controller without a cluster"),
    }
}

#[test]
fn settings_and_directories_choose_the_kind_of_node() {
    let root = std::env::temp_dir().join(format!("corelog-modes-{}", std::process::id()));
    // The roles in meta.properties, if it exists, and whether there is a quorum directory.
    let directories = [
        ("empty", None, false),
        ("earlier", Some(""), false),
        ("single", Some("process.roles=broker,controller"), false),
        ("member", Some("process.roles=broker"), false),
        ("waiting", None, true),
        ("growing", Some("process.roles=broker,controller"), true),
    ];
    for (name, roles, has_quorum) in directories {
        let path = root.join(name);
        fs::create_dir_all(path.join(if has_quorum { "quorum" } else { "" })).expect("writable");
        if let Some(roles) = roles {
            let meta = format!("corelog.format=6\n{roles}\n");
            fs::write(path.join("meta.properties"), meta).expect("writable");
        }
    }
    let both = "broker,controller";
    // The kind of node in each of those directories, and with `load_voter` in the second.
    let table = [
        (both, "", "single single single single single single single"),
        (both, STOCK, "single single single combined combined combined combined"),
        (both, OWN, "combined single single combined combined combined combined"),
        (both, TWICE, "combined single single combined combined combined combined"),
        (both, LOCAL, "single single single combined combined combined combined"),
        (both, OTHER, "combined kept kept combined combined combined combined"),
        (both, DYNAMIC, "combined kept kept combined combined combined combined"),
        (both, THREE, "combined kept combined combined combined combined combined"),
        ("broker", OTHER, "broker kept broker broker broker broker kept"),
        ("broker", "", "single single single single single single single"),
        ("broker,other", THREE, "refused single single single single single single"),
    ];
    for (roles, controllers, expected) in table {
        let kind_in = |names: &[&str], as_voter: bool| {
            let paths = Vec::from_iter(names.iter().map(|it| root.join(it).display().to_string()));
            let paths = paths.join(",");
            let text = format!("process.roles={roles}\n{NODE}{controllers}\nlog.dirs={paths}");
            let from = sources((Some(("s.properties", &text)), &[], &[]));
            let found = if as_voter { load_voter(&from) } else { load(&from) };
            let Ok(found) = found else { return "refused" };
            let names_grow = found.notices.iter().any(|one| one.why.contains("cluster grow"));
            let stays = if [OWN, TWICE].contains(&controllers) { "single" } else { "kept" };
            assert_eq!(names_grow, kind(&found) == stays && roles == both, "{text}");
            kind(&found)
        };
        let mut found = Vec::from(directories.map(|(name, ..)| kind_in(&[name], false)));
        assert_eq!(kind_in(&["empty", "earlier"], false), found[1], "an added disk");
        assert_eq!(kind_in(&["earlier", "member"], false), found[3], "a second disk after growth");
        found.push(kind_in(&["earlier"], true));
        assert_eq!(found.join(" "), expected, "{roles} with {controllers}");
    }
    fs::remove_dir_all(root).expect("it is ours");
}

#[test]
fn a_lone_bootstrap_server_is_joined_only_on_another_machine() {
    for (server, expected, warns) in [
        ("localhost:9093", "single", false),
        ("a:9093", "single", false),
        ("127.0.0.2:9093", "single", true),
        ("localhost:1", "single", true),
        ("192.0.2.1:9093", "combined", false),
    ] {
        let found = properties(&format!(
            "{NODE}advertised.listeners=a:9092\ncontroller.quorum.bootstrap.servers={server}"
        ));
        let has_warning = found.notices.iter().any(|one| one.why.contains("--no-initial"));
        assert_eq!((kind(&found), has_warning), (expected, warns), "{server}");
    }
}

#[test]
fn controller_listeners_are_advertised_as_in_kafka() {
    let alone = "process.roles=controller\nnode.id=1\nlisteners=CONTROLLER://:9093\n";
    let two = "controller.listener.names=b,a\nlisteners=A://h:1,B://0.0.0.0:2";
    let table = [
        (format!("{alone}{STOCK}"), ":9093=machine:9093", 0),
        (format!("{alone}{STOCK}\nadvertised.listeners=CONTROLLER://x:1"), ":9093=x:1", 0),
        (format!("{alone}{THREE}"), ":9093=a:9093", 0),
        (format!("{alone}{THREE}\nadvertised.listeners=CONTROLLER://x:1"), ":9093=a:9093", 1),
        (format!("{alone}{OTHER}"), ":9093=machine:9093", 1),
        (format!("{alone}{THREE}\n{two}"), "0.0.0.0:2=a:9093 h:1=h:1", 1),
        (combined(""), ":9093=a:9093", 0),
    ];
    for (text, expected, notices) in table {
        let found = properties(&text);
        assert_eq!(found.notices.len(), notices, "{text}: {:?}", found.notices);
        let controller = found.config.controller.expect("a controller");
        let each = controller.listeners.iter().map(|it| format!("{}={}", it.bind, it.advertised));
        assert_eq!(Vec::from_iter(each).join(" "), expected, "{text}");
        assert_eq!(found.config.listeners.len(), usize::from(controller.has_broker), "{text}");
    }
}

#[test]
fn a_controllers_wrong_settings_are_refused() {
    let table = [
        ("process.roles=controller,brokers", "`brokers`, which is not a role"),
        ("process.roles=controller", "PLAINTEXT is not in controller.listener.names"),
        ("process.roles=controller\ncontroller.quorum.voters=", "a controller needs"),
        ("listeners=PLAINTEXT://:9092", "add CONTROLLER://:9093"),
        ("listeners=CONTROLLER://:9093", "no listener is left for clients"),
        ("listeners=PLAINTEXT://:9092,CONTROLLER://:9092", "two listeners are on port 9092"),
        ("listeners=PLAINTEXT://:9092,CONTROLLER://:0", "give it a fixed port"),
        ("advertised.listeners=CONTROLLER://0.0.0.0:9093", "advertises every address"),
        ("inter.broker.listener.name=CONTROLLER", "set inter.broker.listener.name"),
        ("controller.listener.names=CONTROLLER,SSL", "listener SSL is not in `listeners`"),
        ("controller.listener.names=", "controller.listener.names is empty"),
        ("controller.quorum.voters=1@a:1,1@b:1", "`1@b:1`, whose id or address"),
        ("controller.quorum.voters=1@a:1,2@a:1", "`2@a:1`, whose id or address"),
        ("controller.quorum.election.timeout.ms=0", "must be at least 1"),
        ("create.topic.policy.class.name=a.B", "no Java class is loaded"),
    ];
    for (more, words) in table {
        let said = refused(loaded((Some(("s.properties", &combined(more))), &[], &[])));
        assert!(said.contains(words), "{more}: {said}");
    }
}

#[test]
fn the_controllers_settings_arrive_from_a_file_and_from_the_environment() {
    let of = |found: Loaded| found.config.controller.expect("a controller");
    assert_eq!(of(properties(&combined(""))).settings, ControllerSettings::default());
    let text = combined(
        "broker.session.timeout.ms=7\nleader.imbalance.check.interval.seconds=2\n\
         unclean.leader.election.interval.ms=3\nmetadata.max.idle.interval.ms=0\n\
         metadata.log.max.record.bytes.between.snapshots=4\n\
         metadata.log.max.snapshot.interval.ms=5\nmin.insync.replicas=6\n\
         unclean.leader.election.enable=true\ncontroller.quorum.election.timeout.ms=8",
    );
    let expected = ControllerSettings {
        short_session_ms: 7,
        session_ms: 7,
        balance_interval_ms: Some(2000),
        unclean_interval_ms: 3,
        idle_interval_ms: None,
        snapshot_bytes: 4,
        snapshot_ms: Some(5),
        min_insync_replicas: Some(6),
        allows_unclean_election: true,
        ..ControllerSettings::default()
    };
    let found = of(properties(&text));
    assert_eq!((&found.settings, found.election_timeout_ms), (&expected, 8));
    let mut from = sources((None, &[], &[]));
    let variable = |name: &str| format!("KAFKA_{}", name.to_uppercase().replace('.', "_"));
    let lines = text.lines().filter_map(|line| line.split_once('='));
    from.environment = lines.map(|(name, text)| (variable(name), text.to_owned())).collect();
    assert_eq!(of(accepted(load(&from))), found);
    let off = of(properties(&combined("auto.leader.rebalance.enable=false")));
    assert_eq!(off.settings.balance_interval_ms, None);
}

#[test]
fn a_session_that_is_set_to_kafkas_default_counts_for_both_roles() {
    for (more, expected) in
        [("", (false, 3_000)), ("broker.session.timeout.ms=9000", (true, 9_000))]
    {
        let found = properties(&combined(more));
        let broker = found.config.cluster.expect("a cluster");
        let controller = found.config.controller.expect("a controller");
        assert_eq!((broker.is_session_set, controller.settings.short_session_ms), expected);
    }
}

#[test]
fn other_nodes_ignore_the_controllers_settings_and_do_not_describe_them() {
    let written = "auto.leader.rebalance.enable=true\nmetadata.max.idle.interval.ms=7\n\
                   leader.imbalance.check.interval.seconds=1";
    let broker = format!("process.roles=broker\nnode.id=1\n{OTHER}\n");
    let table = [
        (written.to_owned(), 3, "auto.leader.rebalance.enable=false"),
        (format!("{broker}{written}"), 3, "auto.leader.rebalance.enable=false"),
        (
            combined("drained.nodes=1"),
            1,
            "auto.leader.rebalance.enable=true leader.imbalance.check.interval.seconds=10",
        ),
    ];
    let is_shown =
        |name: &str| ["leader.reb", "imbalance", "drain"].iter().any(|it| name.contains(it));
    for (text, ignored, expected) in table {
        let found = properties(&text);
        let notices = found.notices.iter().filter(|one| one.why.starts_with("ignored"));
        assert_eq!(notices.count(), ignored, "{text}");
        let entries = describe_broker(&found.config).into_iter();
        let entries = entries.filter(|it| is_shown(&it.name));
        let lines = entries.map(|it| format!("{}={}", it.name, it.value.unwrap_or_default()));
        assert_eq!(Vec::from_iter(lines).join(" "), expected, "{text}");
    }
}

#[test]
fn drained_nodes_is_a_list_of_ids_for_all_brokers_of_a_cluster() {
    let (cluster, none) = (properties(&combined("")).config, map(&[]));
    let drained = |text| map(&[("drained.nodes", text)]);
    for (text, shown) in [("", ""), ("0, 2", "0,2")] {
        let config = cluster.with_dynamic(&drained(text), &none).expect(text);
        assert_eq!(describe_cluster(&config)[0].value.as_deref(), Some(shown));
        assert_eq!(config.controller, cluster.controller);
    }
    let table = [
        (cluster.with_dynamic(&drained("-1"), &none), "a node.id"),
        (cluster.with_dynamic(&drained("1,x"), &none), "a node.id"),
        (cluster.with_dynamic(&none, &drained("1")), "cannot be set for one broker"),
        (toml("").with_dynamic(&drained("1"), &none), "this is a single node"),
    ];
    for (outcome, words) in table {
        let said = outcome.expect_err(words)[0].to_string();
        assert!(said.contains(words), "{said}");
    }
}

#[test]
fn the_autopilots_settings_are_configs_of_all_brokers_also_on_a_single_node() {
    let none = map(&[]);
    for config in [properties(&combined("")).config, toml("")] {
        for (name, valid, invalid) in [
            ("autopilot", "advise", "true"),
            ("autopilot.interval.ms", "10", "9"),
            ("autopilot.replace.after.ms", "1", "0"),
            ("autopilot.copy.rate", "1", "0"),
        ] {
            let set = config.with_dynamic(&map(&[(name, valid)]), &none).expect(name);
            assert_eq!(describe_cluster(&set)[0].value.as_deref(), Some(valid));
            assert!(config.with_dynamic(&map(&[(name, invalid)]), &none).is_err(), "{name}");
            assert!(config.with_dynamic(&none, &map(&[(name, valid)])).is_err(), "{name}");
        }
    }
    let notices = properties(&combined("autopilot=off")).notices;
    assert!(notices.iter().any(|one| one.name == "autopilot" && one.why.contains("broker all")));
}
