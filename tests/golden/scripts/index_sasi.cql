# SASI: modes and analyzers.
CREATE TABLE t (p int PRIMARY KEY, pre text, con text, ci text, up text, n int, sp bigint, x int);
-- created table $KS.t
CREATE CUSTOM INDEX ON t (pre) USING 'org.apache.cassandra.index.sasi.SASIIndex';
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.t
CREATE CUSTOM INDEX ON t (con) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'mode': 'CONTAINS'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.t
CREATE CUSTOM INDEX ON t (ci) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'mode': 'CONTAINS', 'analyzer_class': 'org.apache.cassandra.index.sasi.analyzer.NonTokenizingAnalyzer', 'case_sensitive': 'false'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.t
CREATE CUSTOM INDEX ON t (up) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'analyzer_class': 'org.apache.cassandra.index.sasi.analyzer.NonTokenizingAnalyzer', 'normalize_uppercase': 'true'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.t
CREATE CUSTOM INDEX ON t (n) USING 'org.apache.cassandra.index.sasi.SASIIndex';
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.t
CREATE CUSTOM INDEX ON t (sp) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'mode': 'SPARSE'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.t
INSERT INTO t (p, pre, con, ci, up, n, sp, x) VALUES (1, 'abc', 'abc', 'Abc', 'Abc', -1, 10, 1);
-- ok
INSERT INTO t (p, pre, con, ci, up, n, sp, x) VALUES (2, 'abcd', 'xabcd', 'xABCd', 'straße', 0, 20, 1);
-- ok
INSERT INTO t (p, pre, con, ci, up, n, sp, x) VALUES (3, 'a_c', 'a%c', 'École', 'abcd', 1, 30, 2);
-- ok
INSERT INTO t (p, pre, con, ci, up, n, sp, x) VALUES (4, 'Abc', 'zabc', 'two words', 'b', 1, -5, 2);
-- ok
INSERT INTO t (p, pre, con, ci, up, n, sp, x) VALUES (5, '', '', '', '', null, null, 2);
-- ok
INSERT INTO t (p, pre, con, ci, up, n, sp, x) VALUES (6, 'a%c', 'éa', null, null, 2, 40, 1);
-- ok

# PREFIX.
SELECT p FROM t WHERE pre = 'abc';
-- p int
-- 1
SELECT p FROM t WHERE pre = '';
-- differs from Cassandra: An index returns the rows that a filter returns.
-- p int
-- 5
SELECT p FROM t WHERE pre LIKE 'abc';
-- p int
-- 1
SELECT p FROM t WHERE pre LIKE 'ab%';
-- p int
-- 1
-- 2
SELECT p FROM t WHERE pre LIKE 'a_c';
-- p int
-- 3
SELECT p FROM t WHERE pre LIKE 'a_%';
-- p int
-- 3
SELECT p FROM t WHERE pre LIKE 'a%c';
-- p int
-- 6
SELECT p FROM t WHERE pre LIKE 'a%%';
-- p int
-- 6
SELECT p FROM t WHERE pre LIKE '%bc';
-- error INVALID: This LIKE on pre needs ALLOW FILTERING: a leading % needs an index in mode CONTAINS [errors#filtering]
SELECT p FROM t WHERE pre LIKE '%bc' ALLOW FILTERING;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int
-- 1
-- 4
SELECT p FROM t WHERE pre LIKE '%b%';
-- error INVALID: This LIKE on pre needs ALLOW FILTERING: a leading % needs an index in mode CONTAINS [errors#filtering]
SELECT p FROM t WHERE pre LIKE '%';
-- error INVALID: LIKE value can't be empty. [errors#invalid]
SELECT p FROM t WHERE pre LIKE '%%';
-- error INVALID: LIKE value can't be empty. [errors#invalid]
SELECT p FROM t WHERE pre LIKE '';
-- error INVALID: LIKE value can't be empty. [errors#invalid]
SELECT p FROM t WHERE pre > 'abc';
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int
-- 2
SELECT p FROM t WHERE pre >= 'a' AND pre < 'abcd';
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int
-- 1
-- 6
-- 3
SELECT p FROM t WHERE pre > 'abc' ALLOW FILTERING;
-- p int
-- 2
SELECT p FROM t WHERE pre IN ('abc', 'abcd');
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int
-- 1
-- 2
SELECT p FROM t WHERE pre IN ('abc', 'abcd') ALLOW FILTERING;
-- p int
-- 1
-- 2
SELECT p FROM t WHERE pre != 'abc';
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'pre != 'abc'') [errors#filtering]
SELECT p FROM t WHERE pre LIKE 'a%' AND pre LIKE 'ab%' ALLOW FILTERING;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int
-- 1
-- 2

# CONTAINS.
SELECT p FROM t WHERE con = 'abc';
-- p int
-- 1
SELECT p FROM t WHERE con = 'abc' ALLOW FILTERING;
-- p int
-- 1
SELECT p FROM t WHERE con LIKE 'abc';
-- p int
-- 1
SELECT p FROM t WHERE con LIKE 'abc%';
-- p int
-- 1
SELECT p FROM t WHERE con LIKE '%abc';
-- p int
-- 1
-- 4
SELECT p FROM t WHERE con LIKE '%abc%';
-- p int
-- 1
-- 2
-- 4
SELECT p FROM t WHERE con LIKE '%a%';
-- p int
-- 1
-- 2
-- 4
-- 6
-- 3
SELECT p FROM t WHERE con LIKE '%%%';
-- p int
-- 3
SELECT p FROM t WHERE con LIKE '%%c';
-- p int
-- 3
SELECT p FROM t WHERE con LIKE '%é%';
-- p int
-- 6
SELECT p FROM t WHERE con LIKE '%a_c%';
-- p int
-- (no rows)
SELECT p FROM t WHERE con > 'b';
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'con > 'b'') [errors#filtering]
SELECT p FROM t WHERE con > 'b' ALLOW FILTERING;
-- p int
-- 2
-- 4
-- 6

# NonTokenizingAnalyzer.
SELECT p FROM t WHERE ci = 'ABC';
-- p int
-- 1
SELECT p FROM t WHERE ci LIKE 'ABC';
-- p int
-- 1
SELECT p FROM t WHERE ci LIKE '%aBc%';
-- p int
-- 1
-- 2
SELECT p FROM t WHERE ci LIKE 'éc%';
-- p int
-- 3
SELECT p FROM t WHERE ci LIKE 'ec%';
-- p int
-- (no rows)
SELECT p FROM t WHERE ci LIKE '%o W%';
-- p int
-- 4
SELECT p FROM t WHERE ci LIKE 'two';
-- p int
-- (no rows)
SELECT p FROM t WHERE up = 'aBC';
-- p int
-- 1
SELECT p FROM t WHERE up LIKE 'ab%';
-- p int
-- 1
-- 3
SELECT p FROM t WHERE up LIKE 'STRASS%';
-- p int
-- 2
SELECT p FROM t WHERE up > 'abc';
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'up > 'abc'') [errors#filtering]
SELECT p FROM t WHERE up IN ('abc', 'b') ALLOW FILTERING;
-- p int
-- 4

# Numbers, SPARSE, several conditions.
SELECT p FROM t WHERE n = 1;
-- p int
-- 4
-- 3
SELECT p FROM t WHERE n < 1;
-- p int
-- 1
-- 2
SELECT p FROM t WHERE n >= 0 AND n < 2;
-- p int
-- 2
-- 4
-- 3
SELECT p FROM t WHERE n LIKE 1;
-- error INVALID: LIKE is only supported on string types, and n is not a string (line 1:22 'n LIKE 1') [errors#where]
SELECT p FROM t WHERE n LIKE '1%';
-- error INVALID: LIKE is only supported on string types, and n is not a string (line 1:22 'n LIKE '1%'') [errors#where]
SELECT p FROM t WHERE sp = 20;
-- p int
-- 2
SELECT p FROM t WHERE sp > -5 AND sp <= 30;
-- p int
-- 1
-- 2
-- 3
SELECT p FROM t WHERE n = 1 AND sp > 0;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int
-- 3
SELECT p FROM t WHERE n = 1 AND sp > 0 ALLOW FILTERING;
-- p int
-- 3
SELECT p FROM t WHERE pre LIKE 'a%' AND x = 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'pre LIKE 'a%'') [errors#filtering]
SELECT p FROM t WHERE pre LIKE 'a%' AND x = 1 ALLOW FILTERING;
-- p int
-- 1
-- 2
-- 6
SELECT p FROM t WHERE pre LIKE 'a%' AND con LIKE '%d' ALLOW FILTERING;
-- p int
-- 2
SELECT p FROM t WHERE p = 1 AND pre LIKE 'a%';
-- p int
-- 1
SELECT p FROM t WHERE p IN (1, 2) AND pre LIKE 'a%';
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int
-- 1
-- 2
SELECT p FROM t WHERE token(p) > token(1) AND pre LIKE 'a%';
-- differs from Cassandra: An index returns the rows that a filter returns.
-- p int
-- 2
-- 6
-- 3
SELECT p FROM t WHERE pre LIKE 'a%' LIMIT 2;
-- p int
-- 1
-- 2
PREPARE like AS SELECT p FROM t WHERE con LIKE ?;
-- prepared (con text)
-- returns (p int)
EXECUTE like ('%bc');
-- p int
-- 1
-- 4
EXECUTE like ('x%');
-- p int
-- 2
EXECUTE like ('abc');
-- p int
-- 1
EXECUTE like ('%');
-- error INVALID: LIKE value can't be empty. [errors#invalid]
EXECUTE like (unset);
-- error INVALID: Invalid unset value for column con [errors#invalid]
UPDATE t SET pre = 'new' WHERE p = 1;
-- ok
DELETE FROM t WHERE p = 2;
-- ok
SELECT p FROM t WHERE pre LIKE 'ab%';
-- p int
-- (no rows)
SELECT p FROM t WHERE pre LIKE 'n%';
-- p int
-- 1

# DelimiterAnalyzer, as Zipkin uses it; clustering and static columns.
CREATE TABLE span (id int, ts int, service text, query text, duration bigint, s text static, PRIMARY KEY (id, ts)) WITH CLUSTERING ORDER BY (ts DESC);
-- created table $KS.span
CREATE CUSTOM INDEX ON span (service) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'mode': 'PREFIX'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.span
CREATE CUSTOM INDEX ON span (query) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'mode': 'PREFIX', 'analyzed': 'true', 'analyzer_class': 'org.apache.cassandra.index.sasi.analyzer.DelimiterAnalyzer', 'delimiter': '░'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.span
CREATE CUSTOM INDEX ON span (duration) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'mode': 'PREFIX'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.span
CREATE CUSTOM INDEX ON span (s) USING 'org.apache.cassandra.index.sasi.SASIIndex';
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.span
INSERT INTO span (id, ts, service, query, duration, s) VALUES (1, 1, 'web', '░error░http.path=/api░', 10, 'one');
-- ok
INSERT INTO span (id, ts, service, query, duration, s) VALUES (1, 2, 'web', '░errors░', 20, 'one');
-- ok
INSERT INTO span (id, ts, service, query, duration, s) VALUES (2, 3, 'db', 'error', 30, 'two');
-- ok
INSERT INTO span (id, ts, service, query, duration, s) VALUES (2, 4, 'web', 'a_b░░Error', 40, 'two');
-- ok
INSERT INTO span (id, s) VALUES (3, 'one');
-- ok
SELECT id, ts FROM span WHERE query LIKE 'error';
-- id int | ts int
-- 1      | 1
-- 2      | 3
SELECT id, ts FROM span WHERE query LIKE 'err';
-- id int | ts int
-- (no rows)
SELECT id, ts FROM span WHERE query LIKE 'err%';
-- id int | ts int
-- 1      | 2
-- 1      | 1
-- 2      | 3
SELECT id, ts FROM span WHERE query LIKE '░error░';
-- id int | ts int
-- 1      | 1
-- 2      | 3
SELECT id, ts FROM span WHERE query LIKE '░error░%';
-- id int | ts int
-- 1      | 2
-- 1      | 1
-- 2      | 3
SELECT id, ts FROM span WHERE query LIKE 'errors░a_b';
-- id int | ts int
-- (no rows)
SELECT id, ts FROM span WHERE query LIKE 'Error░a_b';
-- id int | ts int
-- 2      | 4
SELECT id, ts FROM span WHERE query LIKE 'http░err%';
-- differs from Cassandra: An index returns the rows that a filter returns.
-- id int | ts int
-- 1      | 1
SELECT id, ts FROM span WHERE query LIKE 'error░nosuch';
-- id int | ts int
-- (no rows)
SELECT id, ts FROM span WHERE query LIKE '░';
-- id int | ts int
-- (no rows)
SELECT id, ts FROM span WHERE query LIKE 'http.path=/api';
-- id int | ts int
-- 1      | 1
SELECT id, ts FROM span WHERE query LIKE '%rror';
-- error INVALID: This LIKE on query needs ALLOW FILTERING: a leading % needs an index in mode CONTAINS [errors#filtering]
SELECT id, ts FROM span WHERE query = 'error';
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:30 'query = 'error''); or create a materialized view or another table with PRIMARY KEY ((query), id, ts) [errors#filtering]
SELECT id, ts FROM span WHERE query = 'errors' ALLOW FILTERING;
-- id int | ts int
-- (no rows)
SELECT id, ts FROM span WHERE query = 'error' ALLOW FILTERING;
-- id int | ts int
-- 2      | 3
SELECT id, ts FROM span WHERE service = 'web' AND query = 'errors' ALLOW FILTERING;
-- id int | ts int
-- (no rows)
SELECT id, ts FROM span WHERE query > 'f';
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:30 'query > 'f'') [errors#filtering]
SELECT id, ts FROM span WHERE service = 'web' AND query LIKE 'error' AND ts >= 1 AND ts <= 4 LIMIT 10 ALLOW FILTERING;
-- id int | ts int
-- 1      | 1
SELECT id, ts FROM span WHERE id = 1 AND duration >= 10 AND duration <= 15 AND ts >= 0 AND ts <= 9 LIMIT 10;
-- id int | ts int
-- 1      | 1
SELECT id, ts FROM span WHERE id = 1 AND duration >= 10 ORDER BY ts;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- id int | ts int
-- 1      | 1
-- 1      | 2
SELECT id, ts FROM span WHERE service = 'web' AND ts > 1;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- id int | ts int
-- 1      | 2
-- 2      | 4
SELECT id, ts FROM span WHERE s LIKE 'o%';
-- differs from Cassandra: An index returns the rows that a filter returns.
-- id int | ts int
-- 1      | 2
-- 1      | 1
-- 3      | null
SELECT id, ts FROM span WHERE s = 'one' AND duration > 10 ALLOW FILTERING;
-- id int | ts int
-- 1      | 2
CREATE TABLE names (p int, c text, PRIMARY KEY (p, c));
-- created table $KS.names
CREATE CUSTOM INDEX ON names (c) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'mode': 'CONTAINS'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.names
INSERT INTO names (p, c) VALUES (1, 'ab');
-- ok
INSERT INTO names (p, c) VALUES (1, 'ba');
-- ok
INSERT INTO names (p, c) VALUES (2, 'ab');
-- ok
SELECT * FROM names WHERE c LIKE 'a%';
-- p int | c text
-- 1     | 'ab'
-- 2     | 'ab'
SELECT * FROM names WHERE p = 1 AND c LIKE '%a';
-- p int | c text
-- 1     | 'ba'
SELECT * FROM names WHERE c = 'ab';
-- p int | c text
-- 1     | 'ab'
-- 2     | 'ab'
SELECT * FROM names WHERE p = 1 AND c > 'ab';
-- p int | c text
-- 1     | 'ba'

# StandardAnalyzer.
CREATE TABLE w (p int PRIMARY KEY, plain text, lower text, upper text, stem text, stop text, inside text, german text);
-- created table $KS.w
CREATE CUSTOM INDEX ON w (plain) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'analyzer_class': 'org.apache.cassandra.index.sasi.analyzer.StandardAnalyzer'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.w
CREATE CUSTOM INDEX ON w (lower) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'analyzer_class': 'org.apache.cassandra.index.sasi.analyzer.StandardAnalyzer', 'analyzed': 'true', 'tokenization_normalize_lowercase': 'true'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.w
CREATE CUSTOM INDEX ON w (upper) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'analyzer_class': 'org.apache.cassandra.index.sasi.analyzer.StandardAnalyzer', 'tokenization_normalize_uppercase': 'true'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.w
CREATE CUSTOM INDEX ON w (stem) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'analyzer_class': 'org.apache.cassandra.index.sasi.analyzer.StandardAnalyzer', 'tokenization_enable_stemming': 'true', 'tokenization_locale': 'en'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.w
CREATE CUSTOM INDEX ON w (stop) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'analyzer_class': 'org.apache.cassandra.index.sasi.analyzer.StandardAnalyzer', 'tokenization_skip_stop_words': 'true', 'tokenization_locale': 'en'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.w
CREATE CUSTOM INDEX ON w (inside) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'mode': 'CONTAINS', 'analyzer_class': 'org.apache.cassandra.index.sasi.analyzer.StandardAnalyzer', 'tokenization_normalize_lowercase': 'true'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.w
CREATE CUSTOM INDEX ON w (german) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'analyzer_class': 'org.apache.cassandra.index.sasi.analyzer.StandardAnalyzer', 'tokenization_enable_stemming': 'true', 'tokenization_locale': 'de'};
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- updated table $KS.w
INSERT INTO w (p, plain, lower, upper, stem, stop, inside, german) VALUES (1, 'The Quick fox', 'The Quick fox', 'The Quick fox', 'Running dogs', 'the fox is here', 'The Quick fox', 'Häuser');
-- ok
INSERT INTO w (p, plain, lower, upper, stem, stop, inside, german) VALUES (2, 'don''t e-mail a_b 3.14', 'QUICKLY', 'straße', 'he runs generously', 'The theory', 'quickly outfoxed', 'Haus');
-- ok
INSERT INTO w (p, plain, lower, upper, stem, stop, inside, german) VALUES (3, 'ann@example.com 東京', 'École', null, 'runner flies', 'about foxes', null, 'Katzen');
-- ok
SELECT p FROM w WHERE plain LIKE 'Quick';
-- p int
-- 1
SELECT p FROM w WHERE plain LIKE 'quick';
-- p int
-- (no rows)
SELECT p FROM w WHERE plain LIKE 'Qui';
-- p int
-- (no rows)
SELECT p FROM w WHERE plain LIKE 'Qui%';
-- p int
-- 1
SELECT p FROM w WHERE plain LIKE 'fox mail';
-- p int
-- (no rows)
SELECT p FROM w WHERE plain LIKE 'fox Quick';
-- p int
-- 1
SELECT p FROM w WHERE plain LIKE 'Qu fo%';
-- p int
-- 1
SELECT p FROM w WHERE plain LIKE 'Qu fox';
-- p int
-- (no rows)
SELECT p FROM w WHERE plain LIKE 'Qu ma%';
-- p int
-- (no rows)
SELECT p FROM w WHERE plain LIKE 'don''t';
-- p int
-- 2
SELECT p FROM w WHERE plain LIKE 't';
-- p int
-- (no rows)
SELECT p FROM w WHERE plain LIKE 'a_b';
-- p int
-- 2
SELECT p FROM w WHERE plain LIKE '3.14';
-- p int
-- 2
SELECT p FROM w WHERE plain LIKE '14';
-- p int
-- (no rows)
SELECT p FROM w WHERE plain LIKE 'example.com';
-- p int
-- 3
SELECT p FROM w WHERE plain LIKE 'com';
-- p int
-- (no rows)
SELECT p FROM w WHERE plain LIKE '京';
-- p int
-- 3
SELECT p FROM w WHERE plain LIKE '...';
-- p int
-- (no rows)
SELECT p FROM w WHERE plain = 'fox';
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'plain = 'fox''); or create a materialized view or another table with PRIMARY KEY ((plain), p) [errors#filtering]
SELECT p FROM w WHERE plain = 'The Quick fox' ALLOW FILTERING;
-- p int
-- 1
SELECT p FROM w WHERE lower LIKE 'quick';
-- p int
-- 1
SELECT p FROM w WHERE lower LIKE 'QUICK%';
-- p int
-- 1
-- 2
SELECT p FROM w WHERE lower LIKE 'école';
-- p int
-- 3
SELECT p FROM w WHERE upper LIKE 'quick';
-- p int
-- 1
SELECT p FROM w WHERE upper LIKE 'strasse';
-- p int
-- 2
SELECT p FROM w WHERE stem LIKE 'run';
-- p int
-- 2
SELECT p FROM w WHERE stem LIKE 'running';
-- p int
-- 2
SELECT p FROM w WHERE stem LIKE 'running%';
-- p int
-- 2
-- 3
SELECT p FROM w WHERE stem LIKE 'dog';
-- p int
-- 1
SELECT p FROM w WHERE stem LIKE 'fly';
-- p int
-- 3
SELECT p FROM w WHERE stem LIKE 'generous';
-- p int
-- 2
SELECT p FROM w WHERE stop LIKE 'the';
-- p int
-- (no rows)
SELECT p FROM w WHERE stop LIKE 'The';
-- p int
-- 2
SELECT p FROM w WHERE stop LIKE 'the%';
-- p int
-- (no rows)
SELECT p FROM w WHERE stop LIKE 'the fox';
-- p int
-- 1
SELECT p FROM w WHERE stop LIKE 'about';
-- p int
-- (no rows)
SELECT p FROM w WHERE stop LIKE 'the' AND plain LIKE 'fox' ALLOW FILTERING;
-- differs from Cassandra: A SASI pattern that consists of stop words matches nothing.
-- p int
-- (no rows)
SELECT p FROM w WHERE inside LIKE 'quick';
-- p int
-- 1
SELECT p FROM w WHERE inside LIKE '%FOX%';
-- p int
-- 1
-- 2
SELECT p FROM w WHERE inside LIKE '%fox';
-- p int
-- 1
SELECT p FROM w WHERE inside LIKE 'fox%';
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int
-- 1
SELECT p FROM w WHERE inside LIKE '%ly ox';
-- p int
-- (no rows)
SELECT p FROM w WHERE inside LIKE '%ly ed';
-- p int
-- 2
SELECT p FROM w WHERE inside LIKE '%ick ox%';
-- p int
-- 1
-- 2
SELECT p FROM w WHERE inside = 'fox';
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'inside = 'fox''); or create a materialized view or another table with PRIMARY KEY ((inside), p) [errors#filtering]
SELECT p FROM w WHERE german LIKE 'Haus';
-- p int
-- 1
-- 2
SELECT p FROM w WHERE german LIKE 'Katze';
-- p int
-- 3
