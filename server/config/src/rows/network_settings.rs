//! The rows for the broker's identity, its listeners and its connections.

use crate::setting::{Form, INT_MAX, Kind, LONG_MAX, Setting, Unit, int, long, row};

pub(crate) const NETWORK: &[Setting] = &[
    row("node.id", int(0, INT_MAX).of(Unit::Count))
        .aliases(&["broker.id"])
        .default("1")
        .doc("This broker's number in its cluster. It must not change once data has been written."),
    row("cluster.id", Kind::Text(Form::ClusterId)).doc(
        "The cluster's identity. Unset, the first start takes that of its controllers, or on a \
         single node a random one, and every later start keeps it.",
    ),
    row("broker.rack", Kind::Text(Form::Any))
        .doc("Where this broker stands; consumers that know their own rack prefer brokers in it."),
    row("listeners", Kind::List(Form::Listener)).default("PLAINTEXT://127.0.0.1:9092").doc(
        "The addresses to listen on: `NAME://host:port`, or `host:port`. An empty host or \
         `0.0.0.0` is every IPv4 and IPv6 address of the machine, port 0 a free port.",
    ),
    row("advertised.listeners", Kind::List(Form::Listener)).doc(
        "The addresses that clients are told to connect to, by listener name. A listener that is \
         not named here advertises its own address, or the machine's name where it listens on \
         every address. An empty host is the machine's name too.",
    ),
    row("listener.security.protocol.map", Kind::Text(Form::ProtocolMap))
        .default("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT")
        .doc("The security protocol of each listener name."),
    row("controller.listener.names", Kind::List(Form::Any)).default("CONTROLLER").doc(
        "Listeners of these names are for controllers, and only a cluster's controller opens \
         them. Brokers and other voters use the first, which a node in `controller.quorum.voters` \
         advertises as it is listed there.",
    ),
    row("inter.broker.listener.name", Kind::Text(Form::Any)).doc("The listener for other brokers."),
    row("socket.ipv6.enable", Kind::Bool).default("true").doc(
        "Whether an empty host and `0.0.0.0` include IPv6, also in `http.listener`. \
         `-Djava.net.preferIPv4Stack=true` in `KAFKA_OPTS` turns it off too.",
    ),
    row("container.defaults", Kind::Bool).default("false").doc(
        "Marks the file of Corelog's image. Its `listeners` and `data.dir` then yield to the \
         variables and volumes of Kafka's images.",
    ),
    row("socket.request.max.bytes", int(1, INT_MAX).of(Unit::Bytes)).default("100MiB").doc(
        "The largest request. Unless it is set, it is at least 1 MiB more than `message.max.bytes` \
         is at the start. A core never accepts one that is larger than its share for requests \
         (`memory.share.requests`).",
    ),
    row("max.connections", int(0, INT_MAX).of(Unit::Count)).default("2147483647").live().doc(
        "How many client connections the broker serves; further ones are closed. With the prefix \
         of a listener it is a further limit for that listener.",
    ),
    row("max.connections.per.ip", int(0, INT_MAX).of(Unit::Count))
        .default("2147483647")
        .live()
        .doc("How many of them one address may have."),
    row("max.connections.per.ip.overrides", Kind::Text(Form::AddressCounts))
        .default("")
        .live()
        .doc("Addresses that may have another number. Only a start takes host names, too."),
    row("max.connection.creation.rate", int(0, INT_MAX).of(Unit::Count))
        .default("2147483647")
        .live()
        .doc(
            "New connections a second, over ten seconds. Further ones wait for their turn, or are \
             closed if that is more than ten seconds away. 0 counts as 1. A listener may have a \
             further limit, with its prefix.",
        ),
    row("connections.handoff.enable", Kind::Bool).default("true").doc(
        "Whether a connection moves to the core that owns most of its traffic, and leaves cores \
         that are pinned to topics that it does not use. Clients do not notice a move.",
    ),
    row("connections.max.idle.ms", long(0, LONG_MAX).or_negative().of(Unit::Millis))
        .default("10m")
        .doc(
            "A connection on which nothing happened for this time is closed; negative is \
             never. That holds amid a request or an answer too; but while others wait \
             for memory, a client that moves less than 16 KiB of it in a second is \
             cut off.",
        ),
];
