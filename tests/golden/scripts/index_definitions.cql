# CREATE INDEX and DROP INDEX: forms, names, refusals, and what the schema shows.
CREATE TYPE pair (x int, y text);
-- created type $KS.pair
CREATE TABLE t (p int, q int, c int, s int static, a int, b text, "Odd Name" text, l list<int>, e set<int>, m map<text, int>, f frozen<list<int>>, u pair, fu frozen<pair>, d duration, ld list<duration>, td tuple<int, duration>, PRIMARY KEY ((p, q), c));
-- created table $KS.t
CREATE TABLE one (p int PRIMARY KEY, a int, b text, g text, h int);
-- created table $KS.one
CREATE TABLE counts (p int, c int, n counter, PRIMARY KEY (p, c));
-- created table $KS.counts

# Default names, and duplicates.
CREATE INDEX ON t (a);
-- updated table $KS.t
CREATE INDEX ON t (a);
-- error INVALID: Index t_a_idx_1 is a duplicate of existing index t_a_idx [errors#definition]
CREATE INDEX IF NOT EXISTS ON t (a);
-- ok
CREATE INDEX other ON t (a);
-- error INVALID: Index other is a duplicate of existing index t_a_idx [errors#definition]
CREATE INDEX IF NOT EXISTS other ON t (a);
-- ok
CREATE INDEX t_a_idx ON t (b);
-- error INVALID: Index 't_a_idx' already exists [errors#definition]
CREATE INDEX IF NOT EXISTS t_a_idx ON t (b);
-- ok
CREATE INDEX t_a_idx ON one (a);
-- error INVALID: Index 't_a_idx' already exists [errors#definition]
CREATE INDEX IF NOT EXISTS t_a_idx ON t (nosuch);
-- ok
CREATE INDEX ON t (a) USING 'legacy_local_table';
-- error INVALID: Index t_a_idx_1 is a duplicate of existing index t_a_idx [errors#definition]
CREATE INDEX ON t (a) USING 'sai';
-- updated table $KS.t
CREATE INDEX ON t (a) USING 'sai';
-- error INVALID: Index t_a_idx_2 is a duplicate of existing index t_a_idx_1 [errors#definition]
CREATE INDEX IF NOT EXISTS ON t (a) USING 'sai';
-- ok
CREATE INDEX ON t (a) USING 'StorageAttachedIndex';
-- error INVALID: Index t_a_idx_2 is a duplicate of existing index t_a_idx_1 [errors#definition]
CREATE INDEX ON t ("Odd Name");
-- updated table $KS.t
CREATE INDEX "Mixed" ON t (s);
-- updated table $KS.t
CREATE INDEX t_b_idx ON $KS.t (c);
-- updated table $KS.t
CREATE INDEX ON t (b) USING 'LEGACY_LOCAL_TABLE';
-- updated table $KS.t
CREATE INDEX one ON t (q);
-- updated table $KS.t
CREATE INDEX "a b" ON t (p);
-- error CONFIG_ERROR: an index name must consist of 1 to 222 letters, digits and underscores (got "a b") (line 1:13 '"a b"') [errors#definition]

# Targets.
CREATE INDEX ON t (l);
-- updated table $KS.t
CREATE INDEX ON t (values(l));
-- error INVALID: Index t_l_idx_1 is a duplicate of existing index t_l_idx [errors#definition]
CREATE INDEX ON t (keys(l));
-- error INVALID: Cannot create index on keys or entries of column l with non-map type (line 1:24 'l') [errors#definition]
CREATE INDEX ON t (entries(l));
-- error INVALID: Cannot create index on keys or entries of column l with non-map type (line 1:27 'l') [errors#definition]
CREATE INDEX ON t (full(l));
-- error INVALID: full() indexes can only be created on frozen collections (line 1:24 'l') [errors#definition]
CREATE INDEX ON t (keys(e));
-- error INVALID: Cannot create index on keys or entries of column e with non-map type (line 1:24 'e') [errors#definition]
CREATE INDEX ON t (values(e));
-- updated table $KS.t
CREATE INDEX ON t (m);
-- updated table $KS.t
CREATE INDEX ON t (KEYS(m));
-- updated table $KS.t
CREATE INDEX ON t (entries(m));
-- updated table $KS.t
CREATE INDEX ON t (f);
-- error INVALID: Frozen collections are immutable and must be fully indexed by using the 'full(f)' modifier (line 1:19 'f') [errors#definition]
CREATE INDEX ON t (values(f));
-- error INVALID: Frozen collections are immutable and must be fully indexed by using the 'full(f)' modifier (line 1:26 'f') [errors#definition]
CREATE INDEX ON t (full(f));
-- updated table $KS.t
CREATE INDEX ON t (full(a));
-- error INVALID: full() indexes can only be created on frozen collections (line 1:24 'a') [errors#definition]
CREATE INDEX ON t (keys(a));
-- error INVALID: Non-collection columns such as a only support simple indexes (line 1:24 'a') [errors#definition]
CREATE INDEX ON t (values(a));
-- error INVALID: Non-collection columns such as a only support simple indexes (line 1:26 'a') [errors#definition]
CREATE INDEX ON t (u);
-- error INVALID: Cannot create index on non-frozen UDT column u (line 1:19 'u') [errors#definition]
CREATE INDEX ON t (full(fu));
-- error INVALID: full() indexes can only be created on frozen collections (line 1:24 'fu') [errors#definition]
CREATE INDEX ON t (fu);
-- updated table $KS.t
CREATE INDEX ON t (d);
-- error INVALID: Secondary indexes are not supported on durations, which column d contains (line 1:19 'd') [errors#definition]
CREATE INDEX ON t (ld);
-- error INVALID: Secondary indexes are not supported on durations, which column ld contains (line 1:19 'ld') [errors#definition]
CREATE INDEX ON t (td);
-- error INVALID: Secondary indexes are not supported on durations, which column td contains (line 1:19 'td') [errors#definition]
CREATE INDEX ON t (nosuch);
-- error INVALID: Column 'nosuch' doesn't exist (line 1:19 'nosuch') [errors#definition]
CREATE INDEX ON t (a, b);
-- error INVALID: An index has one target column; create one index for each column (line 1:16 't') [errors#definition]
CREATE INDEX ON t ();
-- error INVALID: An index has one target column; create one index for each column (line 1:16 't') [errors#definition]
CREATE INDEX ON nosuch (a);
-- error INVALID: Table '$KS.nosuch' doesn't exist (line 1:16 'nosuch') [errors#definition]
CREATE INDEX IF NOT EXISTS ON nosuch (a);
-- error INVALID: Table '$KS.nosuch' doesn't exist (line 1:30 'nosuch') [errors#definition]
CREATE INDEX ON nosuchkeyspace.t (a);
-- error INVALID: Keyspace 'nosuchkeyspace' doesn't exist (line 1:16 'nosuchkeyspace') [errors#definition]
CREATE INDEX ON one (p);
-- error INVALID: Cannot create secondary index on the only partition key column p (line 1:21 'p') [errors#definition]
CREATE INDEX ON counts (n);
-- error INVALID: Secondary indexes on counter tables aren't supported (line 1:16 'counts') [errors#definition]
CREATE INDEX ON counts (c);
-- error INVALID: Secondary indexes on counter tables aren't supported (line 1:16 'counts') [errors#definition]
CREATE INDEX ON system.local (rack);
-- error UNAUTHORIZED: system keyspace is not user-modifiable. (line 1:16 'system') [errors#unauthorized]
CREATE INDEX ON one (a) WITH OPTIONS = {'x': 'y'};
-- error INVALID: Cannot specify options for a non-CUSTOM index; add USING 'sai' [errors#definition]
SELECT table_name, index_name, kind, options FROM system_schema.indexes WHERE keyspace_name = '$KS';
-- table_name text | index_name text | kind text    | options map<text, text>
-- 't'             | 'Mixed'         | 'COMPOSITES' | {'target': 's'}
-- 't'             | 'one'           | 'COMPOSITES' | {'target': 'q'}
-- 't'             | 't_OddName_idx' | 'COMPOSITES' | {'target': '"Odd Name"'}
-- 't'             | 't_a_idx'       | 'COMPOSITES' | {'target': 'a'}
-- 't'             | 't_a_idx_1'     | 'CUSTOM'     | {'class_name': 'sai', 'target': 'a'}
-- 't'             | 't_b_idx'       | 'COMPOSITES' | {'target': 'c'}
-- 't'             | 't_b_idx_1'     | 'COMPOSITES' | {'target': 'b'}
-- 't'             | 't_e_idx'       | 'COMPOSITES' | {'target': 'values(e)'}
-- 't'             | 't_f_idx'       | 'COMPOSITES' | {'target': 'full(f)'}
-- 't'             | 't_fu_idx'      | 'COMPOSITES' | {'target': 'fu'}
-- 't'             | 't_l_idx'       | 'COMPOSITES' | {'target': 'values(l)'}
-- 't'             | 't_m_idx'       | 'COMPOSITES' | {'target': 'values(m)'}
-- 't'             | 't_m_idx_1'     | 'COMPOSITES' | {'target': 'keys(m)'}
-- 't'             | 't_m_idx_2'     | 'COMPOSITES' | {'target': 'entries(m)'}

# Classes, and the options of SAI.
CREATE CUSTOM INDEX ON one (a);
-- error CONFIG_ERROR: A CUSTOM index requires an index class; add USING 'sai' [errors#definition]
CREATE CUSTOM INDEX ON one (a) USING 'no.such.Class';
-- error CONFIG_ERROR: Unable to find custom indexer class 'no.such.Class' (line 1:37 ''no.such.Class''); choose one of sai, StorageAttachedIndex, org.apache.cassandra.index.sasi.SASIIndex, legacy_local_table [errors#definition]
CREATE CUSTOM INDEX ON one (a) USING 'legacy_local_table';
-- error CONFIG_ERROR: A CUSTOM index requires an index class; add USING 'sai' [errors#definition]
CREATE CUSTOM INDEX short ON one (a) USING 'StorageAttachedIndex';
-- updated table $KS.one
CREATE CUSTOM INDEX long ON one (b) USING 'org.apache.cassandra.index.sai.StorageAttachedIndex' WITH OPTIONS = {'case_sensitive': 'false', 'normalize': true, 'ascii': 'TRUE'};
-- updated table $KS.one
CREATE INDEX upper ON one (h) USING 'SAI';
-- updated table $KS.one
CREATE INDEX ON one (b) USING 'sai';
-- error INVALID: Index one_b_idx is a duplicate of existing index long [errors#definition]
CREATE INDEX ON one (p) USING 'sai';
-- error INVALID: Cannot create secondary index on the only partition key column p (line 1:21 'p') [errors#definition]
CREATE INDEX ON t (entries(m)) USING 'sai' WITH OPTIONS = {'ascii': 'true'};
-- error INVALID: CQL type map<text, int> cannot be analyzed. (line 1:27 'm') [errors#definition]
CREATE INDEX ON t (u) USING 'sai';
-- error INVALID: Cannot create index on non-frozen UDT column u (line 1:19 'u') [errors#definition]
CREATE INDEX ON t (d) USING 'sai';
-- error INVALID: Secondary indexes are not supported on durations, which column d contains (line 1:19 'd') [errors#definition]
CREATE INDEX ON t (f) USING 'sai';
-- error INVALID: Frozen collections are immutable and must be fully indexed by using the 'full(f)' modifier (line 1:19 'f') [errors#definition]
CREATE INDEX ON t (a, b) USING 'sai';
-- error INVALID: An index has one target column; create one index for each column (line 1:16 't') [errors#definition]
CREATE INDEX ON t () USING 'sai';
-- error INVALID: An index has one target column; create one index for each column (line 1:16 't') [errors#definition]
CREATE INDEX ON counts (c) USING 'sai';
-- error INVALID: Secondary indexes on counter tables aren't supported (line 1:16 'counts') [errors#definition]
CREATE INDEX sai_keys ON t (keys(m)) USING 'sai';
-- updated table $KS.t
CREATE INDEX sai_values ON t (m) USING 'sai';
-- updated table $KS.t
CREATE INDEX ON t (p) USING 'sai' WITH OPTIONS = {'case_sensitive': 'false'};
-- error INVALID: Cannot specify index analysis options on primary key columns (line 1:19 'p') [errors#definition]
CREATE INDEX ON t (s) USING 'sai' WITH OPTIONS = {'ascii': 'true'};
-- error INVALID: CQL type int cannot be analyzed. (line 1:19 's') [errors#definition]
CREATE INDEX ON one (g) USING 'sai' WITH OPTIONS = {'nosuch': 'x'};
-- error CONFIG_ERROR: Properties specified [nosuch] are not understood by StorageAttachedIndex (line 1:52 ''nosuch''); choose one of case_sensitive, normalize, ascii [errors#definition]
CREATE INDEX ON one (g) USING 'sai' WITH OPTIONS = {'case_sensitive': 'maybe'};
-- error INVALID: Illegal value for boolean option 'case_sensitive': maybe (line 1:52 ''case_sensitive'') [errors#definition]
CREATE INDEX ON one (g) USING 'sai' WITH OPTIONS = {'normalize': ''};
-- error INVALID: Illegal value for boolean option 'normalize':  (line 1:52 ''normalize'') [errors#definition]
CREATE INDEX ON one (g) USING 'sai' WITH OPTIONS = {'target': 'g'};
-- error INVALID: Cannot specify target as a CUSTOM option (line 1:52 ''target'') [errors#definition]
CREATE INDEX ON one (g) USING 'sai' WITH OPTIONS = {'class_name': 'x'};
-- error INVALID: Cannot specify class_name as a CUSTOM option (line 1:52 ''class_name'') [errors#definition]
CREATE INDEX ON one (g) USING 'sai' WITH OPTIONS = {'index_analyzer': 'standard'};
-- error CONFIG_ERROR: Properties specified [index_analyzer] are not understood by StorageAttachedIndex (line 1:52 ''index_analyzer''); choose one of case_sensitive, normalize, ascii [errors#definition]
CREATE INDEX ON one (g) USING 'sai' WITH OPTIONS = {'similarity_function': 'cosine'};
-- error INVALID: similarity_function is only valid for an index on a vector (line 1:52 ''similarity_function'') [errors#definition]
CREATE INDEX ON one (g) USING 'sai' WITH OPTIONS = {'CASE_SENSITIVE': 'false'};
-- error CONFIG_ERROR: Properties specified [CASE_SENSITIVE] are not understood by StorageAttachedIndex (line 1:52 ''CASE_SENSITIVE''); did you mean 'case_sensitive'? [errors#definition]
CREATE INDEX ON one (g) USING 'sai' WITH OPTIONS = {};
-- updated table $KS.one

# The options of SASI.
CREATE CUSTOM INDEX ON one (p) USING 'org.apache.cassandra.index.sasi.SASIIndex';
-- error INVALID: Cannot create secondary index on the only partition key column p (line 1:28 'p') [errors#definition]
CREATE CUSTOM INDEX ON t (p) USING 'org.apache.cassandra.index.sasi.SASIIndex';
-- error CONFIG_ERROR: partition key columns are not yet supported by SASI (line 1:26 'p'); use an index USING 'sai' [errors#definition]
CREATE CUSTOM INDEX ON t (l) USING 'org.apache.cassandra.index.sasi.SASIIndex';
-- error CONFIG_ERROR: complex columns are not yet supported by SASI (line 1:26 'l'); use an index USING 'sai' [errors#definition]
CREATE CUSTOM INDEX ON t (a, b) USING 'org.apache.cassandra.index.sasi.SASIIndex';
-- differs from Cassandra: An index on several columns is INVALID, whatever its class.
-- error INVALID: An index has one target column; create one index for each column (line 1:23 't') [errors#definition]
CREATE CUSTOM INDEX ON one (g) USING 'SASIIndex';
-- error CONFIG_ERROR: Unable to find custom indexer class 'SASIIndex' (line 1:37 ''SASIIndex''); choose one of sai, StorageAttachedIndex, org.apache.cassandra.index.sasi.SASIIndex, legacy_local_table [errors#definition]
CREATE CUSTOM INDEX ON one (g) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'mode': 'nosuch'};
-- error CONFIG_ERROR: Incorrect index mode: NOSUCH; choose one of PREFIX, CONTAINS, SPARSE [errors#definition]
CREATE CUSTOM INDEX ON one (g) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'mode': 'SPARSE'};
-- error CONFIG_ERROR: SPARSE mode is only supported on non-literal columns, without an analyzer (line 1:28 'g'); use an index USING 'sai' [errors#definition]
CREATE CUSTOM INDEX ON one (g) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'analyzer_class': 'no.such.Class'};
-- error CONFIG_ERROR: Invalid analyzer class option specified [no.such.Class] (line 1:115 ''no.such.Class''); write org.apache.cassandra.index.sasi.analyzer. followed by one of NoOpAnalyzer, NonTokenizingAnalyzer, DelimiterAnalyzer, StandardAnalyzer [errors#definition]
CREATE CUSTOM INDEX ON one (g) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'analyzer_class': 'org.apache.cassandra.index.sasi.analyzer.NonTokenizingAnalyzer', 'case_sensitive': 'false', 'normalize_lowercase': 'true'};
-- error CONFIG_ERROR: case_sensitive option cannot be specified together with either normalize_lowercase or normalize_uppercase [errors#definition]
CREATE CUSTOM INDEX ON one (g) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'mode': 'contains', 'nosuch': 'x', 'max_compaction_flush_memory_in_mb': '10'};
-- updated table $KS.one
-- warning: the index option 'nosuch' is unknown and has no effect
CREATE CUSTOM INDEX ON one (h) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'analyzer_class': 'org.apache.cassandra.index.sasi.analyzer.StandardAnalyzer'};
-- error CONFIG_ERROR: StandardAnalyzer only supports text columns (line 1:115 ''org.apache.cassandra.index.sasi.analyze...') [errors#definition]
CREATE CUSTOM INDEX ON one (h) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'mode': 'SPARSE', 'analyzed': 'true', 'analyzer_class': 'org.apache.cassandra.index.sasi.analyzer.NoOpAnalyzer'};
-- error CONFIG_ERROR: SPARSE mode is only supported on non-literal columns, without an analyzer (line 1:28 'h'); use an index USING 'sai' [errors#definition]
CREATE CUSTOM INDEX sparse ON one (a) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'mode': 'SPARSE'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.one
CREATE CUSTOM INDEX prefix ON one (a) USING 'org.apache.cassandra.index.sasi.SASIIndex';
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.one
CREATE INDEX plain ON one (a);
-- updated table $KS.one
SELECT index_name, kind, options FROM system_schema.indexes WHERE keyspace_name = '$KS' AND table_name = 'one';
-- each row:
--   index_name text
--   kind text
--   options map<text, text>
-- row 1:
--   'long'
--   'CUSTOM'
--   {'ascii': 'TRUE', 'case_sensitive': 'false', 'class_name': 'org.apache.cassandra.index.sai.StorageAttachedIndex', 'normalize': 'true', 'target': 'b'}
-- row 2:
--   'one_g_idx'
--   'CUSTOM'
--   {'class_name': 'sai', 'target': 'g'}
-- row 3:
--   'one_g_idx_1'
--   'CUSTOM'
--   {'class_name': 'org.apache.cassandra.index.sasi.SASIIndex', 'max_compaction_flush_memory_in_mb': '10', 'mode': 'contains', 'nosuch': 'x', 'target': 'g'}
-- row 4:
--   'plain'
--   'COMPOSITES'
--   {'target': 'a'}
-- row 5:
--   'prefix'
--   'CUSTOM'
--   {'class_name': 'org.apache.cassandra.index.sasi.SASIIndex', 'target': 'a'}
-- row 6:
--   'short'
--   'CUSTOM'
--   {'class_name': 'StorageAttachedIndex', 'target': 'a'}
-- row 7:
--   'sparse'
--   'CUSTOM'
--   {'class_name': 'org.apache.cassandra.index.sasi.SASIIndex', 'mode': 'SPARSE', 'target': 'a'}
-- row 8:
--   'upper'
--   'CUSTOM'
--   {'class_name': 'SAI', 'target': 'h'}

# DESCRIBE.
DESCRIBE INDEX t_a_idx;
-- keyspace_name text | type text | name text | create_statement text
-- '$KS'              | 'index'   | 't_a_idx' | 'CREATE INDEX t_a_idx ON $KS.t (a);'
DESCRIBE INDEX t_a_idx_1;
-- keyspace_name text | type text | name text   | create_statement text
-- '$KS'              | 'index'   | 't_a_idx_1' | 'CREATE CUSTOM INDEX t_a_idx_1 ON $KS.t (a) USING ''sai'';'
DESCRIBE INDEX "Mixed";
-- keyspace_name text | type text | name text | create_statement text
-- '$KS'              | 'index'   | '"Mixed"' | 'CREATE INDEX "Mixed" ON $KS.t (s);'
DESCRIBE INDEX $KS."t_OddName_idx";
-- keyspace_name text | type text | name text         | create_statement text
-- '$KS'              | 'index'   | '"t_OddName_idx"' | 'CREATE INDEX "t_OddName_idx" ON $KS.t ("Odd Name");'
DESCRIBE INDEX t_l_idx;
-- keyspace_name text | type text | name text | create_statement text
-- '$KS'              | 'index'   | 't_l_idx' | 'CREATE INDEX t_l_idx ON $KS.t (values(l));'
DESCRIBE INDEX t_m_idx_2;
-- keyspace_name text | type text | name text   | create_statement text
-- '$KS'              | 'index'   | 't_m_idx_2' | 'CREATE INDEX t_m_idx_2 ON $KS.t (entries(m));'
DESCRIBE INDEX t_f_idx;
-- keyspace_name text | type text | name text | create_statement text
-- '$KS'              | 'index'   | 't_f_idx' | 'CREATE INDEX t_f_idx ON $KS.t (full(f));'
DESCRIBE INDEX sai_values;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'index'
--   'sai_values'
--   'CREATE CUSTOM INDEX sai_values ON $KS.t (values(m)) USING ''sai'';'
DESCRIBE INDEX nosuch;
-- error INVALID: Table for existing index 'nosuch' not found in '$KS' (line 1:15 'nosuch') [errors#invalid]
DESCRIBE INDEX one;
-- keyspace_name text | type text | name text | create_statement text
-- '$KS'              | 'index'   | 'one'     | 'CREATE INDEX one ON $KS.t (q);'
DESCRIBE long;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'index'
--   'long'
--   'CREATE CUSTOM INDEX long ON $KS.one (b) USING ''org.apache.cassandra.index.sai.StorageAttachedIndex'' WITH OPTIONS = {''ascii'': ''TRUE'', ''case_sensitive'': ''false'', ''normalize'': ''true''};'
DESCRIBE $KS.sparse;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'index'
--   'sparse'
--   'CREATE CUSTOM INDEX sparse ON $KS.one (a) USING ''org.apache.cassandra.index.sasi.SASIIndex'' WITH OPTIONS = {''mode'': ''SPARSE''};'
DESCRIBE TABLE one;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'table'
--   'one'
--   'CREATE TABLE $KS.one (
--       p int PRIMARY KEY,
--       a int,
--       b text,
--       g text,
--       h int
--   ) WITH additional_write_policy = ''99p''
--       AND allow_auto_snapshot = true
--       AND bloom_filter_fp_chance = 0.01
--       AND caching = {''keys'': ''ALL'', ''rows_per_partition'': ''NONE''}
--       AND cdc = false
--       AND comment = ''''
--       AND compaction = {''class'': ''org.apache.cassandra.db.compaction.SizeTieredCompactionStrategy'', ''max_threshold'': ''32'', ''min_threshold'': ''4''}
--       AND compression = {''chunk_length_in_kb'': ''16'', ''class'': ''org.apache.cassandra.io.compress.LZ4Compressor''}
--       AND memtable = ''default''
--       AND crc_check_chance = 1.0
--       AND default_time_to_live = 0
--       AND extensions = {}
--       AND gc_grace_seconds = 864000
--       AND incremental_backups = true
--       AND max_index_interval = 2048
--       AND memtable_flush_period_in_ms = 0
--       AND min_index_interval = 128
--       AND read_repair = ''BLOCKING''
--       AND speculative_retry = ''99p'';'
-- row 2:
--   '$KS'
--   'index'
--   'long'
--   'CREATE CUSTOM INDEX long ON $KS.one (b) USING ''org.apache.cassandra.index.sai.StorageAttachedIndex'' WITH OPTIONS = {''ascii'': ''TRUE'', ''case_sensitive'': ''false'', ''normalize'': ''true''};'
-- row 3:
--   '$KS'
--   'index'
--   'one_g_idx'
--   'CREATE CUSTOM INDEX one_g_idx ON $KS.one (g) USING ''sai'';'
-- row 4:
--   '$KS'
--   'index'
--   'one_g_idx_1'
--   'CREATE CUSTOM INDEX one_g_idx_1 ON $KS.one (g) USING ''org.apache.cassandra.index.sasi.SASIIndex'' WITH OPTIONS = {''max_compaction_flush_memory_in_mb'': ''10'', ''mode'': ''contains'', ''nosuch'': ''x''};'
-- row 5:
--   '$KS'
--   'index'
--   'plain'
--   'CREATE INDEX plain ON $KS.one (a);'
-- row 6:
--   '$KS'
--   'index'
--   'prefix'
--   'CREATE CUSTOM INDEX prefix ON $KS.one (a) USING ''org.apache.cassandra.index.sasi.SASIIndex'';'
-- row 7:
--   '$KS'
--   'index'
--   'short'
--   'CREATE CUSTOM INDEX short ON $KS.one (a) USING ''StorageAttachedIndex'';'
-- row 8:
--   '$KS'
--   'index'
--   'sparse'
--   'CREATE CUSTOM INDEX sparse ON $KS.one (a) USING ''org.apache.cassandra.index.sasi.SASIIndex'' WITH OPTIONS = {''mode'': ''SPARSE''};'
-- row 9:
--   '$KS'
--   'index'
--   'upper'
--   'CREATE CUSTOM INDEX upper ON $KS.one (h) USING ''SAI'';'
DESCRIBE TABLE plain;
-- error INVALID: Table 'plain' not found in keyspace '$KS' (line 1:15 'plain') [errors#unknown-table]

# Indexed columns stay.
ALTER TABLE t DROP a;
-- error INVALID: Cannot drop column a because it has dependent secondary indexes (t_a_idx) (line 1:19 'a') [errors#definition]
ALTER TABLE t DROP IF EXISTS m;
-- error INVALID: Cannot drop column m because it has dependent secondary indexes (sai_keys) (line 1:29 'm') [errors#definition]
ALTER TABLE t DROP (d, s);
-- error INVALID: Cannot drop column s because it has dependent secondary indexes (Mixed) (line 1:23 's') [errors#definition]
ALTER TABLE t RENAME c TO c2;
-- differs from Cassandra: `RENAME` takes every column, also a regular, static or indexed one.
-- updated table $KS.t
ALTER TABLE t RENAME c2 TO c;
-- differs from Cassandra: `RENAME` takes every column, also a regular, static or indexed one.
-- updated table $KS.t
ALTER TABLE t RENAME p TO p2;
-- updated table $KS.t
ALTER TABLE t DROP ld;
-- updated table $KS.t
ALTER TYPE pair ADD z int;
-- updated type $KS.pair
ALTER TYPE pair ADD w duration;
-- updated type $KS.pair
DROP TYPE pair;
-- error INVALID: Cannot drop user type '$KS.pair' as it is still used by tables t (line 1:10 'pair') [errors#definition]

# DROP INDEX.
DROP INDEX nosuch;
-- error INVALID: Index '$KS.nosuch' doesn't exist (line 1:11 'nosuch') [errors#definition]
DROP INDEX IF EXISTS nosuch;
-- ok
DROP INDEX nosuchkeyspace.i;
-- error INVALID: Keyspace 'nosuchkeyspace' doesn't exist (line 1:11 'nosuchkeyspace') [errors#definition]
DROP INDEX IF EXISTS nosuchkeyspace.i;
-- ok
DROP INDEX mixed;
-- error INVALID: Index '$KS.mixed' doesn't exist (line 1:11 'mixed'); did you mean 'Mixed'? [errors#definition]
DROP INDEX "Mixed";
-- updated table $KS.t
DROP INDEX t;
-- error INVALID: Index '$KS.t' doesn't exist (line 1:11 't') [errors#definition]
DROP INDEX $KS.t_b_idx;
-- updated table $KS.t
DROP INDEX t_b_idx;
-- error INVALID: Index '$KS.t_b_idx' doesn't exist (line 1:11 't_b_idx'); did you mean 't_a_idx'? [errors#definition]
ALTER TABLE t DROP s;
-- updated table $KS.t
ALTER TABLE t RENAME c TO c2;
-- updated table $KS.t
DROP TABLE t_a_idx;
-- error INVALID: Table '$KS.t_a_idx' doesn't exist (line 1:11 't_a_idx') [errors#definition]
SELECT * FROM t_a_idx;
-- error INVALID: unconfigured table t_a_idx (line 1:14 't_a_idx') [errors#unknown-table]
DROP TABLE t;
-- dropped table $KS.t
DROP TABLE counts;
-- dropped table $KS.counts
DROP INDEX t_a_idx;
-- error INVALID: Index '$KS.t_a_idx' doesn't exist (line 1:11 't_a_idx') [errors#definition]
CREATE INDEX t_a_idx ON one (h);
-- updated table $KS.one
DROP INDEX long;
-- updated table $KS.one
DESCRIBE KEYSPACE $KS;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'keyspace'
--   '$KS'
--   'CREATE KEYSPACE $KS WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': ''1''}  AND durable_writes = true;'
-- row 2:
--   '$KS'
--   'type'
--   'pair'
--   'CREATE TYPE $KS.pair (
--       x int,
--       y text,
--       z int,
--       w duration
--   );'
-- row 3:
--   '$KS'
--   'table'
--   'one'
--   'CREATE TABLE $KS.one (
--       p int PRIMARY KEY,
--       a int,
--       b text,
--       g text,
--       h int
--   ) WITH additional_write_policy = ''99p''
--       AND allow_auto_snapshot = true
--       AND bloom_filter_fp_chance = 0.01
--       AND caching = {''keys'': ''ALL'', ''rows_per_partition'': ''NONE''}
--       AND cdc = false
--       AND comment = ''''
--       AND compaction = {''class'': ''org.apache.cassandra.db.compaction.SizeTieredCompactionStrategy'', ''max_threshold'': ''32'', ''min_threshold'': ''4''}
--       AND compression = {''chunk_length_in_kb'': ''16'', ''class'': ''org.apache.cassandra.io.compress.LZ4Compressor''}
--       AND memtable = ''default''
--       AND crc_check_chance = 1.0
--       AND default_time_to_live = 0
--       AND extensions = {}
--       AND gc_grace_seconds = 864000
--       AND incremental_backups = true
--       AND max_index_interval = 2048
--       AND memtable_flush_period_in_ms = 0
--       AND min_index_interval = 128
--       AND read_repair = ''BLOCKING''
--       AND speculative_retry = ''99p'';'
-- row 4:
--   '$KS'
--   'index'
--   'one_g_idx'
--   'CREATE CUSTOM INDEX one_g_idx ON $KS.one (g) USING ''sai'';'
-- row 5:
--   '$KS'
--   'index'
--   'one_g_idx_1'
--   'CREATE CUSTOM INDEX one_g_idx_1 ON $KS.one (g) USING ''org.apache.cassandra.index.sasi.SASIIndex'' WITH OPTIONS = {''max_compaction_flush_memory_in_mb'': ''10'', ''mode'': ''contains'', ''nosuch'': ''x''};'
-- row 6:
--   '$KS'
--   'index'
--   'plain'
--   'CREATE INDEX plain ON $KS.one (a);'
-- row 7:
--   '$KS'
--   'index'
--   'prefix'
--   'CREATE CUSTOM INDEX prefix ON $KS.one (a) USING ''org.apache.cassandra.index.sasi.SASIIndex'';'
-- row 8:
--   '$KS'
--   'index'
--   'short'
--   'CREATE CUSTOM INDEX short ON $KS.one (a) USING ''StorageAttachedIndex'';'
-- row 9:
--   '$KS'
--   'index'
--   'sparse'
--   'CREATE CUSTOM INDEX sparse ON $KS.one (a) USING ''org.apache.cassandra.index.sasi.SASIIndex'' WITH OPTIONS = {''mode'': ''SPARSE''};'
-- row 10:
--   '$KS'
--   'index'
--   't_a_idx'
--   'CREATE INDEX t_a_idx ON $KS.one (h);'
-- row 11:
--   '$KS'
--   'index'
--   'upper'
--   'CREATE CUSTOM INDEX upper ON $KS.one (h) USING ''SAI'';'
DESCRIBE ONLY KEYSPACE $KS;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'keyspace'
--   '$KS'
--   'CREATE KEYSPACE $KS WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': ''1''}  AND durable_writes = true;'
DESCRIBE TABLES;
-- keyspace_name text | type text | name text
-- '$KS'              | 'table'   | 'one'
SELECT table_name, index_name FROM system_schema.indexes WHERE keyspace_name = '$KS';
-- table_name text | index_name text
-- 'one'           | 'one_g_idx'
-- 'one'           | 'one_g_idx_1'
-- 'one'           | 'plain'
-- 'one'           | 'prefix'
-- 'one'           | 'short'
-- 'one'           | 'sparse'
-- 'one'           | 't_a_idx'
-- 'one'           | 'upper'
