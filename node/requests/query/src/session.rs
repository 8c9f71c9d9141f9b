//! A connection's negotiated settings: version, compression, keyspace, events.

use std::cell::RefCell;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use cql_protocol::{Encoder, EventTypes, Frame, Opcode, ProtocolError, Segments, Startup, Version};
use cql_types::Uuid;

use crate::authorization::Caller;
use crate::responder::Responder;
use crate::routing::TABLETS_ROUTING;
use crate::statement_cache::{KnownColumns, RecentStatements};

/// Keys of extensions, in SUPPORTED and STARTUP.
pub(crate) const METADATA_ID: &str = "SCYLLA_USE_METADATA_ID";
pub(crate) const RATE_LIMIT_ERROR: &str = "SCYLLA_RATE_LIMIT_ERROR";

/// A driver that asks for it is told which prepared statements are conditional, and sends those of a partition to one replica.
pub(crate) const LWT_METADATA_MARK: &str = "SCYLLA_LWT_ADD_METADATA_MARK";

/// The `APPLICATION_NAME` of a follower, whose `CLIENT_ID` is its ID.
const FOLLOWER: &str = "messina-follower";

/// The state of one client's connection.
#[derive(Debug)]
pub(crate) struct Session {
    /// How answers are written.
    pub(crate) encoder: Encoder,
    /// How far the handshake has come.
    pub(crate) stage: Stage,
    /// Whether the driver routes by tablets.
    pub(crate) knows_tablets: bool,
    /// Whether the client is the Python driver or a fork of it, which needs other codes for login errors.
    pub(crate) is_python_driver: bool,
    /// The keyspace set by USE.
    pub(crate) keyspace: Option<Arc<str>>,
    /// That of a USE which succeeded at its second attempt, until it is answered.
    pub(crate) used_by_retry: Rc<RefCell<Option<Arc<str>>>>,
    /// Events that the client registered for.
    pub(crate) events: EventTypes,
    /// The connection releases the last of these when a time slice ends.
    pub(crate) recent_statements: RecentStatements,
    /// Those that frames travel in, in version 5.
    pub(crate) segments: Option<Segments>,
    /// Where the client is.
    pub(crate) client: IpAddr,
    pub(crate) caller: Caller,
    pub(crate) known_columns: KnownColumns,
}

/// How far the handshake has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Only STARTUP and OPTIONS are answered.
    Connected,
    /// Only AUTH_RESPONSE and OPTIONS are.
    Authenticating,
    /// The same, after a client has left the first word to the node.
    Challenged,
    /// Everything is answered.
    Ready,
}

impl Session {
    /// Between this node and a client that has said nothing yet.
    pub(crate) fn new(node: IpAddr, client: IpAddr) -> Self {
        Self {
            encoder: Encoder {
                node,
                ..Encoder::new(Version::GREATEST)
            },
            stage: Stage::Connected,
            knows_tablets: false,
            is_python_driver: false,
            keyspace: None,
            used_by_retry: Rc::default(),
            events: EventTypes::default(),
            recent_statements: RecentStatements::default(),
            segments: None,
            client,
            caller: Caller::default(),
            known_columns: KnownColumns::default(),
        }
    }

    /// A copy for a request that is run again while the connection goes on.
    pub(crate) fn for_retry(&self) -> Self {
        Self {
            keyspace: self.keyspace.clone(),
            used_by_retry: Rc::clone(&self.used_by_retry),
            recent_statements: RecentStatements::new(self.caller.follower.is_some()),
            caller: self.caller.clone(),
            known_columns: KnownColumns::default(),
            ..*self
        }
    }

    /// Takes what the client wants, or none of it.
    pub(crate) fn start(&mut self, startup: &Startup<'_>) -> Result<(), ProtocolError> {
        startup.cql_version()?;
        let compression = startup.compression()?;
        let wants = |extension| startup.options.get(extension).is_some();
        self.segments = Segments::negotiated(self.encoder.version, compression)?;
        self.encoder.compression = compression.filter(|_| self.segments.is_none());
        self.encoder.extensions.metadata_id = wants(METADATA_ID);
        self.encoder.extensions.rate_limit_error = wants(RATE_LIMIT_ERROR);
        self.encoder.extensions.lwt_mark = wants(LWT_METADATA_MARK);
        self.knows_tablets = wants(TABLETS_ROUTING);
        let driver = startup.options.get("DRIVER_NAME");
        self.is_python_driver = driver.is_some_and(|name| name.ends_with("Python Driver"));
        if startup.options.get("APPLICATION_NAME") == Some(FOLLOWER) {
            // Without an ID it is shut out of every standby table, rather than taken for another writer.
            let id = startup.options.get("CLIENT_ID");
            self.caller.follower = Some(id.and_then(|id| id.parse().ok()).unwrap_or(Uuid::nil()));
            self.recent_statements = RecentStatements::new(true);
        }
        Ok(())
    }

    /// Answers the request in a frame.
    pub(crate) fn responder(&mut self, frame: &Frame) -> Responder {
        self.encoder.version = frame.version;
        Responder {
            encoder: self.encoder,
            stream: frame.stream,
            // Drivers know the table and the token of prepared statements only.
            wants_routing: self.knows_tablets && frame.opcode == Opcode::Execute,
        }
    }
}
