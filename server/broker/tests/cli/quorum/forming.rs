//! Nodes form a cluster from Kafka's usual files, and join one.

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fs, thread};

use super::nodes::{Cluster, ID, NO_AUTO_JOIN, add_as_logged, create, has, stop};
use crate::broker::{BrokerProcess, corelog, run};
use crate::{printed, refused};

#[test]
fn static_voters_form_a_cluster_whichever_are_formatted() {
    for formatted in [&[][..], &[2], &[1, 2, 3]] {
        let cluster = Cluster::new();
        cluster.configure_three(&cluster.voters(3));
        formatted.iter().for_each(|node| drop(printed(cluster.format(*node, &[]))));
        let [first, second, third] = cluster.start([1, 2, 3]);
        let ids = [1, 2, 3].map(|node| cluster.meta(node, "cluster.id"));
        assert!(ids.iter().all(|id| first.line.ends_with(id)), "{ids:?}: {}", first.line);
        assert_eq!(ids[0] == ID, !formatted.is_empty());
        create(&first, "before", 3);
        drop(first);
        create(&second, "after", 2);
        has(&third, "before");
        stop([second, third]);
    }
}

#[test]
fn initial_controllers_form_a_cluster_that_survives_a_restart() {
    let cluster = Cluster::new();
    cluster.configure_three(&cluster.servers(3));
    let random = |_| {
        let mut command = corelog();
        command.arg("random-uuid");
        printed(run(command, b"")).trim().to_owned()
    };
    let ids = [1, 2, 3].map(random);
    let list =
        (1..).zip(&ids).map(|(node, id)| format!("{node}@{}:{id}", cluster.controller(node)));
    let list = Vec::from_iter(list).join(",");
    for (node, id) in (1..).zip(&ids) {
        printed(cluster.format(node, &["--initial-controllers", &list]));
        assert_eq!(cluster.meta(node, "directory.id"), *id);
    }
    let nodes = cluster.start([1, 2, 3]);
    create(&nodes[0], "t", 3);
    stop(nodes);
    let nodes = cluster.start([1, 2, 3]);
    has(&nodes[2], "t");
}

#[test]
fn a_standalone_voter_gains_a_new_node_and_a_former_broker() {
    let cluster = Cluster::new();
    cluster.configure_three(&cluster.servers(3));
    cluster.configure(3, "broker", &cluster.servers(3));
    printed(cluster.format(1, &["--standalone"]));
    let [first] = cluster.start([1]);
    printed(cluster.format(2, &["--no-initial-controllers"]));
    let [mut second, broker] = cluster.start([2, 3]);
    create(&broker, "t", 3);
    add_as_logged(&mut second);
    stop([broker]);
    cluster.configure(3, "broker,controller", &cluster.servers(3));
    let [mut third] = cluster.start([3]);
    add_as_logged(&mut third);

    drop(first);
    create(&second, "without-the-founder", 2);
    cluster.configure(1, "broker", &cluster.servers(3));
    let [former] = cluster.start([1]);
    has(&former, "t");
    assert!(cluster.data(1).join("quorum").is_dir());

    drop(former);
    fs::remove_dir_all(cluster.data(1)).expect("it is ours");
    cluster.configure(1, "broker,controller", &cluster.servers(3));
    printed(cluster.format(1, &["--standalone"]));
    has(&cluster.start([1])[0], "t");
}

#[test]
fn without_auto_join_one_command_makes_a_wiped_node_a_voter() {
    let cluster = Cluster::new();
    cluster.configure_three(&format!("{}\n{NO_AUTO_JOIN}", cluster.voters(3)));
    let [first, second, third] = cluster.start([1, 2, 3]);
    create(&first, "t", 3);
    let (id, directory) = (cluster.meta(1, "cluster.id"), cluster.meta(1, "directory.id"));
    drop(first);
    fs::remove_dir_all(cluster.data(1)).expect("it is ours");
    let [mut wiped] = cluster.start([1]);
    assert!(wiped.line.ends_with(&id) && cluster.meta(1, "directory.id") != directory);
    has(&wiped, "t");
    add_as_logged(&mut wiped);
    drop(second);
    create(&third, "with-its-vote", 2);
}

#[test]
fn a_controller_without_a_broker_serves_one() {
    let cluster = Cluster::new();
    let http = format!("{}:21404", cluster.host);
    cluster.configure(1, "controller", &format!("{}\nhttp.listener={http}", cluster.voters(1)));
    let alone = "offsets.topic.replication.factor=1";
    cluster.configure(2, "broker", &format!("{}\n{alone}", cluster.voters(1)));
    let [controller, broker] = cluster.start([1, 2]);
    assert_eq!(controller.address(), cluster.controller(1));
    assert!(broker.line.ends_with(&cluster.meta(1, "cluster.id")), "{}", broker.line);
    create(&broker, "t", 1);
    let journals = fs::read_dir(cluster.data(1).join("journal")).expect("formatted");
    assert_eq!(journals.count(), 0);
    let open = fs::read_dir(format!("/proc/{}/fd", controller.pid())).expect("it runs").flatten();
    let mut open = open.filter_map(|fd| fs::read_link(fd.path()).ok());
    assert!(!open.any(|path| path.to_string_lossy().contains("io_uring")));
    refused(&cluster.run(1, &["start", "--set", "http.listener=off"]), 1, &["in use"]);

    stop([controller]);
    let [controller] = cluster.start([1]);
    create(&broker, "after-a-restart", 1);
    stop([broker]);
    stop([controller]);
}

#[test]
fn an_empty_controller_forms_no_cluster_while_a_broker_of_the_old_one_calls() {
    let cluster = Cluster::new();
    cluster.configure(1, "controller", &cluster.voters(1));
    cluster.configure(2, "broker", &cluster.voters(1));
    let [controller, broker] = cluster.start([1, 2]);
    create(&broker, "t", 1);
    stop([controller]);
    let unmounted = cluster.data(1).with_extension("unmounted");
    fs::rename(cluster.data(1), &unmounted).expect("it is ours");

    // On a busy machine the broker may need longer than usual to call.
    let patient = ["start", "--set", "controller.quorum.election.timeout.ms=10000"];
    let outcome =
        BrokerProcess::launch(cluster.command(1, &patient)).logs(" the controller quorum");
    assert!(outcome.contains("the broker 2 of an existing cluster"), "{outcome}");

    fs::remove_dir_all(cluster.data(1)).expect("it is ours");
    let migrate = ["migrate", "controllers", "--founder", "1", "--from", "old", "--dry-run"];
    refused(&cluster.run(1, &migrate), 2, &["in place of controller.quorum.voters"]);
    fs::rename(unmounted, cluster.data(1)).expect("it is ours");
    let _controller = cluster.start([1]);
    has(&broker, "t");
}

#[test]
fn a_wiped_founder_does_not_start_as_a_single_node_while_its_cluster_calls() {
    let cluster = Cluster::new();
    cluster.configure(1, "broker,controller", &cluster.servers(1));
    fs::create_dir_all(cluster.data(1)).expect("writable");
    let (address, has_ended) = (cluster.controller(1), AtomicBool::new(false));
    let output = thread::scope(|scope| {
        scope.spawn(|| {
            let started = Instant::now();
            while !has_ended.load(Ordering::Relaxed) && started.elapsed().as_secs() < 60 {
                drop(TcpStream::connect(&address).and_then(|mut it| it.write_all(&[0; 4])));
                thread::sleep(Duration::from_millis(10));
            }
        });
        let output = cluster.run(1, &["start"]);
        has_ended.store(true, Ordering::Relaxed);
        output
    });
    refused(&output, 2, &["calls its controller listener"]);
    assert!(!cluster.data(1).join("meta.properties").exists());
}

#[test]
fn the_controllers_threads_may_use_every_core() {
    let cluster = Cluster::new();
    cluster.configure(1, "broker,controller", &cluster.servers(1));
    printed(cluster.format(1, &["--standalone"]));
    let [node] = cluster.start([1]);
    let field = |status: &str, name: &str| {
        status.lines().find_map(|line| line.strip_prefix(name)).expect(name).trim().to_owned()
    };
    let own = fs::read_to_string("/proc/self/status").expect("readable");
    let tasks = fs::read_dir(format!("/proc/{}/task", node.pid())).expect("it runs").flatten();
    let tasks = tasks.filter_map(|task| fs::read_to_string(task.path().join("status")).ok());
    let is_controllers = |status: &String| {
        ["controller", "quorum"].iter().any(|name| field(status, "Name:").ends_with(name))
    };
    let cores = |status: String| field(&status, "Cpus_allowed_list:");
    let found = Vec::from_iter(tasks.filter(is_controllers).map(cores));
    assert_eq!(found, vec![cores(own); 2]);
}

#[test]
fn a_voter_outwaits_the_registration_timeout_and_a_signal_ends_its_wait() {
    for (roles, is_formatted) in
        [("broker,controller", true), ("broker,controller", false), ("controller", false)]
    {
        let cluster = Cluster::new();
        let more = format!("{}\ninitial.broker.registration.timeout.ms=1", cluster.voters(3));
        cluster.configure(1, roles, &more);
        if is_formatted {
            printed(cluster.format(1, &[]));
        }
        let node = cluster.launch(1);
        let waits = node.logs("without a time limit");
        let (status, log) = node.terminate();
        assert!(status.success(), "{roles}: {status}, {log}");
        assert_eq!(waits.contains("meant to be a single node"), !is_formatted, "{waits}");
        assert_eq!(cluster.data(1).join("meta.properties").exists(), is_formatted);
    }
}

#[test]
fn a_voter_that_cannot_start_says_why() {
    let cluster = Cluster::new();
    cluster.configure_three(&cluster.voters(3));
    let _taken = TcpListener::bind(cluster.controller(1)).expect("a free port");
    refused(&cluster.run(1, &["start"]), 1, &[&cluster.controller(1)]);

    fs::create_dir(cluster.data(2)).expect("writable");
    let kafkas = format!("version=1\ncluster.id={ID}\nnode.id=2\n");
    fs::write(cluster.data(2).join("meta.properties"), kafkas).expect("writable");
    refused(&cluster.run(2, &["start"]), 1, &["needs no `kafka-storage format`"]);
    assert_eq!(fs::read_dir(cluster.data(2)).expect("it exists").count(), 1);

    printed(cluster.format(3, &[]));
    refused(&cluster.run(3, &["start", "--set", "node.id=1"]), 1, &["belongs to node 3"]);
    let single = ["start", "--set", "controller.quorum.voters="];
    refused(&cluster.run(3, &single), 1, &["the settings are a single node's"]);
}

#[test]
fn a_failed_controller_ends_its_process_unless_that_has_a_broker() {
    let cluster = Cluster::new();
    let more = format!("{}\nmetadata.log.max.record.bytes.between.snapshots=1", cluster.servers(2));
    let break_disk = |node| {
        let data = cluster.data(node);
        fs::rename(data.join("quorum"), data.join("gone")).expect("it is ours");
    };
    cluster.configure(1, "controller", &more);
    printed(cluster.format(1, &["--standalone"]));
    let [mut controller] = cluster.start([1]);
    break_disk(1);
    controller.logged_after("ERROR the quorum directory has an I/O error");
    assert_eq!(controller.terminate().0.code(), Some(1));

    cluster.configure(2, "broker,controller", &more);
    printed(cluster.format(2, &["--standalone"]));
    let [mut combined] = cluster.start([2]);
    create(&combined, "t", 1);
    break_disk(2);
    combined.logged_after("the controller has stopped, and the broker goes on");
    printed(combined.feed(&["produce", "t"], b"more\n"));
    assert!(combined.terminate().0.success());
}
