//! A client that acts at random, one request at a time, and keeps the books.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use cql_protocol::{ErrorCode, OutgoingParameters, OutgoingValues};
use cql_types::Bound;
use messina::boot::NodeShared;
use messina_tests::client::{ClientError, QueryResponse};
use node_env::{Rng, SeededRng};

use crate::machine::Client;
use crate::model::Table;
use crate::template;
use crate::world::World;

/// Clustering keys that are written.
pub(crate) const ROWS: u64 = 8;

/// Whether a node may fail to answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Faults {
    /// The machine is well.
    None,
    /// The machine goes down.
    Planned,
    /// Files or engine fail once: errors are answers, silence is none.
    Errors,
}

/// Why a client stops.
pub(crate) enum Stop {
    /// The node is going down.
    Down,
    /// Something failed, with this code; there may be more to do.
    Unknown(ErrorCode),
    /// It gave an answer that must not be.
    Failed(String),
}

/// What a request gives.
pub(crate) type Result<T> = std::result::Result<T, Stop>;

/// A client.
pub(crate) struct Actor {
    pub(crate) world: Rc<RefCell<World>>,
    pub(crate) client: Client,
    pub(crate) rng: SeededRng,
    /// Its number, and how many there are.
    pub(crate) number: (i32, i32),
    pub(crate) faults: Faults,
    /// To know what may have expired, and whether it has ended by itself; operators reach it without a client.
    pub(crate) node: NodeShared,
    /// Ids of prepared statements by their texts.
    pub(crate) prepared: BTreeMap<String, Vec<u8>>,
}

impl Actor {
    /// Asks; a refusal that says what is wrong with the statement is an answer.
    pub(crate) async fn request(
        &mut self,
        text: &str,
        parameters: &OutgoingParameters<'_>,
    ) -> Result<std::result::Result<QueryResponse, (ErrorCode, String)>> {
        let asked = self.send_either(text, parameters);
        let response = tokio::time::timeout(Duration::from_secs(60), asked).await;
        let mut code = None;
        let no_response = match response {
            Err(_) => "no answer within a minute".to_owned(),
            Ok(Ok(response)) => {
                self.note(text, &format!("{:?}", response.body));
                return Ok(Ok(response));
            }
            Ok(Err(error)) => {
                self.note(text, &error.to_string());
                code = error.code();
                match (&error, error.code()) {
                    (
                        ClientError::Server(rejection),
                        Some(
                            code @ (ErrorCode::Invalid
                            | ErrorCode::AlreadyExists
                            | ErrorCode::SyntaxError
                            | ErrorCode::ConfigError
                            | ErrorCode::Unauthorized
                            | ErrorCode::ProtocolError),
                        ),
                    ) => return Ok(Err((code, rejection.error.message.clone()))),
                    _ => error.to_string(),
                }
            }
        };
        Err(self.no_response(text, &no_response, code))
    }

    /// What it means that something was not done: with faults, that may be.
    pub(crate) fn no_response(&self, text: &str, why: &str, code: Option<ErrorCode>) -> Stop {
        if self.node.env.fail_stop.is_ended() && self.faults != Faults::None {
            return Stop::Down;
        }
        match (self.faults, code) {
            (Faults::Planned, _) => Stop::Down,
            (Faults::Errors, Some(code)) => Stop::Unknown(code),
            (Faults::None | Faults::Errors, _) => Stop::Failed(format!("{text}\n  {why}")),
        }
    }

    /// Sends a text with its literals, or prepares it and sends its values.
    async fn send_either(
        &mut self,
        text: &str,
        parameters: &OutgoingParameters<'_>,
    ) -> std::result::Result<QueryResponse, ClientError> {
        if !text.contains('‹') || self.rng.one_in(2) {
            let text = template::literal(text);
            return self.client.query_with(&text, parameters).await;
        }
        let (text, values) = template::prepared(text);
        let values: Vec<Bound<&[u8]>> = values.iter().map(|bytes| Bound::Value(&**bytes)).collect();
        let parameters = OutgoingParameters {
            values: OutgoingValues::Positional(&values),
            ..*parameters
        };
        loop {
            let id = match self.prepared.get(&text) {
                Some(id) => id.clone(),
                None => {
                    let id = self.client.prepare(&text).await?.id;
                    self.prepared.insert(text.clone(), id.clone());
                    id
                }
            };
            let response = self.client.execute(&id, &parameters).await;
            match &response {
                // A change of the table has made it void.
                Err(error) if error.code() == Some(ErrorCode::Unprepared) => {
                    self.world.borrow_mut().coverage.prepared_again += 1;
                    drop(self.prepared.remove(&text));
                }
                _ => return response,
            }
        }
    }

    /// What time it is for the node, in seconds.
    pub(crate) fn now(&self) -> i64 {
        self.node.env.clock.expiry_seconds().0
    }

    /// Asks for what must be answered.
    pub(crate) async fn request_ok(
        &mut self,
        text: &str,
        parameters: &OutgoingParameters<'_>,
    ) -> Result<QueryResponse> {
        let response = self.request(text, parameters).await?;
        response.map_err(|(code, why)| Stop::Failed(format!("{text}\n  {code:?}: {why}")))
    }

    pub(crate) fn note(&self, text: &str, response: &str) {
        let mut world = self.world.borrow_mut();
        world.answered += 1;
        if world.is_verbose {
            println!("client {}: {text}\n    {response}", self.number.0);
        }
        world.trace.add(text);
        world.trace.add(response);
    }

    pub(crate) fn reading(&self, table: usize) -> Option<Table> {
        self.world.borrow().tables[table].usable().cloned()
    }

    pub(crate) fn row(&mut self, table: &Table) -> i32 {
        if table.shape.has_rows {
            i32::try_from(self.rng.below(ROWS)).unwrap()
        } else {
            0
        }
    }
}
