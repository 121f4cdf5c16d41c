//! Security between the nodes of a cluster.

mod mirrors;
mod node_ids;
mod sessions;

use std::fs;
use std::process::Output;
use std::thread;
use std::time::{Duration, Instant};

use corelog_client::{Connection, Options, Stream};
use corelog_core::acl::{Operation, PatternType, Permission, ResourceType};
use corelog_core::id::Timestamp;
use corelog_core::record::NewRecord;
use corelog_security::properties::Properties;
use corelog_security::protocol::SecurityProtocol::{self, Plaintext, Ssl};
use corelog_security::tls::authority::Authority;
use corelog_wire::api::Request;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::acls::{AclCreation, CreateAclsRequest};
use corelog_wire::messages::broker_registration::BrokerRegistrationRequest;
use corelog_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use corelog_wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse, PartitionRequest, TopicRequest,
};
use corelog_wire::messages::end_txn::EndTxnRequest;
use corelog_wire::messages::fetch::FetchRequest;
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::messages::init_producer_id::InitProducerIdRequest;
use corelog_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use super::audit::{CLIENTS, hang_up};
use super::http::Http;
use super::rights::creation;
use super::{ADMIN, Site, TIMEOUT, load};
use crate::broker::{BrokerProcess, corelog, run};
use crate::printed;
use crate::quorum::nodes::{Cluster, PORTS, eventually};
use crate::transactions::numbered;
use crate::waits::wait_for;

/// Offsets from a broker's port to those of its controller listeners and of its brokers' listener.
const CONTROLLER: u16 = 100;
const SECOND: u16 = 200;
const COMBINED: &str = "broker,controller";
const NOT_LOADED: &str = "reason=\"the ACLs are not loaded yet";
const AUTHORIZER: &str = "\
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
    super.users=User:node;User:admin";

/// Nodes whose listeners use mutual TLS, unless their settings say otherwise.
struct Nodes {
    cluster: Cluster,
    site: Site,
}

impl Nodes {
    fn new() -> Nodes {
        Nodes { cluster: Cluster::new(), site: Site::new() }
    }

    fn address(&self, offset: u16) -> String {
        format!("{}:{}", self.cluster.host, PORTS + offset)
    }

    /// Writes a node's keystore.
    fn issue(&self, node: u16, authority: &Authority, name: &str, host: &str) {
        self.site.write(&format!("{node}.pem"), &authority.issue(name, &[host]).keystore());
    }

    fn configure(&self, node: u16, roles: &str, more: &str) {
        self.issue(node, &self.site.authority, "node", &self.cluster.host);
        let (keystore, ca) = (self.site.path(&format!("{node}.pem")), self.site.path("ca.pem"));
        let listeners = roles.split(',').map(|role| match role {
            "broker" => format!("SSL://{}", self.address(node)),
            _ => format!("CONTROLLER://{}", self.address(CONTROLLER + node)),
        });
        let settings = format!(
            "listeners={}\nlistener.security.protocol.map=SSL:SSL,CONTROLLER:SSL\n\
             inter.broker.listener.name=SSL\nssl.client.auth=required\nssl.keystore.type=PEM\n\
             ssl.keystore.location={keystore}\nssl.truststore.type=PEM\n\
             ssl.truststore.location={ca}\nssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/\n\
             transaction.state.log.num.partitions=1\n{more}",
            Vec::from_iter(listeners).join(",")
        );
        self.cluster.configure(node, roles, &settings);
    }

    fn launch(&self, node: u16) -> BrokerProcess {
        self.cluster.launch(node)
    }

    fn call<R: Request>(
        &self,
        client: &Properties,
        offset: u16,
        request: &R,
    ) -> Option<R::Response> {
        let options = Options::new("test", TIMEOUT).secured(&load(client.clone()));
        Connection::open(&self.address(offset), options).ok()?.call(request).ok()
    }

    fn stream(&self, user: &str, offset: u16) -> Stream {
        let address = self.address(offset).parse().expect("valid");
        let mut stream = Stream::connect(address, TIMEOUT).expect("it listens");
        stream.secure(&self.cluster.host, &load(self.site.client(Ssl, user))).expect("TLS");
        stream
    }

    /// Starts the controller 1 and the broker 2, and waits until that serves.
    fn launch_pair(&self, more: &str) -> [BrokerProcess; 2] {
        let settings = format!("{}\n{AUTHORIZER}\n{more}", self.cluster.voters(1));
        self.configure(1, "controller", &settings);
        self.configure(2, "broker", &settings);
        let pair = [1, 2].map(|node| self.launch(node));
        eventually(|| self.ask(ADMIN, 2, "topic list", ""));
        pair
    }

    /// Repeats a request on the three brokers until a response is accepted.
    #[track_caller]
    fn any<R: Request>(
        &self,
        user: &str,
        request: &R,
        accept: impl Fn(&R::Response) -> bool,
    ) -> R::Response {
        let client = self.site.client(Ssl, user);
        let call = |node| self.call(&client, node, request).filter(&accept);
        wait_for(R::API.name(), || (1..=3).find_map(call))
    }

    fn ask(&self, user: &str, node: u16, line: &str, input: &str) -> Output {
        let file = self.site.client_file("client.properties", &self.site.client(Ssl, user));
        let mut command = corelog();
        command.args(line.split(' ')).args(["--bootstrap", &self.address(node)]);
        command.args(["--command-config", &file]);
        run(command, input.as_bytes())
    }

    /// Waits until the leader describes a quorum that is accepted.
    #[track_caller]
    fn quorum(
        &self,
        (protocol, offset): (SecurityProtocol, u16),
        accept: impl Fn(&DescribeQuorumResponse) -> bool,
    ) -> DescribeQuorumResponse {
        let partitions = vec![PartitionRequest { partition_index: 0 }];
        let topics = vec![TopicRequest { topic_name: "__cluster_metadata".into(), partitions }];
        let (request, client) = (
            DescribeQuorumRequest { topics, ..Default::default() },
            self.site.client(protocol, ADMIN),
        );
        let leads = |it: &DescribeQuorumResponse| {
            it.topics.first().is_some_and(|topic| topic.partitions[0].error_code == ErrorCode::None)
        };
        let describe = |node| self.call(&client, offset + node, &request);
        wait_for("the quorum", || (1..=3).filter_map(describe).find(|it| leads(it) && accept(it)))
    }

    /// Allows alice everything on the topics and transactional ids that start with `a`.
    fn grant(&self) {
        let acl = |kind: ResourceType| AclCreation {
            resource_type: kind.code(),
            resource_name: "a".into(),
            resource_pattern_type: PatternType::Prefixed as i8,
            principal: "User:alice".into(),
            host: "*".into(),
            operation: Operation::All.code(),
            permission_type: Permission::Allow as i8,
        };
        let creations = vec![acl(ResourceType::Topic), acl(ResourceType::TransactionalId)];
        let request = CreateAclsRequest { creations };
        self.any(ADMIN, &request, |it| {
            it.results.iter().all(|one| one.error_code == ErrorCode::None)
        });
    }

    /// Creates alice's topic `a`, whose writes need all three brokers.
    fn create(&self) {
        (1..=3).for_each(|node| drop(eventually(|| self.ask(ADMIN, node, "topic list", ""))));
        self.grant();
        let create = "topic create a --partitions 1 --replication-factor 3";
        eventually(|| {
            let created = self.ask("alice", 1, create, "");
            if created.status.success() {
                created
            } else {
                self.ask("alice", 1, "topic describe a", "")
            }
        });
    }

    /// Waits until all three replicas of `a` are in sync, then writes and reads a record.
    fn replicates(&self, record: &str) {
        eventually(|| self.ask(ADMIN, 1, "cluster status", ""));
        self.writes(1, record);
    }

    fn writes(&self, node: u16, record: &str) {
        eventually(|| self.ask("alice", node, "produce a", record));
        self.reads(node, record);
    }

    /// Only committed records are read.
    fn reads(&self, node: u16, record: &str) {
        let read = || eventually(|| self.ask("alice", node, "consume a", ""));
        wait_for(record, || read().lines().any(|line| line == record).then_some(()));
    }

    /// Commits a record to `a`. The leader asks the coordinator, and that sends the marker.
    fn transact(&self, record: &str) {
        let find = FindCoordinatorRequest {
            key_type: 1,
            coordinator_keys: vec!["a".into()],
            ..Default::default()
        };
        self.any("alice", &find, |it| it.coordinators[0].error_code == ErrorCode::None);
        let init = InitProducerIdRequest {
            transactional_id: Some("a".into()),
            transaction_timeout_ms: 600_000,
            ..Default::default()
        };
        let producer = self.any("alice", &init, |it| it.error_code == ErrorCode::None);
        let mut batch = numbered(&producer, 0).transactional();
        let (timestamp, value) = (Timestamp(1), Some(record.as_bytes()));
        batch.append(NewRecord { timestamp, value, ..Default::default() });
        let data = PartitionProduceData { index: 0, records: Some(batch.build().expect("small")) };
        let all = MetadataRequest { topics: None, ..Default::default() };
        let topic_id = self.any("alice", &all, |it| it.topics.len() == 1).topics[0].topic_id;
        let topic = TopicProduceData { name: "a".into(), topic_id, partition_data: vec![data] };
        let produce = ProduceRequest {
            transactional_id: Some("a".into()),
            acks: -1,
            timeout_ms: 60_000,
            topic_data: vec![topic],
        };
        self.any("alice", &produce, |it| {
            it.responses[0].partition_responses[0].error_code == ErrorCode::None
        });
        let end = EndTxnRequest {
            transactional_id: "a".into(),
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            committed: true,
        };
        self.any("alice", &end, |it| it.error_code == ErrorCode::None);
        self.reads(1, record);
    }
}

fn have_caught_up(quorum: &DescribeQuorumResponse) -> bool {
    let part = &quorum.topics[0].partitions[0];
    part.current_voters.iter().all(|voter| voter.log_end_offset >= part.high_watermark)
}

fn leader(quorum: &DescribeQuorumResponse) -> u16 {
    quorum.topics[0].partitions[0].leader_id as u16
}

#[test]
fn mutual_tls_and_acls_cover_replication_forwarding_transactions_and_failover() {
    let nodes = Nodes::new();
    let settings = format!("{}\n{AUTHORIZER}", nodes.cluster.voters(3));
    (1..=3).for_each(|node| nodes.configure(node, COMBINED, &settings));
    let mut running = Vec::from([1, 2, 3].map(|node| nodes.launch(node)));
    nodes.create();
    nodes.replicates("replicated");
    nodes.transact("committed");

    let (alice, denied) = (nodes.site.client(Ssl, "alice"), ErrorCode::ClusterAuthorizationFailed);
    let topic = CreatableTopic {
        name: "b".into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let create =
        CreateTopicsRequest { topics: vec![topic], timeout_ms: 60_000, ..Default::default() };
    for node in 1..=3 {
        let created = nodes.call(&alice, node, &create).expect("a response");
        assert_eq!(created.topics[0].error_code, ErrorCode::TopicAuthorizationFailed);
        let registered =
            nodes.call(&alice, CONTROLLER + node, &BrokerRegistrationRequest::default());
        assert_eq!(registered.expect("a response").error_code, denied);
        let fetched = nodes.call(&alice, CONTROLLER + node, &FetchRequest::default());
        assert_eq!(fetched.expect("a response").error_code, denied);
    }
    let logs = String::from_iter(running.iter().map(|node| node.log()));
    let is_audited = |line: &str| line.contains("created topic a") && line.contains("User:alice");
    assert!(logs.lines().any(is_audited), "{logs}");
    assert!(!logs.contains("api=WriteTxnMarkers"), "a coordinator's markers are no admin changes");
    // Every controller has probed every broker by now.
    assert!(!logs.contains("handshake") && !logs.contains("authenticat"), "{logs}");

    let dead = leader(&nodes.quorum((Ssl, CONTROLLER), have_caught_up));
    running.remove(usize::from(dead) - 1);
    nodes.writes(dead % 3 + 1, "after the failover");
    eventually(|| nodes.ask("alice", dead % 3 + 1, "topic alter a --config retention.ms=1d", ""));
}

#[test]
fn a_revocation_ends_the_open_links_between_nodes() {
    let until = std::time::SystemTime::now() + Duration::from_secs(3600);
    // Node 1 is a controller. Only the judge, by default the leader, learns of the revocation.
    for (role, client_auth, judge) in
        [("broker", "required", Some(1)), ("broker", "none", Some(2)), ("controller", "none", None)]
    {
        let nodes = Nodes::new();
        let publish = |node: u16, revoked: &[&str]| {
            nodes.site.write(&format!("{node}.crl"), &nodes.site.authority.revoke(revoked, until))
        };
        let voters = nodes.cluster.voters(if role == "broker" { 1 } else { 2 });
        let running = [(1, "controller"), (2, role)].map(|(node, role)| {
            let asks = format!("listener.name.controller.ssl.client.auth={client_auth}");
            let lists = format!("ssl.crl.location={}", publish(node, &[]));
            nodes.configure(node, role, &format!("{voters}\n{asks}\n{lists}"));
            nodes.launch(node)
        });
        if role == "broker" {
            eventually(|| nodes.ask(ADMIN, 2, "topic list", ""));
        }
        let judge = judge.unwrap_or_else(|| leader(&nodes.quorum((Ssl, CONTROLLER), |_| true)));
        let other = fs::read_to_string(nodes.site.path(&format!("{}.pem", 3 - judge)));
        publish(judge, &[&other.expect("written")]);
        running[usize::from(judge) - 1].logs("certificate or an issuer is revoked");
    }
}

#[test]
fn a_controller_logs_a_change_even_if_its_client_hangs_up() {
    let nodes = Nodes::new();
    let [controller, _broker] = nodes.launch_pair("");
    for client in 0..CLIENTS {
        let stream = nodes.stream(ADMIN, CONTROLLER + 1);
        hang_up(stream, client, 7, &creation(&format!("t{client}t"), 1));
    }
    printed(nodes.ask(ADMIN, 2, "topic create last", ""));
    let topics = printed(nodes.ask(ADMIN, 2, "topic list", ""));
    let names = (0..CLIENTS).map(|client| format!("t{client}t"));
    let created = Vec::from_iter(names.filter(|name| topics.contains(name)));
    assert!(!created.is_empty());
    created.iter().for_each(|name| _ = controller.logs(&format!("created topic {name}")));
}

#[test]
fn a_request_whose_envelope_would_be_too_large_is_refused_and_holds_up_no_other() {
    const MAX: usize = 2 << 20;
    let nodes = Nodes::new();
    let [_controller, broker] = nodes.launch_pair(&format!("socket.request.max.bytes={MAX}"));
    let mut alice = nodes.stream("alice", 2);
    // A frame of AddRaftVoter with zeros after its header, which only the controller decodes.
    let mut frame = [&(MAX as u32).to_be_bytes()[..], b"\0\x50\0\0\0\0\0\x07"].concat();
    frame.resize(4 + MAX, 0);
    alice.send_bytes(&frame).expect("a reader");
    let response = alice.receive_frame().expect("a response");
    assert_eq!(response[9..11], ErrorCode::PolicyViolation.code().to_be_bytes());
    // A topic takes 12 bytes besides its name, and the rest of the frame 18.
    alice.set_client_id("");
    let long = |bytes: usize| creation(&"x".repeat(bytes - 12), 1).topics.remove(0);
    let mut topics = vec![long(32_000); MAX / 32_000];
    topics.push(long(MAX % 32_000 - 18));
    let request = CreateTopicsRequest { topics, ..Default::default() };
    let refused = alice.call(7, &request).expect("a response").topics.remove(0);
    assert_eq!(refused.error_code, ErrorCode::PolicyViolation, "{:?}", refused.error_message);
    broker.logs("forwarded-size");
    printed(nodes.ask(ADMIN, 2, "topic create t", ""));
}

#[test]
fn a_starting_broker_allows_nothing_before_it_has_the_acls() {
    let nodes = Nodes::new();
    let open = "allow.everyone.if.no.acl.found=true";
    let _pair = nodes.launch_pair(open);
    printed(nodes.ask(ADMIN, 2, "topic create t", ""));
    printed(nodes.ask(ADMIN, 2, "acl add --principal alice --deny --topic t --operation all", ""));
    nodes.configure(3, "broker", &format!("{}\n{AUTHORIZER}\n{open}", nodes.cluster.voters(1)));
    let topics = Some(vec![MetadataRequestTopic { name: Some("t".into()), ..Default::default() }]);
    let request = MetadataRequest { topics, ..Default::default() };
    let (alice, deadline) = (nodes.site.client(Ssl, "alice"), Instant::now() + TIMEOUT);
    let _broker = nodes.launch(3);
    let first = loop {
        assert!(Instant::now() < deadline, "the broker does not answer");
        if let Some(response) = nodes.call(&alice, 3, &request) {
            break response;
        }
    };
    assert_eq!(first.topics[0].error_code, ErrorCode::TopicAuthorizationFailed);
}

#[test]
fn a_controllers_http_listener_takes_no_acls_from_an_old_snapshot() {
    let nodes = Nodes::new();
    for node in 1..=2 {
        let settings = format!(
            "{}\n{AUTHORIZER}\nallow.everyone.if.no.acl.found=true\nhttp.listener={}\n\
             http.security.protocol=SSL\nlistener.name.http.ssl.client.auth=required\n\
             metadata.log.max.record.bytes.between.snapshots=1",
            nodes.cluster.voters(2),
            nodes.address(SECOND + node)
        );
        nodes.configure(node, "controller", &settings);
    }
    let http = Http(nodes.address(SECOND + 1));
    let status = |user| http.get("/version", Some(&nodes.site.client(Ssl, user)), "").0;
    let mut running = [1, 2].map(|node| nodes.launch(node));
    nodes.quorum((Ssl, CONTROLLER), have_caught_up);
    wait_for("the ACLs", || (status("alice") == 200).then_some(()));
    running.iter_mut().for_each(BrokerProcess::stop);
    let alone = nodes.launch(1);
    alone.logs("waiting for a leader of the quorum, without");
    assert_eq!(["alice", ADMIN].map(status), [503, 200]);
    alone.logs(&format!("resource=\"kafka-cluster\" {NOT_LOADED}"));
    let alice = nodes.site.client(Ssl, "alice");
    nodes.call(&alice, CONTROLLER + 1, &BrokerRegistrationRequest::default());
    alone.logs(&format!("api=BrokerRegistration {NOT_LOADED}"));
    let _other = nodes.launch(2);
    wait_for("the ACLs", || (status("alice") == 200).then_some(()));
}

#[test]
fn scram_from_the_format_forms_a_quorum_renews_its_sessions_and_survives_a_restart() {
    let nodes = Nodes::new();
    for node in 1..=3 {
        let [clients, brokers, controller] =
            [0, SECOND, CONTROLLER].map(|offset| nodes.address(offset + node));
        let module = "scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.\
                      ScramLoginModule required username=\"node\" password=\"node-secret\";";
        let settings = format!(
            "{}\n{AUTHORIZER}\n\
             listeners=SSL://{clients},BROKERS://{brokers},CONTROLLER://{controller}\n\
             listener.security.protocol.map=SSL:SSL,BROKERS:SASL_SSL,CONTROLLER:SASL_SSL\n\
             inter.broker.listener.name=BROKERS\nsasl.enabled.mechanisms=SCRAM-SHA-256\n\
             sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256\n\
             sasl.mechanism.controller.protocol=SCRAM-SHA-256\nconnections.max.reauth.ms=12000\n\
             listener.name.brokers.{module}\nlistener.name.controller.{module}",
            nodes.cluster.voters(3)
        );
        nodes.configure(node, COMBINED, &settings);
        let user = "SCRAM-SHA-256=[name=node,password=node-secret]";
        printed(nodes.cluster.format(node, &["--add-scram", user]));
    }
    let running = [1, 2, 3].map(|node| nodes.launch(node));
    nodes.create();
    nodes.replicates("first");
    // Longer than a session. Shorter sessions would leave a busy machine too little time to renew.
    thread::sleep(Duration::from_millis(12_500));
    nodes.replicates("second");
    let logs = String::from_iter(running.iter().map(|node| node.log()));
    assert!(!logs.contains("login") && !logs.contains("cannot use"), "{logs}");
    drop(running);
    let [_first, _second, third] = [1, 2, 3].map(|node| nodes.launch(node));
    nodes.writes(1, "third");
    drop(third);
    replace_disk_as_logged(&nodes, 3);
}

/// Starts a voter on an empty disk, and follows the steps in its log.
fn replace_disk_as_logged(nodes: &Nodes, node: u16) {
    fs::remove_dir_all(nodes.cluster.data(node)).expect("it is ours");
    let mut wiped = nodes.launch(node);
    wiped.logs("@USERS`");
    wiped.stop();
    nodes.site.write("users", "SCRAM-SHA-256=[name=node,password=node-secret]");
    let log = wiped.log().replace("USERS", &nodes.site.path("users"));
    let (_, flags) = log.split_once("`corelog format --config FILE --cluster-id ").expect("steps");
    let (flags, _) = flags.split_once('`').expect("the end of the command");
    printed(nodes.cluster.format(node, &Vec::from_iter(flags.split(' ').skip(1))));
    let _replaced = BrokerProcess::spawn(nodes.cluster.command(node, &["start"]));
    nodes.replicates("fourth");
}

#[test]
fn a_node_with_a_wrong_certificate_or_without_cluster_action_cannot_vote_or_register() {
    let (nodes, foreign) = (Nodes::new(), Authority::new("foreign"));
    let (ca, host) = (&nodes.site.authority, &nodes.cluster.host[..]);
    let settings = format!("{}\n{AUTHORIZER}", nodes.cluster.voters(2));
    (1..=2).for_each(|node| nodes.configure(node, "controller", &settings));
    // The certificate of node 2; words in the logs of both nodes.
    let rows = [
        (&foreign, "node", host, "cannot use the controller", "cannot use the controller"),
        (ca, "node", "elsewhere.test", "elsewhere.test", "waiting for"),
        // Node 1 logs that it waits only while it has formed no quorum with the stranger.
        (ca, "stranger", host, "quorum: it has not proved", "add it to super.users"),
    ];
    for (authority, name, host, of_first, of_second) in rows {
        nodes.issue(2, authority, name, host);
        let [first, second] = [1, 2].map(|node| nodes.launch(node));
        first.logs(of_first);
        second.logs(of_second);
        if name == "stranger" {
            first.logs("User:stranger is not a super user");
            first.logs(&format!("api=Vote {NOT_LOADED}"));
            assert!(!first.log().contains("the resource has no ACL"), "{}", first.log());
        }
        assert!(!first.log().contains("formed the controller quorum"), "{}", first.log());
        assert!(!second.log().contains("joined the controller quorum"), "{}", second.log());
    }
    nodes.issue(2, ca, "node", host);
    let _voters = [1, 2].map(|node| nodes.launch(node));
    nodes.quorum((Ssl, CONTROLLER), have_caught_up);

    nodes.configure(4, "broker", &settings);
    nodes.issue(4, ca, "stranger", host);
    nodes.launch(4).logs("CLUSTER_AUTHORIZATION_FAILED");
    let quorum = nodes.quorum((Ssl, CONTROLLER), |_| true);
    assert!(quorum.topics[0].partitions[0].observers.is_empty(), "{quorum:?}");
}

#[test]
fn rolling_restarts_move_the_quorum_to_a_listener_with_tls() {
    let nodes = Nodes::new();
    let configure = |node: u16, names: &str, controllers: &str| {
        let offset = |name| if name == "OLD" { CONTROLLER } else { SECOND };
        let listeners =
            names.split(',').map(|name| format!("{name}://{}", nodes.address(offset(name) + node)));
        let settings = format!(
            "listeners={}\ncontroller.listener.names={names}\n\
             listener.security.protocol.map=OLD:PLAINTEXT,NEW:SSL\n{controllers}",
            Vec::from_iter(listeners).join(",")
        );
        nodes.configure(node, "controller", &settings);
    };
    (1..=3).for_each(|node| configure(node, "OLD", &nodes.cluster.voters(3)));
    let mut running = [1, 2, 3].map(|node| nodes.launch(node));
    nodes.quorum((Plaintext, CONTROLLER), have_caught_up);
    // From here on no setting names another voter: only the quorum has their addresses.
    let (old, new) = ((Plaintext, CONTROLLER), (Ssl, SECOND));
    for (names, used, asked) in
        [("OLD,NEW", CONTROLLER, old), ("NEW,OLD", SECOND, new), ("NEW", SECOND, new)]
    {
        for (node, process) in (1..).zip(&mut running) {
            process.stop();
            nodes.quorum(asked, |_| true);
            let own = nodes.address(used + node);
            configure(node, names, &format!("controller.quorum.bootstrap.servers={own}"));
            *process = nodes.launch(node);
            nodes.quorum(asked, |quorum| {
                let listeners = quorum.nodes[usize::from(node) - 1].listeners.iter();
                have_caught_up(quorum) && listeners.map(|one| &*one.name).eq(names.split(','))
            });
        }
    }
}
