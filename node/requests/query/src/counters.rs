//! Counters for the connections of one shard; counted on the shard, read from anywhere.

use cql_protocol::{ErrorBody, ErrorKind};
use node_env::{Counter, Metric, counters, metrics};

use crate::latency::Latencies;

counters! {
    /// Counts of one shard's connections.
    pub struct RequestCounters {
        /// Client connections accepted.
        accepted: Counter = "messina_connections_accepted_total",
        /// Client connections closed, by either side.
        closed: Counter = "messina_connections_closed_total",
        /// Client connections closed by a panic; see the log for its location.
        panicked: Counter = "messina_connections_panicked_total",
        /// Client requests received, of all types.
        requests: Counter = "messina_requests_total",
        /// Client requests completed.
        completed: Counter = "messina_requests_answered_total",
        /// Error responses sent to clients.
        errors: Counter = "messina_request_errors_total",
        /// Large client requests dropped for lack of memory, or because they did not arrive in time.
        dropped: Counter = "messina_requests_given_up_total",
        /// Client requests shed with OVERLOADED before execution.
        shed: Counter = "messina_requests_shed_total",
        /// Those of the shed requests whose timeout had passed while they waited.
        expired: Counter = "messina_requests_expired_total",
        /// Client connections closed because they did not take their responses while others needed the memory.
        evicted: Counter = "messina_connections_stalled_total",
        /// Time from the arrival of client requests until the start of their execution.
        queue_times: Latencies = "messina_request_queue_seconds",
        /// Latency of client requests, from their arrival until the response is written.
        latencies: Latencies = "messina_request_seconds",
        /// Unprepared statements that found their plan in the plan cache.
        plan_cache_hits: Counter = "messina_plan_cache_hits_total",
        /// Unprepared statements that the shard had to parse and plan.
        plan_cache_misses: Counter = "messina_plan_cache_misses_total",
        /// Conditional writes whose conditions held.
        lwt_applied: Counter = "messina_lwt_applied_total",
        /// Conditional writes whose conditions did not hold.
        lwt_not_applied: Counter = "messina_lwt_not_applied_total",
        /// Conditional writes that timed out and were not applied.
        lwt_timeouts: Counter = "messina_lwt_timeouts_total",
        /// Conditional writes that ended with an unknown outcome.
        lwt_unknown: Counter = "messina_lwt_unknown_total",
        /// Latency of conditional writes.
        lwt_latencies: Latencies = "messina_lwt_seconds",
        /// Counter updates and counter batches that were applied.
        counter_updates: Counter = "messina_counter_updates_total",
        /// Counter updates and counter batches that ended with an unknown outcome.
        counter_unknown: Counter = "messina_counter_updates_unknown_total",
        /// Latency of counter updates and counter batches.
        counter_latencies: Latencies = "messina_counter_update_seconds",
    }
}

counters! {
    /// Who got in and who did not, on all shards.
    pub struct AccessCounters {
        /// Successful logins, by password or certificate.
        logins: Counter = "messina_logins_total",
        /// Failed login attempts.
        failed_logins: Counter = "messina_login_failures_total",
        /// Logins that could not be checked at once, because of failed or unfinished logins from their address.
        delayed_logins: Counter = "messina_logins_delayed_total",
        /// Logins that the delay after failed logins rejected without a check.
        throttled_logins: Counter = "messina_logins_throttled_total",
        /// Successful CQL and REST logins by LDAP or OIDC.
        external_logins: Counter = "messina_external_logins_total",
        /// Logins that failed because their LDAP directory or OIDC issuer was unavailable.
        provider_unavailable: Counter = "messina_external_logins_unavailable_total",
        /// Requests rejected with UNAUTHORIZED.
        denied: Counter = "messina_requests_denied_total",
        /// Client connections rejected because of a connection limit.
        connections_shed: Counter = "messina_connections_shed_total",
        /// CQL and HTTP connections that failed the TLS handshake, or did not use TLS where it is required.
        failed_handshakes: Counter = "messina_tls_handshake_failures_total",
    }
}

impl AccessCounters {
    pub(crate) fn count(&self, error: &ErrorBody) {
        if error.kind == ErrorKind::Unauthorized {
            self.denied.add(1);
        }
    }
}

/// An open connection; dropping it counts it as closed, and by a panic if there is one.
#[derive(Debug)]
pub struct OpenConnection<'c> {
    counters: &'c RequestCounters,
}

impl Drop for OpenConnection<'_> {
    fn drop(&mut self) {
        self.counters.closed.add(1);
        if std::thread::panicking() {
            self.counters.panicked.add(1);
        }
    }
}

impl RequestCounters {
    /// Counts a connection as open until the guard is dropped.
    #[must_use]
    pub fn connected(&self) -> OpenConnection<'_> {
        self.accepted.add(1);
        OpenConnection { counters: self }
    }

    /// The connections' metrics.
    #[must_use]
    pub fn metrics(&self) -> Vec<Metric> {
        let requests = self.requests.get();
        // Another thread may see the later of two counts first.
        let connections = self.accepted.get().saturating_sub(self.closed.get());
        let serving = requests.saturating_sub(self.completed.get());
        let now = metrics! {
            /// Open client connections.
            Gauge "messina_connections" = connections,
            /// Client requests in flight.
            Gauge "messina_requests_serving" = serving,
        };
        let for_dashboards = metrics! {
            /// Open client connections.
            Gauge "scylla_transport_current_connections" = connections,
            /// Requests in flight.
            Gauge "scylla_transport_requests_serving" = serving,
            /// Requests received, of all types.
            Counter "scylla_transport_cql_requests_count" = requests,
            /// Requests shed.
            Counter "scylla_transport_requests_shed" = self.shed.get(),
            /// Error responses.
            Counter "scylla_transport_cql_errors_total" = self.errors.get(),
        };
        [now, self.counts(), for_dashboards].concat()
    }
}
