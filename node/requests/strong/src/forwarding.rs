//! Forwards the statement of a transaction on one partition to its leader, which runs it without crossing the network.
//!
//! A statement is sent once, and is never forwarded again. Its bytes mean nothing to this crate. Nor do those of its result,
//! except that the first is 1 if it has written.

use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_schema::Table;
use cql_types::{HostId, Token};
use futures_util::future::LocalBoxFuture;
use node_env::Deadline;
use node_replica::{ShardView, WriteCause, WriteError};

use crate::client::StrongClient;
use crate::coordinator::COMMIT_TIME_MIN;
use crate::envelope::peer;
use crate::operation::Refusal;
use crate::request::{self, Header};

/// A forwarded transaction has so long to get its lock and its rows, or a quarter of a shorter timeout. Only its coordinator
/// knows whether its role still has its permissions after a longer wait, and that a timeout in the queue has had no effect.
const LOCK_TIME_MAX: Duration = Duration::from_millis(250);

/// The statement of a transaction that another node coordinates.
#[derive(Debug)]
pub struct ForwardedRequest {
    /// The table that it writes.
    pub table: Arc<Table>,
    /// The token of its partition.
    pub token: Token,
    /// What its coordinator has passed to [`StrongClient::forward`].
    pub statement: Bytes,
    /// It is declined unless it has its lock and its rows by then.
    pub lock_deadline: Deadline,
    /// The time at which its coordinator stops waiting.
    pub deadline: Deadline,
}

/// The result of a forwarded transaction; `None` if it is declined, and has had no effect.
pub type ForwardedResult = Result<Option<Bytes>, WriteError>;

impl StrongClient {
    /// The leader of a token as far as this node knows, if that is another node and can be sent a transaction.
    #[must_use]
    pub fn remote_leader(&self, state: &ShardView, table: &Table, token: Token) -> Option<HostId> {
        // A statement has taken its times from this node's clock.
        self.known_leader(state, table, token)
            .filter(|host| *host != state.local.host_id && self.clock().is_compared())
    }

    /// Has another node run a transaction, and returns its result. Without one it has had no effect, and must
    /// [run with locks](Self::transact), which also finds the error that it may have. After an error its outcome is unknown.
    ///
    /// # Cancel safety
    /// It may have been applied.
    pub async fn forward(
        &self,
        host: HostId,
        (table, token): (&Table, Token),
        statement: Vec<u8>,
        deadline: Deadline,
    ) -> Option<Result<Bytes, WriteError>> {
        if deadline.remaining() < COMMIT_TIME_MIN {
            return None;
        }
        let (state, counters) = (self.state(), self.handle().counters());
        let header = Header::new(table, state.last_truncation([table.id]));
        let (peer, body) = (
            peer(&state, host)?,
            request::encode_forwarded(header, token, &statement),
        );
        drop((state, statement));
        counters.forwarded.add(1);
        self.note(|| format!("Forwarding the transaction to the Raft leader {host}"));
        let response = match self.call_operation(peer, &body, deadline).await {
            Ok(response) => request::decode_forwarded_response(&response),
            Err(error) if error.may_have_executed() => {
                let cause = WriteCause::Call(host, Box::new(error));
                Err(Refusal::Failed(WriteError::Unknown(cause)))
            }
            Err(_) => Err(Refusal::Retry(None)),
        };
        // As with locks, it counts as a write only if it may have written.
        let result = match response {
            Ok((leader, result)) => {
                if let Some(leader) = leader.filter(|leader| *leader != host) {
                    self.remember(table, token, leader);
                }
                counters.writes.add(u64::from(result.first() == Some(&1)));
                Ok(result)
            }
            Err(Refusal::Failed(error)) if error.may_be_applied() => {
                counters.writes.add(1);
                counters.writes_unknown.add(1);
                counters.transactions_unknown.add(1);
                Err(error)
            }
            Err(Refusal::Failed(_) | Refusal::Retry(_) | Refusal::NoRoom(_)) => {
                self.note(|| "The forwarded transaction has had no effect".to_owned());
                return None;
            }
        };
        counters.transactions.add(1);
        Some(result)
    }

    /// Sets who runs the transactions that are forwarded to this shard. `run` must not keep this client alive.
    pub fn serve_forwarded(
        self: &Rc<Self>,
        run: impl Fn(ForwardedRequest) -> LocalBoxFuture<'static, ForwardedResult> + 'static,
    ) {
        let client = Rc::downgrade(self);
        let handler = move |table: Arc<Table>,
                            token: Token,
                            statement: Bytes,
                            deadline: Deadline|
              -> LocalBoxFuture<'static, Bytes> {
            let running = run(ForwardedRequest {
                table: Arc::clone(&table),
                token,
                statement,
                lock_deadline: Deadline::after(LOCK_TIME_MAX.min(deadline.remaining() / 4)),
                deadline,
            });
            Box::pin(respond(Weak::clone(&client), (table, token), running))
        };
        self.set_forwarded_handler(Box::new(handler));
    }
}

/// A node that does not lead has found the leader by then, and names it for the next transaction.
async fn respond(
    client: Weak<StrongClient>,
    (table, token): (Arc<Table>, Token),
    running: LocalBoxFuture<'static, ForwardedResult>,
) -> Bytes {
    match running.await {
        Ok(Some(result)) => {
            let client = client.upgrade();
            let leader = client.and_then(|one| one.known_leader(&one.state(), &table, token));
            request::encode_forwarded_result(leader, &result)
        }
        Err(error) if error.may_be_applied() => {
            request::encode_response(Err(Refusal::Failed(error)))
        }
        Ok(None) | Err(_) => request::encode_response(Err(Refusal::Retry(None))),
    }
}
