# Cassandra 6: which constraints a column can have.
CREATE TABLE t (k int PRIMARY KEY, n int, d double, t text, b blob, at timestamp, day date, u uuid, l list<int>, f frozen<list<int>>, p tuple<int, int>);
-- created table $KS.t
ALTER TABLE t ALTER n CHECK n > 0 AND n < 9 AND n != 4 AND n != 5;
-- updated table $KS.t
ALTER TABLE t ALTER n CHECK n >= 5 AND n <= 5;
-- updated table $KS.t
ALTER TABLE t ALTER n CHECK n > 5 AND n <= 5;
-- error INVALID: The constraints of column 'n' are contradictory or redundant: n > 5 AND n <= 5 (line 1:38 'n <= 5'); use one =, or at most one lower and one upper bound with any != between them [errors#constraint]
ALTER TABLE t ALTER n CHECK n > 5 AND n < 3;
-- error INVALID: The constraints of column 'n' are contradictory or redundant: n > 5 AND n < 3 (line 1:38 'n < 3'); use one =, or at most one lower and one upper bound with any != between them [errors#constraint]
ALTER TABLE t ALTER n CHECK n > 1 AND n > 2;
-- error INVALID: The constraints of column 'n' are repeated: n > 1 AND n > 2 (line 1:38 'n > 2'); use one =, or at most one lower and one upper bound with any != between them [errors#constraint]
ALTER TABLE t ALTER n CHECK n > 1 AND n >= 2;
-- error INVALID: The constraints of column 'n' are contradictory or redundant: n > 1 AND n >= 2 (line 1:38 'n >= 2'); use one =, or at most one lower and one upper bound with any != between them [errors#constraint]
ALTER TABLE t ALTER n CHECK n = 1 AND n >= 1;
-- error INVALID: The constraints of column 'n' are contradictory or redundant: n = 1 AND n >= 1 (line 1:38 'n >= 1'); use one =, or at most one lower and one upper bound with any != between them [errors#constraint]
ALTER TABLE t ALTER n CHECK n != 1 AND n != 1;
-- error INVALID: The constraints of column 'n' are repeated: n != 1 AND n != 1 (line 1:39 'n != 1'); use one =, or at most one lower and one upper bound with any != between them [errors#constraint]
ALTER TABLE t ALTER n CHECK n != 1 AND n != 2;
-- updated table $KS.t
ALTER TABLE t ALTER n CHECK n > 5 AND n != 3;
-- error INVALID: The constraints of column 'n' are contradictory or redundant: n > 5 AND n != 3 (line 1:38 'n != 3'); use one =, or at most one lower and one upper bound with any != between them [errors#constraint]
ALTER TABLE t ALTER n CHECK n > 5 AND n != 7;
-- updated table $KS.t
ALTER TABLE t ALTER n CHECK n > 1 AND n < 9 AND n <= 8;
-- error INVALID: The constraints of column 'n' have more than two bounds: n > 1 AND n < 9 AND n <= 8 (line 1:48 'n <= 8'); use one =, or at most one lower and one upper bound with any != between them [errors#constraint]
ALTER TABLE t ALTER n CHECK n > '1';
-- updated table $KS.t
ALTER TABLE t ALTER n CHECK n > 1.5;
-- error INVALID: Cannot parse the constant for column 'n' as int (line 1:32 '1.5') [errors#constraint]
ALTER TABLE t ALTER n CHECK n > 2147483648;
-- error INVALID: Cannot parse the constant for column 'n' as int (line 1:32 '2147483648') [errors#constraint]
ALTER TABLE t ALTER n CHECK n > null;
-- error INVALID: The right side of a constraint must be a number or a string (line 1:32 'null') [errors#constraint]
ALTER TABLE t ALTER n CHECK n > true;
-- error INVALID: The right side of a constraint must be a number or a string (line 1:32 'true') [errors#constraint]
ALTER TABLE t ALTER n CHECK d > 1;
-- error INVALID: A constraint of column 'n' cannot test 'd' (line 1:28 'd'); compare the column itself, or call LENGTH(), OCTET_LENGTH() or REGEXP() [errors#constraint]
ALTER TABLE t ALTER n CHECK NOT NULL AND NOT NULL;
-- error INVALID: The constraints of column 'n' are repeated: NOT NULL AND NOT NULL (line 1:41 'NOT NULL'); use one =, or at most one lower and one upper bound with any != between them [errors#constraint]
ALTER TABLE t ALTER n CHECK LENGTH() < 1;
-- error INVALID: Constraint LENGTH needs a column of type text, ascii or blob, and 'n' has type int (line 1:28 'LENGTH() < 1') [errors#constraint]
ALTER TABLE t ALTER n CHECK JSON;
-- error INVALID: Constraint JSON needs a column of type text or ascii, and 'n' has type int (line 1:28 'JSON') [errors#constraint]
ALTER TABLE t ALTER n CHECK nothing;
-- error INVALID: Unrecognized constraint nothing (line 1:28 'nothing'); write NOT NULL, JSON, LENGTH() < n, OCTET_LENGTH() < n, REGEXP() = 'pattern' or REGEXP() != 'pattern' [errors#constraint]
ALTER TABLE t ALTER n CHECK nothing() > 1;
-- error INVALID: Unrecognized constraint nothing (line 1:28 'nothing'); write NOT NULL, JSON, LENGTH() < n, OCTET_LENGTH() < n, REGEXP() = 'pattern' or REGEXP() != 'pattern' [errors#constraint]
ALTER TABLE t ALTER t CHECK t > 'a';
-- error INVALID: Only numbers, dates and times can be compared in a constraint, and 't' has type text (line 1:28 't > 'a''); test text with LENGTH() or REGEXP() [errors#constraint]
ALTER TABLE t ALTER t CHECK LENGTH() > 1 AND LENGTH() < 5 AND OCTET_LENGTH() < 9;
-- updated table $KS.t
ALTER TABLE t ALTER t CHECK LENGTH() > 5 AND LENGTH() < 1;
-- error INVALID: The constraints of column 't' are contradictory or redundant: LENGTH() > 5 AND LENGTH() < 1 (line 1:45 'LENGTH() < 1'); use one =, or at most one lower and one upper bound with any != between them [errors#constraint]
ALTER TABLE t ALTER t CHECK LENGTH(1) > 1;
-- error INVALID: Constraint LENGTH does not accept any arguments (line 1:35 '1'); it tests the column that it is defined on [errors#constraint]
ALTER TABLE t ALTER t CHECK LENGTH();
-- error INVALID: Unrecognized constraint length (line 1:28 'LENGTH'); write NOT NULL, JSON, LENGTH() < n, OCTET_LENGTH() < n, REGEXP() = 'pattern' or REGEXP() != 'pattern' [errors#constraint]
ALTER TABLE t ALTER t CHECK LENGTH() > 1.5;
-- differs from Cassandra: the length in a constraint must be an int
-- error INVALID: A length must be an int (line 1:39 '1.5') [errors#constraint]
ALTER TABLE t ALTER t CHECK json();
-- updated table $KS.t
ALTER TABLE t ALTER t CHECK JSON AND JSON;
-- error INVALID: The constraints of column 't' are repeated: JSON AND JSON (line 1:37 'JSON'); use one =, or at most one lower and one upper bound with any != between them [errors#constraint]
ALTER TABLE t ALTER t CHECK JSON() = 1;
-- error INVALID: Unrecognized constraint json (line 1:28 'JSON'); write NOT NULL, JSON, LENGTH() < n, OCTET_LENGTH() < n, REGEXP() = 'pattern' or REGEXP() != 'pattern' [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() > 'a';
-- error INVALID: Unrecognized constraint regexp (line 1:28 'REGEXP'); write NOT NULL, JSON, LENGTH() < n, OCTET_LENGTH() < n, REGEXP() = 'pattern' or REGEXP() != 'pattern' [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = 'a' AND REGEXP() != 'b';
-- error INVALID: The constraints of column 't' are contradictory or redundant: REGEXP() = 'a' AND REGEXP() != 'b' (line 1:47 'REGEXP() != 'b''); use one =, or at most one lower and one upper bound with any != between them [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() != 'a' AND REGEXP() != 'b';
-- updated table $KS.t
ALTER TABLE t ALTER b CHECK LENGTH() = 2;
-- updated table $KS.t
ALTER TABLE t ALTER b CHECK REGEXP() = 'a';
-- error INVALID: Constraint REGEXP needs a column of type text or ascii, and 'b' has type blob (line 1:28 'REGEXP() = 'a'') [errors#constraint]
ALTER TABLE t ALTER at CHECK at > '2020-01-01 00:00:00+0000';
-- updated table $KS.t
ALTER TABLE t ALTER day CHECK day > 'soon';
-- error INVALID: Cannot parse the constant for column 'day' as date (line 1:36 ''soon'') [errors#constraint]
ALTER TABLE t ALTER u CHECK u > 1;
-- error INVALID: Only numbers, dates and times can be compared in a constraint, and 'u' has type uuid (line 1:28 'u > 1'); test text with LENGTH() or REGEXP() [errors#constraint]
ALTER TABLE t ALTER l CHECK NOT NULL;
-- error INVALID: Constraint cannot be defined on the column l of type list<int> (line 1:28 'NOT NULL'); tuples, user types and collections that are not frozen have no constraints [errors#constraint]
ALTER TABLE t ALTER f CHECK NOT NULL;
-- updated table $KS.t
ALTER TABLE t ALTER p CHECK NOT NULL;
-- error INVALID: Constraint cannot be defined on the column p of type frozen<tuple<int, int>> (line 1:28 'NOT NULL'); tuples, user types and collections that are not frozen have no constraints [errors#constraint]
ALTER TABLE t ALTER k CHECK NOT NULL;
-- error INVALID: The PRIMARY KEY column 'k' cannot have the constraint NOT NULL (line 1:20 'k'); remove it, because a key is never null [errors#definition]
CREATE TABLE counts (k int PRIMARY KEY, n counter CHECK n < 5);
-- error INVALID: A counter cannot be compared in a constraint, because no write knows its total (line 1:56 'n < 5'); use a bigint with conditional writes [errors#constraint]
# Malformed patterns, and those without a finite automaton.
ALTER TABLE t ALTER t CHECK REGEXP() = '(a';
-- error INVALID: Invalid regular expression: at character 2, a group is not closed (line 1:39 ''(a'') [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = 'a)';
-- error INVALID: Invalid regular expression: at character 2, this ) closes no group (line 1:39 ''a)'') [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = '[a';
-- error INVALID: Invalid regular expression: at character 2, the pattern ends too early (line 1:39 ''[a'') [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = '[b-a]';
-- error INVALID: Invalid regular expression: at character 4, a range of characters is invalid (line 1:39 ''[b-a]'') [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = '*a';
-- error INVALID: Invalid regular expression: at character 0, a repetition has nothing to repeat (line 1:39 ''*a'') [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = 'a{2,1}';
-- error INVALID: Invalid regular expression: at character 6, the counts of a repetition are reversed (line 1:39 ''a{2,1}'') [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = 'a{,2}';
-- error INVALID: Invalid regular expression: at character 5, a number is malformed (line 1:39 ''a{,2}'') [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = '\y';
-- error INVALID: Invalid regular expression: at character 2, this escape is not supported (line 1:39 ''\y'') [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = '\xg0';
-- error INVALID: Invalid regular expression: at character 4, a number is malformed (line 1:39 ''\xg0'') [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = '(a)\1';
-- differs from Cassandra: REGEXP accepts only a subset of Java's syntax, which matches in linear time
-- error INVALID: Invalid regular expression: at character 5, back-references are not supported (line 1:39 ''(a)\1'') [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = '(?=a)a';
-- differs from Cassandra: REGEXP accepts only a subset of Java's syntax, which matches in linear time
-- error INVALID: Invalid regular expression: at character 3, lookaround and atomic groups are not supported (line 1:39 ''(?=a)a'') [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = 'a*+';
-- differs from Cassandra: REGEXP accepts only a subset of Java's syntax, which matches in linear time
-- error INVALID: Invalid regular expression: at character 3, possessive repetitions are not supported (line 1:39 ''a*+'') [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = '[a&&b]';
-- differs from Cassandra: REGEXP accepts only a subset of Java's syntax, which matches in linear time
-- error INVALID: Invalid regular expression: at character 4, nested classes and their intersections are not supported (line 1:39 ''[a&&b]'') [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = '(?m)a';
-- differs from Cassandra: REGEXP accepts only a subset of Java's syntax, which matches in linear time
-- error INVALID: Invalid regular expression: at character 3, only the flags i and s are supported (line 1:39 ''(?m)a'') [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = 'a$b';
-- differs from Cassandra: REGEXP accepts only a subset of Java's syntax, which matches in linear time
-- error INVALID: Invalid regular expression: at character 2, $ is supported only at the end (line 1:39 ''a$b'') [errors#constraint]
ALTER TABLE t ALTER t CHECK REGEXP() = '\ba';
-- differs from Cassandra: REGEXP accepts only a subset of Java's syntax, which matches in linear time
-- error INVALID: Invalid regular expression: at character 2, this escape is not supported (line 1:39 ''\ba'') [errors#constraint]
