//! The metrics of connections between nodes.

node_env::counters! {
    /// What a node says to others and hears from them, over all its threads.
    pub struct RpcCounters {
        /// Calls to other nodes that were sent.
        calls: node_env::Counter = "messina_rpc_calls_total",
        /// Calls to other nodes that had no answer, or another one than what they asked for.
        calls_failed: node_env::Counter = "messina_rpc_calls_failed_total",
        /// Messages to other nodes that were not sent, because no connection took them.
        notices_dropped: node_env::Counter = "messina_rpc_notices_dropped_total",
        /// Requests and messages that came from other nodes.
        requests: node_env::Counter = "messina_rpc_requests_total",
        /// Connections to other nodes that were opened.
        connections_opened: node_env::Counter = "messina_rpc_connections_opened_total",
        /// Connections that other nodes, or programs that are none, tried to open and that were refused.
        connections_refused: node_env::Counter = "messina_rpc_connections_refused_total",
        /// Connections that ended because the other node broke the protocol.
        protocol_errors: node_env::Counter = "messina_rpc_protocol_errors_total",
    }
}
