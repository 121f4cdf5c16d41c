//! Sessions on a controller's listener.

use corelog_client::{Connection, Options};
use corelog_security::protocol::SecurityProtocol::SaslSsl;
use corelog_wire::messages::broker_registration::BrokerRegistrationRequest;

use super::{ADMIN, AUTHORIZER, COMBINED, CONTROLLER, Nodes, TIMEOUT, load};
use crate::quorum::nodes::eventually;
use crate::waits::wait_for;
use crate::{printed, refused};

#[test]
fn a_controller_closes_the_session_of_a_removed_user() {
    let nodes = Nodes::new();
    let settings = format!(
        "{}\n{AUTHORIZER}\nlistener.security.protocol.map=SSL:SSL,CONTROLLER:SASL_SSL\n\
         sasl.enabled.mechanisms=SCRAM-SHA-256\nsasl.mechanism.controller.protocol=SCRAM-SHA-256\n\
         listener.name.controller.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.\
         scram.ScramLoginModule required username=\"node\" password=\"node-secret\";",
        nodes.cluster.voters(1)
    );
    nodes.configure(1, COMBINED, &settings);
    let [node, carol] =
        ["node", "carol"].map(|user| format!("SCRAM-SHA-256=[name={user},password={user}-secret]"));
    printed(nodes.cluster.format(1, &["--add-scram", &node, "--add-scram", &carol]));
    let _running = nodes.launch(1);
    eventually(|| nodes.ask(ADMIN, 1, "topic list", ""));
    let mut client = nodes.site.client(SaslSsl, "carol");
    client.set("sasl.mechanism", "SCRAM-SHA-256");
    let options = Options::new("test", TIMEOUT).secured(&load(client));
    let mut session = Connection::open(&nodes.address(CONTROLLER + 1), options).expect("a login");
    let request = BrokerRegistrationRequest::default();
    session.call(&request).expect("a response");
    refused(&nodes.ask(ADMIN, 1, "user remove node", ""), 1, &["active controller logs in"]);
    printed(nodes.ask(ADMIN, 1, "user remove carol", ""));
    wait_for("the end of the session", || session.call(&request).err());
}
