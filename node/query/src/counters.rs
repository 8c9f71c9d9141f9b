//! Counters for the connections of one shard; counted on the shard, read from anywhere.

use cql_protocol::{ErrorBody, ErrorKind};
use node_env::{Counter, Metric, counters, metrics};

use crate::latency::Latencies;

counters! {
    /// Counts of one shard's connections.
    pub struct RequestCounters {
        /// Connections of drivers accepted.
        accepted: Counter = "messina_connections_accepted_total",
        /// Connections of drivers closed, by either side.
        closed: Counter = "messina_connections_closed_total",
        /// Connections of drivers closed by a panic; the log says where it was.
        panicked: Counter = "messina_connections_panicked_total",
        /// Requests of drivers received, of every kind.
        requests: Counter = "messina_requests_total",
        /// Requests of drivers answered.
        answered: Counter = "messina_requests_answered_total",
        /// Answers to drivers that were errors.
        errors: Counter = "messina_request_errors_total",
        /// Large requests of drivers thrown away because there was no memory for them, or they did not arrive in time.
        given_up: Counter = "messina_requests_given_up_total",
        /// Requests of drivers answered with OVERLOADED before they began.
        shed: Counter = "messina_requests_shed_total",
        /// How long requests of drivers took, from when the shard took them up until their answers left.
        latencies: Latencies = "messina_request_seconds",
    }
}

counters! {
    /// Who got in and who did not, on all shards.
    pub struct AccessCounters {
        /// Logins, by password or certificate.
        logins: Counter = "messina_logins_total",
        /// Attempts to log in that failed.
        failed_logins: Counter = "messina_login_failures_total",
        /// Requests answered with UNAUTHORIZED.
        denied: Counter = "messina_requests_denied_total",
        /// Connections refused because there were too many.
        connections_shed: Counter = "messina_connections_shed_total",
        /// Connections whose TLS handshake failed, or that came without one where it is required.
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
        let serving = requests.saturating_sub(self.answered.get());
        let now = metrics! {
            /// Connections of drivers open now.
            Gauge "messina_connections" = connections,
            /// Requests of drivers that are being worked on.
            Gauge "messina_requests_serving" = serving,
        };
        let for_dashboards = metrics! {
            /// Connections of drivers open now.
            Gauge "scylla_transport_current_connections" = connections,
            /// Requests that are being worked on.
            Gauge "scylla_transport_requests_serving" = serving,
            /// Requests received, of every kind.
            Counter "scylla_transport_cql_requests_count" = requests,
            /// Requests that were shed.
            Counter "scylla_transport_requests_shed" = self.shed.get(),
            /// Answers that were errors.
            Counter "scylla_transport_cql_errors_total" = self.errors.get(),
        };
        [now, self.counts(), for_dashboards].concat()
    }
}
