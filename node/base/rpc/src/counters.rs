//! The metrics of connections between nodes.

node_env::counters! {
    /// Internode traffic of a node, over all its threads.
    pub struct RpcCounters {
        /// RPC requests sent to other nodes.
        calls: node_env::Counter = "messina_rpc_calls_total",
        /// Messages that carried the RPC requests to other nodes; requests that are sent together share one.
        call_messages: node_env::Counter = "messina_rpc_call_messages_total",
        /// RPC requests to other nodes that failed or timed out.
        calls_failed: node_env::Counter = "messina_rpc_calls_failed_total",
        /// One-way messages dropped because no connection was available.
        one_way_dropped: node_env::Counter = "messina_rpc_notices_dropped_total",
        /// RPC requests and one-way messages received from other nodes.
        requests: node_env::Counter = "messina_rpc_requests_total",
        /// RPC requests and one-way messages from other nodes that were rejected for lack of memory.
        requests_rejected: node_env::Counter = "messina_rpc_requests_rejected_total",
        /// Outbound internode connections opened.
        connections_opened: node_env::Counter = "messina_rpc_connections_opened_total",
        /// Inbound connections to the internode port that were rejected.
        connections_rejected: node_env::Counter = "messina_rpc_connections_refused_total",
        /// Internode connections closed because of a protocol error.
        protocol_errors: node_env::Counter = "messina_rpc_protocol_errors_total",
        /// Bytes of requests and responses sent to other data centers, after compression.
        cross_dc_sent_bytes: node_env::Counter = "messina_rpc_cross_dc_sent_bytes_total",
        /// Bytes of requests and responses sent to other data centers, before compression.
        cross_dc_uncompressed_bytes: node_env::Counter = "messina_rpc_cross_dc_uncompressed_bytes_total",
    }
}
