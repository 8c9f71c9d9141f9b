// The JSON of the REST API, for the type checker. Times are milliseconds since the epoch, latencies microseconds.

/**
 * @typedef {number | null} Figure Null if unknown.
 * @typedef {{keyspace: string, table: string}} TableName
 * @typedef {{keyspace?: string | null, table?: string | null}} Scope
 * @typedef {{host_id: string, address: string, up: boolean}} Host
 */

/**
 * @template R
 * @typedef {Host & {data_center: string, rack: string, state: string, report: R | null, error: string | null}} Member
 */

/**
 * @template R
 * @typedef {{cluster_name: string, local: string, leader: string | null, now: number, requires_login: boolean,
 *   nodes: Member<R>[]}} Cluster
 */

/**
 * @typedef {{kind: string, subject: string, text: string, remedy: string}} DataProblem
 * @typedef {TableName & {lacks: string, data_center: string | null, tablets: number, of_tablets: number,
 *   since: number}} TabletsLacking
 * @typedef {{lacking: TabletsLacking[], total: number}} Availability
 */

/**
 * @typedef {TableName & {kind: string, text: string}} Finding
 * @typedef {TableName & {statement: number, error: string, count: number}} ScatteredFailure
 * @typedef {{health: string, mode: string, version: string, commit?: string, uptime_seconds: Figure, shards: Figure,
 *   problems: string[], findings: Finding[], disk_bytes: Figure, disk_free_bytes: Figure, resident_bytes: Figure,
 *   memtable_bytes?: Figure, sample?: Sample | null, scattered_failures?: ScatteredFailure[],
 *   connections: Figure, tablets: Figure, hint_queues: Figure, data_problems?: DataProblem[],
 *   backup_scheduled?: Figure, backup_age_seconds?: Figure, restorable_age_seconds?: Figure,
 *   restore_checked_at?: Figure, upgrade?: Upgrade, standby?: Standby | null}} Overview
 * @typedef {{tables: number, consistent: boolean | null, summary: string}} Standby
 * @typedef {{previous_release: string, is_held: boolean, can_go_back: boolean}} Upgrade Nodes before 0.6 report none.
 * @typedef {{time: number} & Partial<Record<string, number>>} Sample The figures that are known, by name.
 * @typedef {Record<"count" | "p50" | "p99" | "max", Figure>} Latency
 * @typedef {TableName & {disk_bytes: Figure, partitions: Figure, tablets: Figure, tombstones_read: Figure,
 *   memtable_bytes?: Figure, full_repair_age_seconds?: Figure,
 *   cache_hits: Figure, cache_misses: Figure, errors: Figure, reads: Latency, writes: Latency,
 *   repair_age_seconds?: Figure, repair_blocked_by?: string[], is_strongly_consistent?: boolean}} TableStats
 * @typedef {TableName & {key: string, kind: string, rate: Figure, share: Figure}} HotKey
 * @typedef {{id: string, partitions: (TableName & {token: string, key: string | null, is_blocked: boolean})[]}} Transaction
 * @typedef {TableName & {kind: string, partition_key: string, clustering_key: string | null, column: string | null,
 *   bytes: Figure, rows: Figure, elements: Figure}} LargeData
 * @typedef {Scope & {text: string, kind: string, count: Figure, errors: Figure, total_micros: Figure,
 *   max_micros: Figure, rows: Figure, tombstones: Figure, max_tombstones: Figure, p50_micros?: Figure,
 *   p99_micros?: Figure, rows_scanned?: Figure, plan?: string[] | null, is_full_scan?: boolean}} Statement
 * @typedef {Scope & {time: number, error: string, count: Figure, text: string | null, client: string,
 *   role: string | null, message: string}} Failure
 * @typedef {{elapsed_micros: Figure, source: string, activity: string}} TraceEvent
 * @typedef {Scope & {time: number, text: string, client: string, micros: Figure, tombstones: Figure,
 *   error: string | null, trace_id: string | null, events: TraceEvent[]}} SlowQuery
 * @typedef {{address: string, port: number, shard: Figure, role: string | null, driver_name: string | null,
 *   driver_version: string | null, protocol_version: Figure, tls: boolean, application_name?: string | null,
 *   application_version?: string | null, memory_bytes?: Figure}} Client
 * @typedef {{time: number, shard: number, task: string, micros: Figure, cpu_micros: Figure,
 *   statements: (Scope & {text: string})[]}} LongPoll
 * @typedef {Scope & {id: string, module: string, kind: string, state: string, error: string | null, started: Figure,
 *   ended: Figure, description: string, progress: {units: string, completed: Figure, total: Figure} | null}} Task
 * @typedef {{time: number, level: string, logger: string, message: string}} Warning
 * @typedef {{host_id: string, shard: number}} Replica
 * @typedef {TableName & {last_token: string, kind: string, stage: string, from: Replica[], to: Replica[],
 *   idle_seconds: Figure, stalled: boolean}} Move
 * @typedef {{last_token: string, replicas: Replica[]}} Tablet
 * @typedef {{nodes: (Host & {shards: number[]})[], moves: Move[], tablets?: Tablet[] | null}} TabletMap
 */

/**
 * @typedef {object} Reports
 * @property {Overview} overview
 * @property {{total: number, tables: TableStats[]}} tables
 * @property {{keys: HotKey[]}} hot_keys
 * @property {{contended: HotKey[], transactions: Transaction[]}} transactions
 * @property {{records: LargeData[]}} large_data
 * @property {{statements: Statement[], system_statements?: Statement[], total?: number}} statements
 * @property {{kinds: Record<string, number>, total: number, failures: Failure[]}} errors
 * @property {{threshold_micros: Figure, queries: SlowQuery[], long_polls?: LongPoll[]}} slow_queries
 * @property {{total: number, clients: Client[]}} clients
 * @property {{tasks: Task[], waiting: string[]}} tasks
 * @property {{warnings: Warning[]}} warnings
 */

/**
 * @typedef {{time: number, kind: string, id: string, text: string, node: string | null, is_failure: boolean}} Event
 * @typedef {{data_center: string | null, factor: number, nodes: number}} Factor
 * @typedef {{name: string, strategy: string, factors: Factor[], pending_factors: Factor[] | null, uses_vnodes: boolean,
 *   is_strongly_consistent: boolean, tables: number, strongly_consistent_tables: number,
 *   tablets: number}} Keyspace
 * @typedef {{name: string, description: string, scope: string, values: Figure[]}} Counter
 * @typedef {{method: string, path: string, summary: string, protected: boolean,
 *   parameters: {name: string, required: boolean, summary: string}[]}} Endpoint
 */

/**
 * @typedef {object} LocalReports
 * @property {{interval_ms: number, end: number, late_samples: number, samples: Sample[]}} history
 * @property {{total: number, events: Event[]}} events
 * @property {{total: number, keyspaces: Keyspace[]}} keyspaces
 * @property {Counter[]} counters
 */

/**
 * @typedef {string | {prefix: string, bytes: number} | null} QueryCell
 * @typedef {{columns: {name: string, type: string}[], rows: QueryCell[][], truncated_by: string | null,
 *   plan: string[], warnings: string[]}} QueryResult
 */

export {};
