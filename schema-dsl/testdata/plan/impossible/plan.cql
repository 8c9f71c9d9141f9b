ALTER TABLE impossible.columns ADD fine int;

-- IMPOSSIBLE: the consistency of impossible changes
-- This is fixed when a keyspace is created. Declare a new keyspace and copy the rows.

-- IMPOSSIBLE: the field a of impossible.moved is moved or removed
-- Fields are stored by position. Keep them all in their order, and add new ones at the end.

-- IMPOSSIBLE: the field a of impossible.retyped changes from int to text
-- CQL cannot change a type. Keep the field, and add one with a new name at the end.

-- IMPOSSIBLE: impossible.in_key gets the field b, but is part of a partition key
-- Declare a new type and a new column that uses it, and copy the values.

-- IMPOSSIBLE: the primary key of impossible.swapped changes from ((a int), b int) to ((b int), a int)
-- Rows are stored by their primary key. Declare a table with a new name, copy the rows, and then remove the old one.

-- IMPOSSIBLE: the primary key of impossible.reversed changes from ((a int), b int) to ((a int), b int DESC)
-- Rows are stored by their primary key. Declare a table with a new name, copy the rows, and then remove the old one.

-- IMPOSSIBLE: a column of impossible.columns changes from `shared int` to `shared int static`
-- CQL cannot change a column. Add one with a new name, copy the values, and then remove the old one.

-- IMPOSSIBLE: a column of impossible.columns changes from `wider int` to `wider bigint`
-- CQL cannot change a column. Add one with a new name, copy the values, and then remove the old one.

-- IMPOSSIBLE: a column of impossible.columns changes from `thawed frozen<set<int>>` to `thawed set<int>`
-- CQL cannot change a column. Add one with a new name, copy the values, and then remove the old one.

-- IMPOSSIBLE: cells of impossible.columns is removed, but has a user-defined type that is not frozen
-- CQL cannot drop such a column. Keep it, or move to a new table.

-- 1 statement, 10 impossible in place.
