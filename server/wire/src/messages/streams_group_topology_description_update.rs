//! StreamsGroupTopologyDescriptionUpdate (KIP-1331): a member sends its processor graph.

use crate::error_code::ErrorCode;
use crate::text::Str;

messages! {
    /// The description that a heartbeat's response has asked for.
    struct StreamsGroupTopologyDescriptionUpdateRequest {
        group_id: Str,
        member_id: Str,
        topology_epoch: i32,
        topology_description: TopologyDescription,
    }

    /// The processor graph of an application.
    struct TopologyDescription {
        subtopologies: Vec<SubtopologyDescription>,
        global_stores: Vec<GlobalStoreDescription>,
    }

    /// The nodes of a subtopology.
    struct SubtopologyDescription {
        subtopology_id: Str,
        nodes: Vec<NodeDescription>,
    }

    /// A source, processor or sink.
    struct NodeDescription {
        name: Str,
        /// 1: source; 2: processor; 3: sink.
        node_type: i8,
        source_topics: Vec<Str>,
        sink_topic: Option<Str>,
        stores: Vec<Str>,
        successors: Vec<Str>,
    }

    /// The nodes that fill a global store.
    struct GlobalStoreDescription {
        source: NodeDescription,
        processor: NodeDescription,
    }

    /// Whether the description was stored.
    struct StreamsGroupTopologyDescriptionUpdateResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }
}
