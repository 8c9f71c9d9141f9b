# The options of tables and the values that they take.
CREATE TABLE t (k int PRIMARY KEY, v int);
-- created table $KS.t
ALTER TABLE t WITH comment = 'a';
-- updated table $KS.t
ALTER TABLE t WITH comment = 5;
-- updated table $KS.t
ALTER TABLE t WITH comment = {'a':1};
-- error SYNTAX_ERROR: Invalid value for property 'comment': a constant is expected, not a map (line 1:19 'comment') [errors#definition]
ALTER TABLE t WITH comment = true;
-- updated table $KS.t
ALTER TABLE t WITH gc_grace_seconds = 'x';
-- error SYNTAX_ERROR: Invalid integer value x for 'gc_grace_seconds' (line 1:19 'gc_grace_seconds') [errors#definition]
ALTER TABLE t WITH gc_grace_seconds = '5';
-- updated table $KS.t
ALTER TABLE t WITH gc_grace_seconds = -1;
-- error CONFIG_ERROR: gc_grace_seconds must be greater than or equal to 0 (got -1) (line 1:19 'gc_grace_seconds') [errors#definition]
ALTER TABLE t WITH gc_grace_seconds = 1.5;
-- error SYNTAX_ERROR: Invalid integer value 1.5 for 'gc_grace_seconds' (line 1:19 'gc_grace_seconds') [errors#definition]
ALTER TABLE t WITH gc_grace_seconds = 99999999999;
-- error SYNTAX_ERROR: Invalid integer value 99999999999 for 'gc_grace_seconds' (line 1:19 'gc_grace_seconds') [errors#definition]
ALTER TABLE t WITH gc_grace_seconds = {'a':1};
-- error SYNTAX_ERROR: Invalid value for property 'gc_grace_seconds': a constant is expected, not a map (line 1:19 'gc_grace_seconds') [errors#definition]
ALTER TABLE t WITH default_time_to_live = 630720001;
-- error CONFIG_ERROR: default_time_to_live must be less than or equal to 630720000 (got 630720001) (line 1:19 'default_time_to_live') [errors#definition]
ALTER TABLE t WITH default_time_to_live = 630720000;
-- updated table $KS.t
ALTER TABLE t WITH default_time_to_live = -1;
-- error CONFIG_ERROR: default_time_to_live must be greater than or equal to 0 (got -1) (line 1:19 'default_time_to_live') [errors#definition]
ALTER TABLE t WITH bloom_filter_fp_chance = 0;
-- error CONFIG_ERROR: bloom_filter_fp_chance must be larger than 0.0000671 and less than or equal to 1.0 (got 0) (line 1:19 'bloom_filter_fp_chance') [errors#definition]
ALTER TABLE t WITH bloom_filter_fp_chance = 1;
-- updated table $KS.t
ALTER TABLE t WITH bloom_filter_fp_chance = 1.1;
-- error CONFIG_ERROR: bloom_filter_fp_chance must be larger than 0.0000671 and less than or equal to 1.0 (got 1.1) (line 1:19 'bloom_filter_fp_chance') [errors#definition]
ALTER TABLE t WITH bloom_filter_fp_chance = 0.00001;
-- error CONFIG_ERROR: bloom_filter_fp_chance must be larger than 0.0000671 and less than or equal to 1.0 (got 0.00001) (line 1:19 'bloom_filter_fp_chance') [errors#definition]
ALTER TABLE t WITH bloom_filter_fp_chance = 0.0001;
-- updated table $KS.t
ALTER TABLE t WITH bloom_filter_fp_chance = 'a';
-- error SYNTAX_ERROR: Invalid double value a for 'bloom_filter_fp_chance' (line 1:19 'bloom_filter_fp_chance') [errors#definition]
ALTER TABLE t WITH crc_check_chance = 2;
-- error CONFIG_ERROR: crc_check_chance must be larger than or equal to 0 and smaller than or equal to 1.0 (got 2) (line 1:19 'crc_check_chance') [errors#definition]
ALTER TABLE t WITH crc_check_chance = 0;
-- updated table $KS.t
-- warning: the property 'crc_check_chance' is accepted but has no effect: checksums are always verified
ALTER TABLE t WITH crc_check_chance = -0.5;
-- error CONFIG_ERROR: crc_check_chance must be larger than or equal to 0 and smaller than or equal to 1.0 (got -0.5) (line 1:19 'crc_check_chance') [errors#definition]
ALTER TABLE t WITH crc_check_chance = 'a';
-- error SYNTAX_ERROR: Invalid double value a for 'crc_check_chance' (line 1:19 'crc_check_chance') [errors#definition]
ALTER TABLE t WITH min_index_interval = 0;
-- error CONFIG_ERROR: min_index_interval must be greater than or equal to 1 (got 0) (line 1:19 'min_index_interval') [errors#definition]
ALTER TABLE t WITH min_index_interval = 3000;
-- error CONFIG_ERROR: max_index_interval must be greater than or equal to min_index_interval (3000) (got 2048) [errors#definition]
ALTER TABLE t WITH max_index_interval = 1;
-- error CONFIG_ERROR: max_index_interval must be greater than or equal to min_index_interval (128) (got 1) (line 1:19 'max_index_interval') [errors#definition]
ALTER TABLE t WITH memtable_flush_period_in_ms = -1;
-- error CONFIG_ERROR: memtable_flush_period_in_ms must be greater than or equal to 0 (got -1) (line 1:19 'memtable_flush_period_in_ms') [errors#definition]
ALTER TABLE t WITH memtable_flush_period_in_ms = 3600000;
-- updated table $KS.t
-- warning: the property 'memtable_flush_period_in_ms' is accepted but has no effect: all tables share their memtables
ALTER TABLE t WITH memtable = 'nosuch';
-- error CONFIG_ERROR: Memtable configuration "nosuch" not found (line 1:19 'memtable'); write 'default' [errors#definition]
ALTER TABLE t WITH memtable = 'default';
-- ok
ALTER TABLE t WITH memtable = 'skiplist';
-- error CONFIG_ERROR: Memtable configuration "skiplist" not found (line 1:19 'memtable'); write 'default' [errors#definition]
ALTER TABLE t WITH memtable = {'class':'x'};
-- error SYNTAX_ERROR: Invalid value for property 'memtable': a constant is expected, not a map (line 1:19 'memtable') [errors#definition]
ALTER TABLE t WITH speculative_retry = '100p';
-- error CONFIG_ERROR: Invalid value 100p for option 'speculative_retry' (line 1:19 'speculative_retry'); write ALWAYS, NEVER, a percentile such as 99p, or a time such as 50ms [errors#definition]
ALTER TABLE t WITH speculative_retry = '0p';
-- error CONFIG_ERROR: Invalid value 0p for option 'speculative_retry' (line 1:19 'speculative_retry'); write ALWAYS, NEVER, a percentile such as 99p, or a time such as 50ms [errors#definition]
ALTER TABLE t WITH speculative_retry = '99.9p';
-- updated table $KS.t
ALTER TABLE t WITH speculative_retry = '101p';
-- error CONFIG_ERROR: Invalid value 101p for option 'speculative_retry' (line 1:19 'speculative_retry'); write ALWAYS, NEVER, a percentile such as 99p, or a time such as 50ms [errors#definition]
ALTER TABLE t WITH speculative_retry = '50ms';
-- updated table $KS.t
ALTER TABLE t WITH speculative_retry = '-5ms';
-- error CONFIG_ERROR: Invalid value -5ms for option 'speculative_retry' (line 1:19 'speculative_retry'); write ALWAYS, NEVER, a percentile such as 99p, or a time such as 50ms [errors#definition]
ALTER TABLE t WITH speculative_retry = '0ms';
-- updated table $KS.t
ALTER TABLE t WITH speculative_retry = 'ALWAYS';
-- updated table $KS.t
ALTER TABLE t WITH speculative_retry = 'always';
-- ok
ALTER TABLE t WITH speculative_retry = 'NEVER';
-- updated table $KS.t
ALTER TABLE t WITH speculative_retry = 'NONE';
-- ok
ALTER TABLE t WITH speculative_retry = 'foo';
-- error CONFIG_ERROR: Invalid value foo for option 'speculative_retry' (line 1:19 'speculative_retry'); write ALWAYS, NEVER, a percentile such as 99p, or a time such as 50ms [errors#definition]
ALTER TABLE t WITH speculative_retry = '99percentile';
-- updated table $KS.t
ALTER TABLE t WITH speculative_retry = '99.0PERCENTILE';
-- ok
ALTER TABLE t WITH speculative_retry = 'MIN(99p,50ms)';
-- updated table $KS.t
ALTER TABLE t WITH speculative_retry = 'MIN(99p,98p)';
-- error CONFIG_ERROR: Invalid value MIN(99p,98p) for option 'speculative_retry' (line 1:19 'speculative_retry'); write ALWAYS, NEVER, a percentile such as 99p, or a time such as 50ms [errors#definition]
ALTER TABLE t WITH speculative_retry = 'min(99p, 50ms)';
-- ok
ALTER TABLE t WITH speculative_retry = 5;
-- error CONFIG_ERROR: Invalid value 5 for option 'speculative_retry' (line 1:19 'speculative_retry'); write ALWAYS, NEVER, a percentile such as 99p, or a time such as 50ms [errors#definition]
ALTER TABLE t WITH speculative_retry = '';
-- error CONFIG_ERROR: Invalid value  for option 'speculative_retry' (line 1:19 'speculative_retry'); write ALWAYS, NEVER, a percentile such as 99p, or a time such as 50ms [errors#definition]
ALTER TABLE t WITH additional_write_policy = '99p';
-- ok
ALTER TABLE t WITH additional_write_policy = 'foo';
-- error CONFIG_ERROR: Invalid value foo for option 'additional_write_policy' (line 1:19 'additional_write_policy'); write ALWAYS, NEVER, a percentile such as 99p, or a time such as 50ms [errors#definition]
ALTER TABLE t WITH additional_write_policy = '100p';
-- error CONFIG_ERROR: Invalid value 100p for option 'additional_write_policy' (line 1:19 'additional_write_policy'); write ALWAYS, NEVER, a percentile such as 99p, or a time such as 50ms [errors#definition]
ALTER TABLE t WITH read_repair = 'BLOCKING';
-- ok
ALTER TABLE t WITH cdc = 'foo';
-- error SYNTAX_ERROR: Invalid boolean value foo for 'cdc': true or false is expected (line 1:19 'cdc') [errors#definition]
ALTER TABLE t WITH allow_auto_snapshot = 'foo';
-- error SYNTAX_ERROR: Invalid boolean value foo for 'allow_auto_snapshot': true or false is expected (line 1:19 'allow_auto_snapshot') [errors#definition]
ALTER TABLE t WITH incremental_backups = 'x';
-- error SYNTAX_ERROR: Invalid boolean value x for 'incremental_backups': true or false is expected (line 1:19 'incremental_backups') [errors#definition]
ALTER TABLE t WITH read_repair_chance = 0;
-- differs from Cassandra: Table options of ScyllaDB and older Cassandra versions are accepted.
-- ok
ALTER TABLE t WITH read_repair_chance = 0.1;
-- differs from Cassandra: Table options of ScyllaDB and older Cassandra versions are accepted.
-- ok
-- warning: the property 'read_repair_chance' is accepted but has no effect
ALTER TABLE t WITH dclocal_read_repair_chance = 0;
-- differs from Cassandra: Table options of ScyllaDB and older Cassandra versions are accepted.
-- ok
ALTER TABLE t WITH dclocal_read_repair_chance = 0.1;
-- differs from Cassandra: Table options of ScyllaDB and older Cassandra versions are accepted.
-- ok
-- warning: the property 'dclocal_read_repair_chance' is accepted but has no effect
ALTER TABLE t WITH nope = 1;
-- error SYNTAX_ERROR: Unknown property 'nope' (line 1:19 'nope') [errors#definition]
ALTER TABLE t WITH extensions = {};
-- ok
ALTER TABLE t WITH extensions = {'a': 0x00};
-- differs from Cassandra: Ignored table options return a warning.
-- ok
-- warning: the property 'extensions' is accepted but has no effect
ALTER TABLE t WITH extensions = {'a': 'b'};
-- differs from Cassandra: Ignored table options return a warning.
-- ok
-- warning: the property 'extensions' is accepted but has no effect
ALTER TABLE t WITH compact_storage = true;
-- error SYNTAX_ERROR: Unknown property 'compact_storage' (line 1:19 'compact_storage') [errors#definition]
ALTER TABLE t WITH caching = {'keys': 'ALL', 'rows_per_partition': 'NONE'};
-- ok
ALTER TABLE t WITH caching = {'keys': 'foo'};
-- error CONFIG_ERROR: Invalid value 'foo' for caching sub-option 'keys': only 'ALL' and 'NONE' are allowed. (line 1:19 'caching') [errors#definition]
ALTER TABLE t WITH caching = {'keys': 'all'};
-- ok
ALTER TABLE t WITH caching = {'rows_per_partition': '10'};
-- updated table $KS.t
-- warning: the number in 'rows_per_partition' is accepted but has no effect: the rows that are read most stay cached
ALTER TABLE t WITH caching = {'rows_per_partition': 10};
-- ok
-- warning: the number in 'rows_per_partition' is accepted but has no effect: the rows that are read most stay cached
ALTER TABLE t WITH caching = {'rows_per_partition': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for caching sub-option 'rows_per_partition': only 'ALL', 'NONE', and integer values are allowed. (line 1:19 'caching') [errors#definition]
ALTER TABLE t WITH caching = {'rows_per_partition': '-1'};
-- error CONFIG_ERROR: Invalid value '-1' for caching sub-option 'rows_per_partition': only 'ALL', 'NONE', and integer values are allowed. (line 1:19 'caching') [errors#definition]
ALTER TABLE t WITH caching = {'rows_per_partition': 'ALL'};
-- updated table $KS.t
ALTER TABLE t WITH caching = {'foo': '1'};
-- error CONFIG_ERROR: Invalid caching sub-options [foo]: only 'keys' and 'rows_per_partition' are allowed. (line 1:19 'caching') [errors#definition]
ALTER TABLE t WITH caching = {'enabled': 'true'};
-- differs from Cassandra: Table options of ScyllaDB and older Cassandra versions are accepted.
-- updated table $KS.t
ALTER TABLE t WITH caching = 'all';
-- error SYNTAX_ERROR: Invalid value for property 'caching'. It should be a map, not all (line 1:19 'caching') [errors#definition]
ALTER TABLE t WITH compression = {};
-- updated table $KS.t
ALTER TABLE t WITH compression = {'enabled': false};
-- ok
ALTER TABLE t WITH compression = {'enabled': 'foo'};
-- ok
ALTER TABLE t WITH compression = {'enabled': true};
-- error CONFIG_ERROR: Missing sub-option 'class' for the 'compression' option. (line 1:19 'compression') [errors#definition]
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor'};
-- updated table $KS.t
ALTER TABLE t WITH compression = {'class': 'Foo'};
-- error CONFIG_ERROR: Could not create Compression for type org.apache.cassandra.io.compress.Foo (line 1:19 'compression'); choose one of DeflateCompressor, LZ4Compressor, LZ4WithDictsCompressor, NoopCompressor, SnappyCompressor, ZstdCompressor, ZstdDictionaryCompressor, ZstdWithDictsCompressor [errors#definition]
ALTER TABLE t WITH compression = {'class': ''};
-- error CONFIG_ERROR: The 'class' option must not be empty (line 1:19 'compression'); to disable compression write {'enabled': false} [errors#definition]
ALTER TABLE t WITH compression = {'sstable_compression': ''};
-- differs from Cassandra: Table options of ScyllaDB and older Cassandra versions are accepted.
-- updated table $KS.t
ALTER TABLE t WITH compression = {'sstable_compression': 'LZ4Compressor'};
-- differs from Cassandra: Table options of ScyllaDB and older Cassandra versions are accepted.
-- updated table $KS.t
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'enabled': false};
-- error CONFIG_ERROR: If the 'enabled' option is set to false no other options must be specified (line 1:19 'compression') [errors#definition]
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'chunk_length_in_kb': 3};
-- error CONFIG_ERROR: chunk_length_in_kb must be a power of 2 (line 1:19 'compression') [errors#definition]
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'chunk_length_in_kb': 0};
-- error CONFIG_ERROR: chunk_length_in_kb must be a power of 2 (line 1:19 'compression') [errors#definition]
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'chunk_length_in_kb': -4};
-- error CONFIG_ERROR: chunk_length_in_kb must be a power of 2 (line 1:19 'compression') [errors#definition]
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'chunk_length_in_kb': 'x'};
-- error CONFIG_ERROR: chunk_length_in_kb must be a power of 2 (line 1:19 'compression') [errors#definition]
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'chunk_length_kb': 64};
-- differs from Cassandra: Table options of ScyllaDB and older Cassandra versions are accepted.
-- updated table $KS.t
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'chunk_length_in_kb': 2097152};
-- error CONFIG_ERROR: chunk_length_in_kb must be a power of 2 (line 1:19 'compression') [errors#definition]
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'chunk_length': '16KiB'};
-- error CONFIG_ERROR: Properties specified [chunk_length] are not understood by LZ4Compressor (line 1:19 'compression'); did you mean 'chunk_length_in_kb'? [errors#definition]
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'foo': 1};
-- error CONFIG_ERROR: Properties specified [foo] are not understood by LZ4Compressor (line 1:19 'compression') [errors#definition]
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'lz4_compressor_type': 'fast'};
-- updated table $KS.t
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'lz4_compressor_type': 'foo'};
-- error CONFIG_ERROR: Invalid value 'foo' for 'lz4_compressor_type' of compression (line 1:19 'compression'); expected fast, high [errors#definition]
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'lz4_high_compressor_level': 18};
-- error CONFIG_ERROR: Invalid value '18' for 'lz4_high_compressor_level' of compression (line 1:19 'compression'); expected a number from 1 to 17 [errors#definition]
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'lz4_compressor_type': 'high', 'lz4_high_compressor_level': 9};
-- updated table $KS.t
-- warning: the sub-option 'lz4_compressor_type' is accepted but has no effect: the storage engine has no such setting
-- warning: the sub-option 'lz4_high_compressor_level' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'min_compress_ratio': 0.5};
-- error CONFIG_ERROR: min_compress_ratio can either be 0 or greater than or equal to 1 (line 1:19 'compression') [errors#definition]
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'min_compress_ratio': 1.5};
-- updated table $KS.t
-- warning: the sub-option 'min_compress_ratio' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'min_compress_ratio': 0};
-- updated table $KS.t
-- warning: the sub-option 'min_compress_ratio' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'crc_check_chance': 0.5};
-- differs from Cassandra: Table options of ScyllaDB and older Cassandra versions are accepted.
-- updated table $KS.t
-- warning: the sub-option 'crc_check_chance' is accepted but has no effect: checksums are always verified
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'crc_check_chance': 2};
-- error CONFIG_ERROR: Invalid value '2' for 'crc_check_chance' of compression (line 1:19 'compression'); expected a number from 0 to 1 [errors#definition]
ALTER TABLE t WITH compression = {'class': 'ZstdCompressor', 'compression_level': 3};
-- updated table $KS.t
ALTER TABLE t WITH compression = {'class': 'ZstdCompressor', 'compression_level': 23};
-- error CONFIG_ERROR: Invalid value '23' for 'compression_level' of compression (line 1:19 'compression'); expected a number from -131072 to 22 [errors#definition]
ALTER TABLE t WITH compression = {'class': 'ZstdCompressor', 'compression_level': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'compression_level' of compression (line 1:19 'compression'); expected a number from -131072 to 22 [errors#definition]
ALTER TABLE t WITH compression = {'class': 'LZ4Compressor', 'compression_level': 3};
-- error CONFIG_ERROR: Properties specified [compression_level] are not understood by LZ4Compressor (line 1:19 'compression') [errors#definition]
ALTER TABLE t WITH compression = {'class': 'SnappyCompressor'};
-- updated table $KS.t
-- warning: the sub-option 'class' is accepted but has no effect: blocks are compressed with LZ4
ALTER TABLE t WITH compression = {'class': 'DeflateCompressor'};
-- updated table $KS.t
-- warning: the sub-option 'class' is accepted but has no effect: blocks are compressed with LZ4
ALTER TABLE t WITH compression = {'class': 'NoopCompressor'};
-- updated table $KS.t
ALTER TABLE t WITH compression = {'class': 'DeflateCompressor', 'compression_level': 3};
-- error CONFIG_ERROR: Properties specified [compression_level] are not understood by DeflateCompressor (line 1:19 'compression') [errors#definition]
ALTER TABLE t WITH compression = {'class': 'org.apache.cassandra.io.compress.LZ4Compressor'};
-- updated table $KS.t
ALTER TABLE t WITH compression = {'chunk_length_in_kb': 16};
-- error CONFIG_ERROR: Missing sub-option 'class' for the 'compression' option. (line 1:19 'compression') [errors#definition]
ALTER TABLE t WITH compression = 'LZ4Compressor';
-- error SYNTAX_ERROR: Invalid value for property 'compression'. It should be a map, not LZ4Compressor (line 1:19 'compression') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy'};
-- ok
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'foo': 1};
-- error CONFIG_ERROR: Properties specified [foo] are not understood by SizeTieredCompactionStrategy (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'enabled': 'maybe'};
-- error CONFIG_ERROR: Invalid value 'maybe' for 'enabled' of compaction (line 1:19 'compaction'); expected true or false [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'enabled': 'false'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'enabled': true};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'enabled': 'TRUE'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'min_threshold': 1};
-- error CONFIG_ERROR: Min compaction threshold cannot be less than 2 (got 1) (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'min_threshold': 0};
-- error CONFIG_ERROR: Min compaction threshold cannot be less than 2 (got 0) (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'min_threshold': 'x'};
-- error CONFIG_ERROR: min_threshold must be an integer, found 'x' (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'min_threshold': 33};
-- error CONFIG_ERROR: max_threshold 32 is less than min_threshold 33 (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'min_threshold': 5, 'max_threshold': 4};
-- error CONFIG_ERROR: max_threshold 4 is less than min_threshold 5 (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'max_threshold': 0};
-- error CONFIG_ERROR: max_threshold 0 is less than min_threshold 4 (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'max_threshold': 'x'};
-- error CONFIG_ERROR: max_threshold must be an integer, found 'x' (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'max_threshold': -1};
-- error CONFIG_ERROR: max_threshold must be an integer, found '-1' (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'min_threshold': 0, 'max_threshold': 0};
-- error CONFIG_ERROR: Min compaction threshold cannot be less than 2 (got 0) (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'tombstone_threshold': 'abc'};
-- error CONFIG_ERROR: Invalid value 'abc' for 'tombstone_threshold' of compaction (line 1:19 'compaction'); expected a number of at least 0 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'tombstone_threshold': 0};
-- updated table $KS.t
-- warning: the sub-option 'tombstone_threshold' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'tombstone_threshold': -1};
-- error CONFIG_ERROR: Invalid value '-1' for 'tombstone_threshold' of compaction (line 1:19 'compaction'); expected a number of at least 0 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'tombstone_threshold': 0.2};
-- updated table $KS.t
-- warning: the sub-option 'tombstone_threshold' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'tombstone_threshold': 2};
-- updated table $KS.t
-- warning: the sub-option 'tombstone_threshold' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'tombstone_compaction_interval': 0};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'tombstone_compaction_interval': -1};
-- error CONFIG_ERROR: Invalid value '-1' for 'tombstone_compaction_interval' of compaction (line 1:19 'compaction'); expected an integer of at least 0 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'tombstone_compaction_interval': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'tombstone_compaction_interval' of compaction (line 1:19 'compaction'); expected an integer of at least 0 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'tombstone_compaction_interval': 5};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'unchecked_tombstone_compaction': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'unchecked_tombstone_compaction' of compaction (line 1:19 'compaction'); expected true or false [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'unchecked_tombstone_compaction': 'TRUE'};
-- updated table $KS.t
-- warning: the sub-option 'unchecked_tombstone_compaction' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'unchecked_tombstone_compaction': true};
-- updated table $KS.t
-- warning: the sub-option 'unchecked_tombstone_compaction' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'log_all': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'log_all' of compaction (line 1:19 'compaction'); expected true or false [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'log_all': true};
-- updated table $KS.t
-- warning: the sub-option 'log_all' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'only_purge_repaired_tombstones': 'x'};
-- updated table $KS.t
-- warning: the sub-option 'only_purge_repaired_tombstones' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'only_purge_repaired_tombstones': true};
-- updated table $KS.t
-- warning: the sub-option 'only_purge_repaired_tombstones' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'provide_overlapping_tombstones': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'provide_overlapping_tombstones' of compaction (line 1:19 'compaction'); expected NONE, ROW, CELL [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'provide_overlapping_tombstones': 'row'};
-- updated table $KS.t
-- warning: the sub-option 'provide_overlapping_tombstones' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'provide_overlapping_tombstones': 'CELL'};
-- updated table $KS.t
-- warning: the sub-option 'provide_overlapping_tombstones' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'provide_overlapping_tombstones': 'NONE'};
-- updated table $KS.t
-- warning: the sub-option 'provide_overlapping_tombstones' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'foo': 1};
-- error CONFIG_ERROR: Properties specified [foo] are not understood by LeveledCompactionStrategy (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'min_threshold': 1};
-- error CONFIG_ERROR: Min compaction threshold cannot be less than 2 (got 1) (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'foo': 1};
-- error CONFIG_ERROR: Properties specified [foo] are not understood by TimeWindowCompactionStrategy (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'min_threshold': 1};
-- error CONFIG_ERROR: Min compaction threshold cannot be less than 2 (got 1) (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'foo': 1};
-- error CONFIG_ERROR: Properties specified [foo] are not understood by UnifiedCompactionStrategy (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'min_threshold': 1};
-- error CONFIG_ERROR: Properties specified [min_threshold] are not understood by UnifiedCompactionStrategy (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'bucket_low': 2, 'bucket_high': 1};
-- error CONFIG_ERROR: bucket_high (1) must be greater than bucket_low (2) (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'bucket_low': 0.5};
-- updated table $KS.t
-- warning: the sub-option 'bucket_low' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'bucket_low': 0};
-- updated table $KS.t
-- warning: the sub-option 'bucket_low' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'bucket_low': -1};
-- updated table $KS.t
-- warning: the sub-option 'bucket_low' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'bucket_low': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'bucket_low' of compaction (line 1:19 'compaction'); expected a number [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'bucket_high': 1.5};
-- updated table $KS.t
-- warning: the sub-option 'bucket_high' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'bucket_high': 1};
-- updated table $KS.t
-- warning: the sub-option 'bucket_high' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'bucket_high': 0.1};
-- error CONFIG_ERROR: bucket_high (0.1) must be greater than bucket_low (0.5) (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'bucket_high': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'bucket_high' of compaction (line 1:19 'compaction'); expected a number [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'bucket_low': 1, 'bucket_high': 1};
-- error CONFIG_ERROR: bucket_high (1) must be greater than bucket_low (1) (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'bucket_low': 1.5};
-- error CONFIG_ERROR: bucket_high (1.5) must be greater than bucket_low (1.5) (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'min_sstable_size': -1};
-- error CONFIG_ERROR: Invalid value '-1' for 'min_sstable_size' of compaction (line 1:19 'compaction'); expected an integer of at least 0 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'min_sstable_size': -1};
-- error CONFIG_ERROR: Invalid value '-1' for 'min_sstable_size' of compaction (line 1:19 'compaction'); expected an integer of at least 0 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'min_sstable_size': 0};
-- updated table $KS.t
-- warning: the sub-option 'min_sstable_size' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'min_sstable_size': 0};
-- updated table $KS.t
-- warning: the sub-option 'min_sstable_size' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'min_sstable_size': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'min_sstable_size' of compaction (line 1:19 'compaction'); expected an integer of at least 0 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'min_sstable_size': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'min_sstable_size' of compaction (line 1:19 'compaction'); expected an integer of at least 0 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'min_sstable_size': 5};
-- updated table $KS.t
-- warning: the sub-option 'min_sstable_size' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'min_sstable_size': 5};
-- updated table $KS.t
-- warning: the sub-option 'min_sstable_size' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'SizeTieredCompactionStrategy', 'min_sstable_size': 1.5};
-- error CONFIG_ERROR: Invalid value '1.5' for 'min_sstable_size' of compaction (line 1:19 'compaction'); expected an integer of at least 0 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'min_sstable_size': 1.5};
-- error CONFIG_ERROR: Invalid value '1.5' for 'min_sstable_size' of compaction (line 1:19 'compaction'); expected an integer of at least 0 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'sstable_size_in_mb': -1};
-- error CONFIG_ERROR: Invalid value '-1' for 'sstable_size_in_mb' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'sstable_size_in_mb': 0};
-- error CONFIG_ERROR: Invalid value '0' for 'sstable_size_in_mb' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'sstable_size_in_mb': 1};
-- updated table $KS.t
-- warning: the sub-option 'sstable_size_in_mb' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'sstable_size_in_mb': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'sstable_size_in_mb' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'sstable_size_in_mb': 99999999999};
-- error CONFIG_ERROR: Invalid value '99999999999' for 'sstable_size_in_mb' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'fanout_size': 0};
-- error CONFIG_ERROR: Invalid value '0' for 'fanout_size' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'fanout_size': 1};
-- updated table $KS.t
-- warning: the sub-option 'fanout_size' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'fanout_size': -1};
-- error CONFIG_ERROR: Invalid value '-1' for 'fanout_size' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'fanout_size': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'fanout_size' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'fanout_size': 10};
-- updated table $KS.t
-- warning: the sub-option 'fanout_size' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'fanout_size': 100};
-- error CONFIG_ERROR: fanout_size 100 would create an unbounded number of levels (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'fanout_size': 1000};
-- error CONFIG_ERROR: fanout_size 1000 would create an unbounded number of levels (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'single_sstable_uplevel': 'x'};
-- updated table $KS.t
-- warning: the sub-option 'single_sstable_uplevel' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'single_sstable_uplevel': true};
-- updated table $KS.t
-- warning: the sub-option 'single_sstable_uplevel' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'single_sstable_uplevel': 'FALSE'};
-- updated table $KS.t
-- warning: the sub-option 'single_sstable_uplevel' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'LeveledCompactionStrategy', 'bucket_low': 0.5};
-- updated table $KS.t
-- warning: the sub-option 'bucket_low' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'compaction_window_unit': 'SECONDS'};
-- error CONFIG_ERROR: Invalid value 'SECONDS' for 'compaction_window_unit' of compaction (line 1:19 'compaction'); expected MINUTES, HOURS, DAYS [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'compaction_window_unit': 'MINUTES'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'compaction_window_unit': 'HOURS'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'compaction_window_unit': 'DAYS'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'compaction_window_unit': 'days'};
-- error CONFIG_ERROR: Invalid value 'days' for 'compaction_window_unit' of compaction (line 1:19 'compaction'); expected MINUTES, HOURS, DAYS [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'compaction_window_unit': 'WEEKS'};
-- error CONFIG_ERROR: Invalid value 'WEEKS' for 'compaction_window_unit' of compaction (line 1:19 'compaction'); expected MINUTES, HOURS, DAYS [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'compaction_window_size': 0};
-- error CONFIG_ERROR: Invalid value '0' for 'compaction_window_size' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'compaction_window_size': -1};
-- error CONFIG_ERROR: Invalid value '-1' for 'compaction_window_size' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'compaction_window_size': 1};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'compaction_window_size': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'compaction_window_size' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'compaction_window_size': 1.5};
-- error CONFIG_ERROR: Invalid value '1.5' for 'compaction_window_size' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'timestamp_resolution': 'MICROSECONDS'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'timestamp_resolution': 'MILLISECONDS'};
-- updated table $KS.t
-- warning: the sub-option 'timestamp_resolution' is accepted but has no effect: time windows take write times for microseconds
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'timestamp_resolution': 'SECONDS'};
-- updated table $KS.t
-- warning: the sub-option 'timestamp_resolution' is accepted but has no effect: time windows take write times for microseconds
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'timestamp_resolution': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'timestamp_resolution' of compaction (line 1:19 'compaction'); expected SECONDS, MILLISECONDS, MICROSECONDS, NANOSECONDS [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'timestamp_resolution': 'DAYS'};
-- error CONFIG_ERROR: Invalid value 'DAYS' for 'timestamp_resolution' of compaction (line 1:19 'compaction'); expected SECONDS, MILLISECONDS, MICROSECONDS, NANOSECONDS [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'expired_sstable_check_frequency_seconds': -1};
-- error CONFIG_ERROR: Invalid value '-1' for 'expired_sstable_check_frequency_seconds' of compaction (line 1:19 'compaction'); expected an integer of at least 0 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'expired_sstable_check_frequency_seconds': 0};
-- updated table $KS.t
-- warning: the sub-option 'expired_sstable_check_frequency_seconds' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'expired_sstable_check_frequency_seconds': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'expired_sstable_check_frequency_seconds' of compaction (line 1:19 'compaction'); expected an integer of at least 0 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'expired_sstable_check_frequency_seconds': 5};
-- updated table $KS.t
-- warning: the sub-option 'expired_sstable_check_frequency_seconds' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'unsafe_aggressive_sstable_expiration': true};
-- error CONFIG_ERROR: Invalid value 'true' for 'unsafe_aggressive_sstable_expiration' of compaction (line 1:19 'compaction'); expected false [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'unsafe_aggressive_sstable_expiration': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'unsafe_aggressive_sstable_expiration' of compaction (line 1:19 'compaction'); expected false [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'unsafe_aggressive_sstable_expiration': 'FALSE'};
-- updated table $KS.t
-- warning: the sub-option 'unsafe_aggressive_sstable_expiration' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'split_during_flush': true};
-- error CONFIG_ERROR: Properties specified [split_during_flush] are not understood by TimeWindowCompactionStrategy (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 'zzz'};
-- error CONFIG_ERROR: Invalid value 'zzz' for 'scaling_parameters' of compaction (line 1:19 'compaction'); expected N, L or T with a number of at least 2, or a number, such as T4, L10, -2 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 'T4'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 'L10'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 'N'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 'T4, T8, N, L4'};
-- updated table $KS.t
-- warning: the sub-option 'scaling_parameters' is accepted but has no effect beyond its first value: 4 sorted runs are merged at a time
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 'T4 T8'};
-- error CONFIG_ERROR: Invalid value 'T4 T8' for 'scaling_parameters' of compaction (line 1:19 'compaction'); expected N, L or T with a number of at least 2, or a number, such as T4, L10, -2 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': '2'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': '-8'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': '+2'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 'T1'};
-- error CONFIG_ERROR: Invalid value 'T1' for 'scaling_parameters' of compaction (line 1:19 'compaction'); expected N, L or T with a number of at least 2, or a number, such as T4, L10, -2 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 'T2'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 'L1'};
-- error CONFIG_ERROR: Invalid value 'L1' for 'scaling_parameters' of compaction (line 1:19 'compaction'); expected N, L or T with a number of at least 2, or a number, such as T4, L10, -2 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 'L2'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 't4'};
-- error CONFIG_ERROR: Invalid value 't4' for 'scaling_parameters' of compaction (line 1:19 'compaction'); expected N, L or T with a number of at least 2, or a number, such as T4, L10, -2 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': ''};
-- error CONFIG_ERROR: Invalid value '' for 'scaling_parameters' of compaction (line 1:19 'compaction'); expected N, L or T with a number of at least 2, or a number, such as T4, L10, -2 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 'N2'};
-- error CONFIG_ERROR: Invalid value 'N2' for 'scaling_parameters' of compaction (line 1:19 'compaction'); expected N, L or T with a number of at least 2, or a number, such as T4, L10, -2 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 'T'};
-- error CONFIG_ERROR: Invalid value 'T' for 'scaling_parameters' of compaction (line 1:19 'compaction'); expected N, L or T with a number of at least 2, or a number, such as T4, L10, -2 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 'T4,'};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 5};
-- updated table $KS.t
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'target_sstable_size': '1GiB'};
-- updated table $KS.t
-- warning: the sub-option 'target_sstable_size' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'target_sstable_size': '1GB'};
-- updated table $KS.t
-- warning: the sub-option 'target_sstable_size' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'target_sstable_size': '1MiB'};
-- updated table $KS.t
-- warning: the sub-option 'target_sstable_size' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'target_sstable_size': '500KiB'};
-- error CONFIG_ERROR: Invalid value '500KiB' for 'target_sstable_size' of compaction (line 1:19 'compaction'); expected a size such as 100MiB, at least 1MiB [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'target_sstable_size': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'target_sstable_size' of compaction (line 1:19 'compaction'); expected a size such as 100MiB, at least 1MiB [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'target_sstable_size': 1073741824};
-- error CONFIG_ERROR: Invalid value '1073741824' for 'target_sstable_size' of compaction (line 1:19 'compaction'); expected a size such as 100MiB, at least 1MiB [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'target_sstable_size': '1.5GiB'};
-- updated table $KS.t
-- warning: the sub-option 'target_sstable_size' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'target_sstable_size': '-1'};
-- error CONFIG_ERROR: Invalid value '-1' for 'target_sstable_size' of compaction (line 1:19 'compaction'); expected a size such as 100MiB, at least 1MiB [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'target_sstable_size': '100000GiB'};
-- updated table $KS.t
-- warning: the sub-option 'target_sstable_size' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'target_sstable_size': '256 MiB'};
-- updated table $KS.t
-- warning: the sub-option 'target_sstable_size' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'target_sstable_size': '256m'};
-- error CONFIG_ERROR: Invalid value '256m' for 'target_sstable_size' of compaction (line 1:19 'compaction'); expected a size such as 100MiB, at least 1MiB [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'min_sstable_size': '100MiB'};
-- updated table $KS.t
-- warning: the sub-option 'min_sstable_size' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'min_sstable_size': '0'};
-- error CONFIG_ERROR: Invalid value '0' for 'min_sstable_size' of compaction (line 1:19 'compaction'); expected a size such as 100MiB [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'min_sstable_size': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'min_sstable_size' of compaction (line 1:19 'compaction'); expected a size such as 100MiB [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'min_sstable_size': '-1'};
-- error CONFIG_ERROR: Invalid value '-1' for 'min_sstable_size' of compaction (line 1:19 'compaction'); expected a size such as 100MiB [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'min_sstable_size': 'auto'};
-- error CONFIG_ERROR: Invalid value 'auto' for 'min_sstable_size' of compaction (line 1:19 'compaction'); expected a size such as 100MiB [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'min_sstable_size': '2GiB'};
-- error CONFIG_ERROR: min_sstable_size must be less than 70 % of target_sstable_size (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'min_sstable_size': '500MiB'};
-- updated table $KS.t
-- warning: the sub-option 'min_sstable_size' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'min_sstable_size': '700MiB'};
-- updated table $KS.t
-- warning: the sub-option 'min_sstable_size' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'min_sstable_size': '1GiB'};
-- error CONFIG_ERROR: min_sstable_size must be less than 70 % of target_sstable_size (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'base_shard_count': 4};
-- updated table $KS.t
-- warning: the sub-option 'base_shard_count' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'base_shard_count': 0};
-- error CONFIG_ERROR: Invalid value '0' for 'base_shard_count' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'base_shard_count': -1};
-- error CONFIG_ERROR: Invalid value '-1' for 'base_shard_count' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'base_shard_count': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'base_shard_count' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'sstable_growth': 0.5};
-- updated table $KS.t
-- warning: the sub-option 'sstable_growth' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'sstable_growth': 0};
-- updated table $KS.t
-- warning: the sub-option 'sstable_growth' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'sstable_growth': 1};
-- updated table $KS.t
-- warning: the sub-option 'sstable_growth' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'sstable_growth': 1.1};
-- error CONFIG_ERROR: Invalid value '1.1' for 'sstable_growth' of compaction (line 1:19 'compaction'); expected a number from 0 to 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'sstable_growth': -0.1};
-- error CONFIG_ERROR: Invalid value '-0.1' for 'sstable_growth' of compaction (line 1:19 'compaction'); expected a number from 0 to 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'sstable_growth': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'sstable_growth' of compaction (line 1:19 'compaction'); expected a number from 0 to 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'sstable_growth': '33%'};
-- updated table $KS.t
-- warning: the sub-option 'sstable_growth' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'flush_size_override': '100MiB'};
-- updated table $KS.t
-- warning: the sub-option 'flush_size_override' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'flush_size_override': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'flush_size_override' of compaction (line 1:19 'compaction'); expected a size such as 100MiB, at least 1MiB [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'flush_size_override': '0'};
-- error CONFIG_ERROR: Invalid value '0' for 'flush_size_override' of compaction (line 1:19 'compaction'); expected a size such as 100MiB, at least 1MiB [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'flush_size_override': '500KiB'};
-- error CONFIG_ERROR: Invalid value '500KiB' for 'flush_size_override' of compaction (line 1:19 'compaction'); expected a size such as 100MiB, at least 1MiB [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'flush_size_override': '1MiB'};
-- updated table $KS.t
-- warning: the sub-option 'flush_size_override' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'max_sstables_to_compact': 0};
-- updated table $KS.t
-- warning: the sub-option 'max_sstables_to_compact' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'max_sstables_to_compact': -1};
-- updated table $KS.t
-- warning: the sub-option 'max_sstables_to_compact' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'max_sstables_to_compact': 32};
-- updated table $KS.t
-- warning: the sub-option 'max_sstables_to_compact' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'max_sstables_to_compact': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'max_sstables_to_compact' of compaction (line 1:19 'compaction'); expected an integer [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'expired_sstable_check_frequency_seconds': 0};
-- error CONFIG_ERROR: Invalid value '0' for 'expired_sstable_check_frequency_seconds' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'expired_sstable_check_frequency_seconds': 5};
-- updated table $KS.t
-- warning: the sub-option 'expired_sstable_check_frequency_seconds' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'expired_sstable_check_frequency_seconds': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'expired_sstable_check_frequency_seconds' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'expired_sstable_check_frequency_seconds': -1};
-- error CONFIG_ERROR: Invalid value '-1' for 'expired_sstable_check_frequency_seconds' of compaction (line 1:19 'compaction'); expected an integer of at least 1 [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'unsafe_aggressive_sstable_expiration': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'unsafe_aggressive_sstable_expiration' of compaction (line 1:19 'compaction'); expected true or false [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'unsafe_aggressive_sstable_expiration': true};
-- updated table $KS.t
-- warning: the sub-option 'unsafe_aggressive_sstable_expiration' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'overlap_inclusion_method': 'NONE'};
-- updated table $KS.t
-- warning: the sub-option 'overlap_inclusion_method' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'overlap_inclusion_method': 'single'};
-- updated table $KS.t
-- warning: the sub-option 'overlap_inclusion_method' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'overlap_inclusion_method': 'TRANSITIVE'};
-- updated table $KS.t
-- warning: the sub-option 'overlap_inclusion_method' is accepted but has no effect: the storage engine has no such setting
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'overlap_inclusion_method': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'overlap_inclusion_method' of compaction (line 1:19 'compaction'); expected NONE, SINGLE, TRANSITIVE [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'parallelize_output_shards': 'x'};
-- error CONFIG_ERROR: Invalid value 'x' for 'parallelize_output_shards' of compaction (line 1:19 'compaction'); expected true or false [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'UnifiedCompactionStrategy', 'num_shards': 5};
-- error CONFIG_ERROR: Properties specified [num_shards] are not understood by UnifiedCompactionStrategy (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {};
-- error CONFIG_ERROR: Missing sub-option 'class' for the 'compaction' option. (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'Foo'};
-- error CONFIG_ERROR: Unable to find compaction strategy class 'org.apache.cassandra.db.compaction.Foo' (line 1:19 'compaction'); choose one of SizeTieredCompactionStrategy, LeveledCompactionStrategy, TimeWindowCompactionStrategy, UnifiedCompactionStrategy, IncrementalCompactionStrategy [errors#definition]
ALTER TABLE t WITH compaction = {'class': ''};
-- error CONFIG_ERROR: Unable to find compaction strategy class 'org.apache.cassandra.db.compaction.' (line 1:19 'compaction'); choose one of SizeTieredCompactionStrategy, LeveledCompactionStrategy, TimeWindowCompactionStrategy, UnifiedCompactionStrategy, IncrementalCompactionStrategy [errors#definition]
ALTER TABLE t WITH compaction = 'SizeTieredCompactionStrategy';
-- error SYNTAX_ERROR: Invalid value for property 'compaction'. It should be a map, not SizeTieredCompactionStrategy (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'enabled': true};
-- error CONFIG_ERROR: Missing sub-option 'class' for the 'compaction' option. (line 1:19 'compaction') [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'DateTieredCompactionStrategy'};
-- error CONFIG_ERROR: Unable to find compaction strategy class 'org.apache.cassandra.db.compaction.DateTieredCompactionStrategy' (line 1:19 'compaction'); did you mean 'SizeTieredCompactionStrategy'? [errors#definition]
ALTER TABLE t WITH compaction = {'class': 'org.apache.cassandra.db.compaction.SizeTieredCompactionStrategy'};
-- updated table $KS.t

# Defaults that depend on other options, and usual forms.
CREATE TABLE usual (k int PRIMARY KEY) WITH compaction = {'class': 'LeveledCompactionStrategy'} AND caching = {'rows_per_partition': '0'} AND speculative_retry = 'max(50ms, 99PERCENTILE)';
-- created table $KS.usual
SELECT bloom_filter_fp_chance, caching, speculative_retry FROM system_schema.tables WHERE keyspace_name = '$KS' AND table_name = 'usual';
-- bloom_filter_fp_chance double | caching map<text, text>                        | speculative_retry text
-- 0.1                           | {'keys': 'NONE', 'rows_per_partition': 'NONE'} | 'MAX(99p,50ms)'
ALTER TABLE usual WITH id = 5a1c395e-b41f-11e5-9f22-ba0be0483c18;
-- error CONFIG_ERROR: Cannot alter the id of a table (line 1:23 'id') [errors#definition]
