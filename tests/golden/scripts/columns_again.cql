# Columns that are dropped and added again.
CREATE TABLE t (k int PRIMARY KEY, a ascii, u timeuuid, b bigint, ts timestamp, bl blob, i int, tx text, tm time, d date, de decimal, dd double, f float, l list<ascii>, fl frozen<list<int>>, uu uuid, vi varint, si smallint);
-- created table $KS.t
ALTER TABLE t DROP (a, u, b, ts, bl, i, tx, tm, d, de, dd, f, l, fl, uu, vi, si);
-- updated table $KS.t
ALTER TABLE t ADD a text;
-- updated table $KS.t
ALTER TABLE t ADD u uuid;
-- updated table $KS.t
ALTER TABLE t ADD b timestamp;
-- updated table $KS.t
ALTER TABLE t ADD b varint;
-- error INVALID: Column with name 'b' already exists (line 1:18 'b') [errors#definition]
ALTER TABLE t ADD ts bigint;
-- updated table $KS.t
ALTER TABLE t ADD i blob;
-- error INVALID: Cannot re-add previously dropped column 'i' of type blob, incompatible with previous type int (line 1:18 'i'); choose another name [errors#definition]
ALTER TABLE t ADD i date;
-- error INVALID: Cannot re-add previously dropped column 'i' of type date, incompatible with previous type int (line 1:18 'i'); choose another name [errors#definition]
ALTER TABLE t ADD tx blob;
-- updated table $KS.t
ALTER TABLE t ADD tm bigint;
-- error INVALID: Cannot re-add previously dropped column 'tm' of type bigint, incompatible with previous type time (line 1:18 'tm'); choose another name [errors#definition]
ALTER TABLE t ADD l list<text>;
-- updated table $KS.t
ALTER TABLE t ADD fl list<int>;
-- error INVALID: Cannot re-add previously dropped column 'fl' of type list<int>, incompatible with previous type frozen<list<int>> (line 1:18 'fl'); choose another name [errors#definition]
ALTER TABLE t ADD fl frozen<list<int>>;
-- updated table $KS.t
ALTER TABLE t ADD fl blob;
-- error INVALID: Column with name 'fl' already exists (line 1:18 'fl') [errors#definition]
ALTER TABLE t ADD uu timeuuid;
-- error INVALID: Cannot re-add previously dropped column 'uu' of type timeuuid, incompatible with previous type uuid (line 1:18 'uu'); choose another name [errors#definition]
ALTER TABLE t ADD de blob;
-- updated table $KS.t
ALTER TABLE t ADD vi int;
-- error INVALID: Cannot re-add previously dropped column 'vi' of type int, incompatible with previous type varint (line 1:18 'vi'); choose another name [errors#definition]
ALTER TABLE t ADD vi blob;
-- updated table $KS.t

CREATE TABLE longer (k int PRIMARY KEY, v tuple<int, text>);
-- created table $KS.longer
ALTER TABLE longer DROP v;
-- updated table $KS.longer
ALTER TABLE longer ADD v tuple<int>;
-- error INVALID: Cannot re-add previously dropped column 'v' of type frozen<tuple<int>>, incompatible with previous type frozen<tuple<int, text>> (line 1:23 'v'); choose another name [errors#definition]
ALTER TABLE longer ADD v tuple<int, text, int>;
-- updated table $KS.longer
