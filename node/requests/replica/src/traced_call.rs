//! The encoding of a traced request's calls to replicas: the verb `traced` wraps the request, and
//! its response brings the replica's steps. A traced request takes the same path as any other.

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use node_rpc::{CallError, Peer, Verb, body};

use crate::messages::traced::TracedResponse;
use crate::trace::{Step, Trace};

/// A call in flight whose steps go to a trace.
pub struct TracedCall {
    trace: Trace,
    /// The name of the wrapped verb.
    name: &'static str,
    node: IpAddr,
    sent: Duration,
}

impl TracedCall {
    /// Records that a request of so many bytes is sent.
    #[must_use]
    pub fn begin(trace: Trace, peer: Peer, verb: &Verb, bytes: usize) -> Self {
        let (name, node) = (verb.name, peer.address.ip());
        trace.note(format!("Sending {name} to {node}, {bytes} bytes"));
        let sent = trace.elapsed();
        Self {
            trace,
            name,
            node,
            sent,
        }
    }

    /// Records the steps of the replica, and returns the response to the wrapped verb.
    ///
    /// # Errors
    /// The call has failed, or its response is malformed.
    pub fn finish(self, response: Result<Bytes, CallError>) -> Result<Bytes, CallError> {
        let Self {
            trace,
            name,
            node,
            sent,
        } = self;
        let response = response.inspect_err(|error| {
            trace.note(format!("No response to {name} from {node}: {error}"))
        })?;
        let TracedResponse { response, steps } =
            body::from_bytes(&response).map_err(|bad| CallError::BadResponse(bad.into()))?;
        for step in steps {
            trace.add(Step {
                at: sent.saturating_add(step.elapsed),
                ..step
            });
        }
        trace.note(format!(
            "Response to {name} from {node}, {} bytes",
            response.len()
        ));
        Ok(response.into())
    }
}
