//! State that the connections of all shards share.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use cql_plan::CodeCache;
use cql_protocol::{Compression, ErrorCode, LWT_MARK, Version};
use cql_types::length_usize;
use node_auth::{Access, GuardrailCounters, IdentityProvider};
use node_env::scheduler::Share;
use node_env::{Env, FairOffload, Published, Sampling};
use parking_lot::Mutex;

use crate::client_registry::ConnectedClients;
use crate::counters::AccessCounters;
use crate::limits::{QueryLimits, QueryOptions};
use crate::login_delay::{LoginAttempt, LoginDelay, LoginDelayed};
use crate::login_kind::{LoginKind, PerKind};
use crate::other_writes::OtherWrites;
use crate::policy::Policy;
use crate::rate_limit::RateLimiter;
use crate::request_memory::RequestMemory;
use crate::routing::ShardAwareness;
use crate::session::{LWT_METADATA_MARK, METADATA_ID, RATE_LIMIT_ERROR};
use crate::statement_cache::StatementCache;
use crate::stats::ShardStats;

/// A node's state for the clients of all its shards. Clones share it.
#[derive(Debug, Clone)]
pub struct Clients {
    /// Limits of requests; new ones count for the next request.
    pub limits: Published<QueryLimits>,
    /// Whether an operator has closed the CQL ports.
    pub is_transport_disabled: Published<bool>,
    /// Which requests are traced unasked.
    pub sampling: Published<Sampling>,
    /// The rules for clients; new ones count for the next request.
    pub policy: Published<Policy>,
    /// Logins and rejections.
    pub counters: Arc<AccessCounters>,
    /// How often guardrails were met.
    pub guardrail_counters: Arc<GuardrailCounters>,
    levels: Arc<Mutex<BTreeMap<Arc<str>, Arc<Share>>>>,
    /// Where the passwords of logins are checked.
    pub passwords: FairOffload,
    /// The external identity providers, in the order in which they are offered a password.
    pub providers: Published<Vec<Arc<dyn IdentityProvider>>>,
    login_delay: Arc<PerKind<LoginDelay>>,
    pub(crate) rate_limiter: RateLimiter,
    pub(crate) other_writes: OtherWrites,
    /// Prepared statements.
    pub statements: StatementCache,
    pub(crate) code: CodeCache,
    /// Those who are connected, by shard.
    pub connected: Arc<[Arc<ConnectedClients>]>,
    /// The statistics of their requests, by shard.
    pub stats: Arc<[Arc<ShardStats>]>,
    /// The memory of large requests.
    pub(crate) requests: RequestMemory,
    pub(crate) frame_bytes: usize,
    /// For requests in flight and responses that wait, on one shard.
    pub(crate) client_memory_bytes: usize,
    /// The version of CQL that the node says it speaks.
    cql_version: &'static str,
    pub(crate) snitch: String,
    pub(crate) shard_awareness: Option<ShardAwareness>,
    pub(crate) offers_extensions: bool,
}

impl Clients {
    /// For a node with so many shards.
    #[must_use]
    pub fn new(options: &QueryOptions, shards: u32, cql_version: &'static str, env: &Env) -> Self {
        // Many small requests may take as much as a few large ones.
        let client_memory_bytes = options.request_bytes / u64::from(shards);
        Self {
            limits: Published::new(options.limits),
            is_transport_disabled: Published::new(false),
            sampling: Published::new(Sampling::default()),
            policy: Published::new(options.policy.clone()),
            counters: Arc::default(),
            guardrail_counters: Arc::default(),
            levels: Arc::default(),
            passwords: FairOffload::new("password check", &env.spawn),
            login_delay: Arc::default(),
            providers: Published::new(Vec::new()),
            rate_limiter: RateLimiter::default(),
            other_writes: OtherWrites::default(),
            statements: StatementCache::new(options.statement_bytes),
            code: CodeCache::new(length_usize(options.code_bytes)),
            connected: (0..shards).map(|_| Arc::default()).collect(),
            stats: (0..shards).map(|_| Arc::default()).collect(),
            requests: RequestMemory::new(options.request_bytes).within(env.memory.clone()),
            frame_bytes: options.frame_bytes,
            client_memory_bytes: length_usize(client_memory_bytes),
            cql_version,
            snitch: options.snitch.clone(),
            shard_awareness: options.shard_awareness,
            offers_extensions: options.offers_extensions,
        }
    }

    /// Waits until the failed logins of a client allow another check of a password or token.
    ///
    /// # Errors
    /// The wait would be too long. The secret must not be checked then.
    ///
    /// # Cancel safety
    /// A login that is cancelled while it waits does not count.
    pub(crate) async fn begin_login(
        &self,
        kind: LoginKind,
        client: IpAddr,
        name: &str,
        secret: &[u8],
    ) -> Result<LoginAttempt, LoginDelayed> {
        let delay_max = self.policy.load().login_delay_max;
        // All users of tokens type the same name, which must not make them share its delay.
        let name = (kind != LoginKind::Token).then_some(name);
        self.login_delay
            .get(kind)
            .begin(client, name, secret, delay_max, &self.counters)
            .await
    }

    /// Whether the text has the form of a token that some identity provider checks.
    #[must_use]
    pub fn is_token(&self, text: &str) -> bool {
        let provider = self.provider_for(text.as_bytes());
        provider.is_some_and(|provider| !provider.needs_username())
    }

    /// The identity provider that checks this kind of password.
    #[must_use]
    pub(crate) fn provider_for(&self, password: &[u8]) -> Option<Arc<dyn IdentityProvider>> {
        let providers = self.providers.load();
        providers.iter().find(|one| one.accepts(password)).cloned()
    }

    /// The share of one of the service levels in `access`.
    pub fn share(&self, access: &Access, name: &Arc<str>) -> Arc<Share> {
        let mut levels = self.levels.lock();
        if !levels.contains_key(name) {
            levels.retain(|known, _| access.levels().any(|level| level.name == *known));
        }
        let new = || Arc::new(Share::named(Arc::clone(name)));
        Arc::clone(levels.entry(Arc::clone(name)).or_insert_with(new))
    }

    /// The share of the level that another node names, with its present weight.
    pub fn find_share(&self, access: &Access, name: &str) -> Option<Arc<Share>> {
        let level = access.levels().find(|level| *level.name == *name)?;
        let share = self.share(access, &level.name);
        share.set_weight(level.shares.unsigned_abs());
        Some(share)
    }

    /// The part of the response to OPTIONS that is the same on all shards.
    pub(crate) fn supported(&self) -> Vec<(String, Vec<String>)> {
        let versions = Version::ALL.iter().map(ToString::to_string);
        let compressions = Compression::ALL.iter().map(|one| one.name().to_owned());
        vec![
            ("CQL_VERSION".to_owned(), vec![self.cql_version.to_owned()]),
            ("COMPRESSION".to_owned(), compressions.collect()),
            ("PROTOCOL_VERSIONS".to_owned(), versions.collect()),
            ("CLIENT_OPTIONS".to_owned(), vec![String::new()]),
            (METADATA_ID.to_owned(), vec![String::new()]),
            (
                RATE_LIMIT_ERROR.to_owned(),
                vec![format!("ERROR_CODE={}", ErrorCode::RateLimitError.code())],
            ),
            (
                LWT_METADATA_MARK.to_owned(),
                vec![format!("LWT_OPTIMIZATION_META_BIT_MASK={LWT_MARK}")],
            ),
        ]
    }
}
