//! `node.principals` in a running cluster.

use corelog_wire::messages::fetch::{FetchPartition, FetchTopic, ReplicaState};
use corelog_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use corelog_wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};

use super::*;

/// The errors of the requests of a follower to broker 1, for a topic that does not exist.
fn follow(nodes: &Nodes, user: &str, replica_id: i32) -> [ErrorCode; 3] {
    let client = nodes.site.client(Ssl, user);
    let partitions = vec![FetchPartition::default()];
    let topics = vec![FetchTopic { partitions, ..Default::default() }];
    let replica_state = ReplicaState { replica_id, replica_epoch: -1 };
    let fetch = FetchRequest { replica_state, topics, ..Default::default() };
    let partitions = vec![ListOffsetsPartition::default()];
    let topics = vec![ListOffsetsTopic { name: "t".into(), partitions }];
    let list = ListOffsetsRequest { replica_id, topics, ..Default::default() };
    let partitions = vec![OffsetForLeaderPartition::default()];
    let topics = vec![OffsetForLeaderTopic { topic: "t".into(), partitions }];
    let epochs = OffsetForLeaderEpochRequest { replica_id, topics };
    [
        nodes.call(&client, 1, &fetch).expect("a response").responses[0].partitions[0].error_code,
        nodes.call(&client, 1, &list).expect("a response").topics[0].partitions[0].error_code,
        nodes.call(&client, 1, &epochs).expect("a response").topics[0].partitions[0].error_code,
    ]
}

#[test]
fn a_node_acts_only_under_the_id_of_its_principal() {
    let nodes = Nodes::new();
    let settings = format!(
        "{}\n{AUTHORIZER};User:n1;User:n2;User:n3\nnode.principals=*=User:n{{id}}",
        nodes.cluster.voters(3)
    );
    let launch = |node: u16, name: &str| {
        nodes.configure(node, COMBINED, &settings);
        nodes.issue(node, &nodes.site.authority, name, &nodes.cluster.host);
        nodes.launch(node)
    };
    let [first, _second, third] = [(1, "n1"), (2, "n2"), (3, "n2")].map(|(id, it)| launch(id, it));
    let reason = "node.principals does not let User:n2 act as node 3";
    first.logs(&format!("reason=\"{reason}\""));
    first.logs(&format!("{}: {reason}", nodes.address(CONTROLLER + 3)));
    third.logs(reason);
    drop(third);

    let _third = launch(3, "n3");
    nodes.create();
    nodes.replicates("replicated");
    for (user, id, is_denied) in
        [("n2", 2, false), ("n2", 3, true), (ADMIN, 2, true), (ADMIN, -1, false)]
    {
        let denials = follow(&nodes, user, id).map(|it| it == ErrorCode::TopicAuthorizationFailed);
        assert_eq!(denials, [is_denied; 3], "{user} as {id}");
    }
    first.logs("does not let User:admin act as node 2");
}
