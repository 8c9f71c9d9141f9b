ALTER TABLE impossible.columns ADD fine int;

ALTER TYPE impossible.in_key ADD b int;

-- DESTRUCTIVE, LOSES DATA: all values of cells in impossible.columns
ALTER TABLE impossible.columns DROP cells;

-- IMPOSSIBLE: the consistency of impossible changes
-- This is fixed when a keyspace is created. Declare a new keyspace and copy the rows.

-- IMPOSSIBLE: the field a of impossible.moved is moved or removed
-- Fields are stored by position. Keep them all in their order, and add new ones at the end.

-- IMPOSSIBLE: the field a of impossible.retyped changes from int to text
-- CQL cannot change a type. Keep the field, and add one with a new name at the end.

-- IMPOSSIBLE: the primary key of impossible.swapped changes from ((a int), b int) to ((b int), a int)
-- Rows are stored by their primary key. Declare a table with a new name, copy the rows, and then remove the old one.

-- IMPOSSIBLE: a column of impossible.swapped changes from `b int` to `b int`
-- CQL cannot change a column. Add one with a new name, copy the values, and then remove the old one.

-- IMPOSSIBLE: a column of impossible.swapped changes from `a int` to `a int`
-- CQL cannot change a column. Add one with a new name, copy the values, and then remove the old one.

-- IMPOSSIBLE: the primary key of impossible.reversed changes from ((a int), b int) to ((a int), b int DESC)
-- Rows are stored by their primary key. Declare a table with a new name, copy the rows, and then remove the old one.

-- IMPOSSIBLE: a column of impossible.reversed changes from `b int` to `b int DESC`
-- CQL cannot change a column. Add one with a new name, copy the values, and then remove the old one.

-- IMPOSSIBLE: a column of impossible.columns changes from `shared int` to `shared int static`
-- CQL cannot change a column. Add one with a new name, copy the values, and then remove the old one.

-- IMPOSSIBLE: a column of impossible.columns changes from `wider int` to `wider bigint`
-- CQL cannot change a column. Add one with a new name, copy the values, and then remove the old one.

-- IMPOSSIBLE: a column of impossible.columns changes from `thawed frozen<set<int>>` to `thawed set<int>`
-- CQL cannot change a column. Add one with a new name, copy the values, and then remove the old one.

-- 3 statements, 1 destructive, 1 losing data, 11 impossible in place, 2 refused.
error[S0702]: Cannot add new field b of type int to user type impossible.in_key as the type is being used in partition key columns of the following tables: columns
 --> new.tables:7:34
  |
7 | type impossible.in_key { a int?, b int? }
  |                                  ^
  |
  = help: the refused statement is `ALTER TYPE impossible.in_key ADD b int`

error[S0702]: Cannot drop non-frozen column cells of user type retyped
  --> new.tables:19:7
   |
19 | table impossible.columns {
   |       ^^^^^^^^^^^^^^^^^^
   |
   = help: the refused statement is `ALTER TABLE impossible.columns DROP cells`

2 errors; run `schema-dsl explain S0702` for details
