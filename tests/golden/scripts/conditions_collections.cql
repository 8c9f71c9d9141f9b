# Conditions on collections, tuples and user types. Row 1 has values, row 2 none, and in row 3 the frozen ones are empty.
CREATE TYPE pair (a int, b text);
-- created type $KS.pair
CREATE TABLE t (k int PRIMARY KEY, v int, l list<int>, s set<int>, m map<text, int>, u pair, fl frozen<list<int>>, fs frozen<set<int>>, fm frozen<map<text, int>>, fu frozen<pair>, tu tuple<int, text>, ve vector<int, 2>, n map<int, frozen<list<int>>>, ld list<duration>, md map<decimal, decimal>, sd set<decimal>);
-- created table $KS.t
INSERT INTO t (k, l, s, m, u, fl, fs, fm, fu, tu, ve, n, ld, md, sd) VALUES (1, [2, 1], {1, 2}, {'a': 1, 'b': 2}, {a: 1}, [2, 1], {1, 2}, {'a': 1, 'b': 2}, {a: 1}, (1, null), [1, 2], {1: [1], 2: []}, [1h], {1.0: 2.0}, {1.0});
-- ok
INSERT INTO t (k) VALUES (2);
-- ok
INSERT INTO t (k, fl, fs, fm, fu, tu) VALUES (3, [], {}, {}, {a: null}, (null, null));
-- ok

# Lists.
UPDATE t SET v = 1 WHERE k = 1 IF l = [2, 1];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF l = [1, 2];
-- [applied] boolean | l list<int>
-- false             | [2, 1]
UPDATE t SET v = 1 WHERE k = 1 IF l != [2];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF l > [2];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF l <= [1, 9];
-- [applied] boolean | l list<int>
-- false             | [2, 1]
UPDATE t SET v = 1 WHERE k = 1 IF l = null;
-- [applied] boolean | l list<int>
-- false             | [2, 1]
UPDATE t SET v = 1 WHERE k = 1 IF l != null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF l > [];
-- error INVALID: Invalid comparison with null for operator ">" (line 1:34 'l > []'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF l > null;
-- error INVALID: Invalid comparison with null for operator ">" (line 1:34 'l > null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF l IN ([1], [2, 1]);
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF l IN (null, []);
-- [applied] boolean | l list<int>
-- false             | [2, 1]
UPDATE t SET v = 1 WHERE k = 1 IF l CONTAINS 1;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF l CONTAINS 3;
-- [applied] boolean | l list<int>
-- false             | [2, 1]
UPDATE t SET v = 1 WHERE k = 1 IF l CONTAINS null;
-- error INVALID: Invalid comparison with null for operator "CONTAINS" (line 1:34 'l CONTAINS null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF l CONTAINS KEY 0;
-- error INVALID: Cannot use CONTAINS KEY on non-map column l (line 1:34 'l CONTAINS KEY 0') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF l[0] = 2;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF l[1] > 1;
-- [applied] boolean | l list<int>
-- false             | [2, 1]
UPDATE t SET v = 1 WHERE k = 1 IF l[2] = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF l[2] != 1;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF l[2] < 1;
-- [applied] boolean | l list<int>
-- false             | [2, 1]
UPDATE t SET v = 1 WHERE k = 1 IF l[1] IN (null, 1);
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF l[-1] = 1;
-- error INVALID: Invalid negative list index -1 (line 1:34 'l[-1] = 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF l[null] = 1;
-- error INVALID: Invalid null value for element access (line 1:34 'l[null] = 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF l[0] > null;
-- error INVALID: Invalid comparison with null for operator ">" (line 1:34 'l[0] > null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF l['a'] = 1;
-- error INVALID: Invalid STRING constant (a) for "idx(l)" of type int (line 1:36 ''a'') [errors#value]
UPDATE t SET v = 1 WHERE k = 1 IF l = [null];
-- error INVALID: null is not supported inside collections (line 1:39 'null') [errors#value]
UPDATE t SET v = 1 WHERE k = 1 IF fl = [2, 1];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fl = [1, 2];
-- [applied] boolean | fl list<int>
-- false             | [2, 1]
UPDATE t SET v = 1 WHERE k = 1 IF fl != [2];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fl > [2];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fl <= [1, 9];
-- [applied] boolean | fl list<int>
-- false             | [2, 1]
UPDATE t SET v = 1 WHERE k = 1 IF fl = null;
-- [applied] boolean | fl list<int>
-- false             | [2, 1]
UPDATE t SET v = 1 WHERE k = 1 IF fl != null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fl > [];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fl > null;
-- error INVALID: Invalid comparison with null for operator ">" (line 1:34 'fl > null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fl IN ([1], [2, 1]);
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fl IN (null, []);
-- [applied] boolean | fl list<int>
-- false             | [2, 1]
UPDATE t SET v = 1 WHERE k = 1 IF fl CONTAINS 1;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fl CONTAINS 3;
-- [applied] boolean | fl list<int>
-- false             | [2, 1]
UPDATE t SET v = 1 WHERE k = 1 IF fl CONTAINS null;
-- error INVALID: Invalid comparison with null for operator "CONTAINS" (line 1:34 'fl CONTAINS null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fl CONTAINS KEY 0;
-- error INVALID: Cannot use CONTAINS KEY on non-map column fl (line 1:34 'fl CONTAINS KEY 0') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fl[0] = 2;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fl[1] > 1;
-- [applied] boolean | fl list<int>
-- false             | [2, 1]
UPDATE t SET v = 1 WHERE k = 1 IF fl[2] = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fl[2] != 1;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fl[2] < 1;
-- [applied] boolean | fl list<int>
-- false             | [2, 1]
UPDATE t SET v = 1 WHERE k = 1 IF fl[1] IN (null, 1);
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fl[-1] = 1;
-- error INVALID: Invalid negative list index -1 (line 1:34 'fl[-1] = 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fl[null] = 1;
-- error INVALID: Invalid null value for element access (line 1:34 'fl[null] = 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fl[0] > null;
-- error INVALID: Invalid comparison with null for operator ">" (line 1:34 'fl[0] > null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fl['a'] = 1;
-- error INVALID: Invalid STRING constant (a) for "idx(fl)" of type int (line 1:37 ''a'') [errors#value]
UPDATE t SET v = 1 WHERE k = 1 IF fl = [null];
-- error INVALID: null is not supported inside collections (line 1:40 'null') [errors#value]
UPDATE t SET v = 1 WHERE k = 2 IF l = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF l = [];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF l != [];
-- [applied] boolean | l list<int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF l != [1];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF l < [1];
-- [applied] boolean | l list<int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF l >= [];
-- error INVALID: Invalid comparison with null for operator ">=" (line 1:34 'l >= []'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 2 IF l <= [];
-- error INVALID: Invalid comparison with null for operator "<=" (line 1:34 'l <= []'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 2 IF l IN ([]);
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF l IN (null);
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF l CONTAINS 1;
-- [applied] boolean | l list<int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF l[0] = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF l[0] = 1;
-- [applied] boolean | l list<int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF l[-1] = null;
-- error INVALID: Invalid negative list index -1 (line 1:34 'l[-1] = null') [errors#condition]
UPDATE t SET v = 1 WHERE k = 2 IF fl = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF fl = [];
-- [applied] boolean | fl list<int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fl != [];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF fl != [1];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF fl < [1];
-- [applied] boolean | fl list<int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fl >= [];
-- [applied] boolean | fl list<int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fl <= [];
-- [applied] boolean | fl list<int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fl IN ([]);
-- [applied] boolean | fl list<int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fl IN (null);
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF fl CONTAINS 1;
-- [applied] boolean | fl list<int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fl[0] = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF fl[0] = 1;
-- [applied] boolean | fl list<int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fl[-1] = null;
-- differs from Cassandra: Invalid operands and list indexes (unset, null or negative) are rejected whatever the row contains.
-- error INVALID: Invalid negative list index -1 (line 1:34 'fl[-1] = null') [errors#condition]
UPDATE t SET v = 1 WHERE k = 3 IF fl = null;
-- [applied] boolean | fl list<int>
-- false             | []
UPDATE t SET v = 1 WHERE k = 3 IF fl = [];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 3 IF fl < [1];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 3 IF fl[0] = null;
-- [applied] boolean
-- true

# Sets.
UPDATE t SET v = 1 WHERE k = 1 IF s = {2, 1};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF s = {1};
-- [applied] boolean | s set<int>
-- false             | {1, 2}
UPDATE t SET v = 1 WHERE k = 1 IF s < {1, 3};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF s >= {2};
-- [applied] boolean | s set<int>
-- false             | {1, 2}
UPDATE t SET v = 1 WHERE k = 1 IF s != {};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF s CONTAINS 2;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF s CONTAINS 3;
-- [applied] boolean | s set<int>
-- false             | {1, 2}
UPDATE t SET v = 1 WHERE k = 1 IF s CONTAINS KEY 1;
-- error INVALID: Cannot use CONTAINS KEY on non-map column s (line 1:34 's CONTAINS KEY 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF s[1] = 1;
-- error INVALID: Invalid element access syntax for set column s (line 1:34 's[1] = 1'); use CONTAINS [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fs = {2, 1};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fs = {1};
-- [applied] boolean | fs set<int>
-- false             | {1, 2}
UPDATE t SET v = 1 WHERE k = 1 IF fs < {1, 3};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fs >= {2};
-- [applied] boolean | fs set<int>
-- false             | {1, 2}
UPDATE t SET v = 1 WHERE k = 1 IF fs != {};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fs CONTAINS 2;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fs CONTAINS 3;
-- [applied] boolean | fs set<int>
-- false             | {1, 2}
UPDATE t SET v = 1 WHERE k = 1 IF fs CONTAINS KEY 1;
-- error INVALID: Cannot use CONTAINS KEY on non-map column fs (line 1:34 'fs CONTAINS KEY 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fs[1] = 1;
-- error INVALID: Invalid element access syntax for set column fs (line 1:34 'fs[1] = 1'); use CONTAINS [errors#condition]
UPDATE t SET v = 1 WHERE k = 2 IF s = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF s = {};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF s < {1};
-- [applied] boolean | s set<int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF s IN ({}, {1});
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF fs = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF fs = {};
-- [applied] boolean | fs set<int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fs < {1};
-- [applied] boolean | fs set<int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fs IN ({}, {1});
-- [applied] boolean | fs set<int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 3 IF fs = null;
-- [applied] boolean | fs set<int>
-- false             | {}
UPDATE t SET v = 1 WHERE k = 3 IF fs = {};
-- [applied] boolean
-- true

# Maps.
UPDATE t SET v = 1 WHERE k = 1 IF m = {'b': 2, 'a': 1};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF m = {'a': 1};
-- [applied] boolean | m map<text, int>
-- false             | {'a': 1, 'b': 2}
UPDATE t SET v = 1 WHERE k = 1 IF m < {'a': 2};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF m > {'b': 0};
-- [applied] boolean | m map<text, int>
-- false             | {'a': 1, 'b': 2}
UPDATE t SET v = 1 WHERE k = 1 IF m CONTAINS 2;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF m CONTAINS 3;
-- [applied] boolean | m map<text, int>
-- false             | {'a': 1, 'b': 2}
UPDATE t SET v = 1 WHERE k = 1 IF m CONTAINS KEY 'a';
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF m CONTAINS KEY 'c';
-- [applied] boolean | m map<text, int>
-- false             | {'a': 1, 'b': 2}
UPDATE t SET v = 1 WHERE k = 1 IF m CONTAINS KEY null;
-- error INVALID: Invalid comparison with null for operator "CONTAINS KEY" (line 1:34 'm CONTAINS KEY null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF m['a'] = 1;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF m['a'] >= 2;
-- [applied] boolean | m map<text, int>
-- false             | {'a': 1, 'b': 2}
UPDATE t SET v = 1 WHERE k = 1 IF m['c'] = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF m['c'] != null;
-- [applied] boolean | m map<text, int>
-- false             | {'a': 1, 'b': 2}
UPDATE t SET v = 1 WHERE k = 1 IF m['b'] IN (1, 2);
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF m['b'] IN ();
-- [applied] boolean | m map<text, int>
-- false             | {'a': 1, 'b': 2}
UPDATE t SET v = 1 WHERE k = 1 IF m[null] = 1;
-- error INVALID: Invalid null value for element access (line 1:34 'm[null] = 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF m['a'] < null;
-- error INVALID: Invalid comparison with null for operator "<" (line 1:34 'm['a'] < null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fm = {'b': 2, 'a': 1};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fm = {'a': 1};
-- [applied] boolean | fm map<text, int>
-- false             | {'a': 1, 'b': 2}
UPDATE t SET v = 1 WHERE k = 1 IF fm < {'a': 2};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fm > {'b': 0};
-- [applied] boolean | fm map<text, int>
-- false             | {'a': 1, 'b': 2}
UPDATE t SET v = 1 WHERE k = 1 IF fm CONTAINS 2;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fm CONTAINS 3;
-- [applied] boolean | fm map<text, int>
-- false             | {'a': 1, 'b': 2}
UPDATE t SET v = 1 WHERE k = 1 IF fm CONTAINS KEY 'a';
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fm CONTAINS KEY 'c';
-- [applied] boolean | fm map<text, int>
-- false             | {'a': 1, 'b': 2}
UPDATE t SET v = 1 WHERE k = 1 IF fm CONTAINS KEY null;
-- error INVALID: Invalid comparison with null for operator "CONTAINS KEY" (line 1:34 'fm CONTAINS KEY null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fm['a'] = 1;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fm['a'] >= 2;
-- [applied] boolean | fm map<text, int>
-- false             | {'a': 1, 'b': 2}
UPDATE t SET v = 1 WHERE k = 1 IF fm['c'] = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fm['c'] != null;
-- [applied] boolean | fm map<text, int>
-- false             | {'a': 1, 'b': 2}
UPDATE t SET v = 1 WHERE k = 1 IF fm['b'] IN (1, 2);
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fm['b'] IN ();
-- [applied] boolean | fm map<text, int>
-- false             | {'a': 1, 'b': 2}
UPDATE t SET v = 1 WHERE k = 1 IF fm[null] = 1;
-- error INVALID: Invalid null value for element access (line 1:34 'fm[null] = 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fm['a'] < null;
-- error INVALID: Invalid comparison with null for operator "<" (line 1:34 'fm['a'] < null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 2 IF m = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF m = {};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF m < {'a': 1};
-- [applied] boolean | m map<text, int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF m CONTAINS KEY 'a';
-- [applied] boolean | m map<text, int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF m['a'] = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF m['a'] != 1;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF m['a'] > 1;
-- [applied] boolean | m map<text, int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fm = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF fm = {};
-- [applied] boolean | fm map<text, int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fm < {'a': 1};
-- [applied] boolean | fm map<text, int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fm CONTAINS KEY 'a';
-- [applied] boolean | fm map<text, int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fm['a'] = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF fm['a'] != 1;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF fm['a'] > 1;
-- [applied] boolean | fm map<text, int>
-- false             | null
UPDATE t SET v = 1 WHERE k = 1 IF n[1] = [1];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF n[2] = [];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF n[2] = null;
-- [applied] boolean | n map<int, frozen<list<int>>>
-- false             | {1: [1], 2: []}
UPDATE t SET v = 1 WHERE k = 1 IF n[3] = [];
-- [applied] boolean | n map<int, frozen<list<int>>>
-- false             | {1: [1], 2: []}
UPDATE t SET v = 1 WHERE k = 1 IF n CONTAINS [];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF n[1] CONTAINS 1;
-- error SYNTAX_ERROR: this operator is not supported in a condition (line 1:34 'n[1] CONTAINS 1'); use =, !=, <, <=, >, >= or IN; on a whole collection also CONTAINS or CONTAINS KEY [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF n[1][0] = 1;
-- error SYNTAX_ERROR: line 1:38 expected a comparison, IN, CONTAINS, LIKE, BETWEEN, NOT or IS but found '[' [errors#syntax]
UPDATE t SET v = 1 WHERE k = 1 IF md[1.00] = 2.00;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF md = {1.00: 2.00};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF md CONTAINS KEY 1;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF md CONTAINS 2;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF sd CONTAINS 1.00;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF sd = {1};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF ld = [60m];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF ld > [1m];
-- error INVALID: Slice conditions are not supported on ld: durations are not ordered (line 1:34 'ld > [1m]') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF ld[0] = 1h;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF ld[0] > 1m;
-- error INVALID: Slice conditions are not supported on value(ld): durations are not ordered (line 1:34 'ld[0] > 1m') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF ld CONTAINS 1h;
-- [applied] boolean
-- true

# User types, tuples and vectors.
UPDATE t SET v = 1 WHERE k = 1 IF u = {a: 1};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF u = {a: 1, b: null};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF u = {a: 1, b: 'x'};
-- [applied] boolean | u pair
-- false             | {a: 1, b: null}
UPDATE t SET v = 1 WHERE k = 1 IF u != {a: 2};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF u < {a: 1, b: ''};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF u > {b: 'x'};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF u >= {a: 1};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF u = null;
-- [applied] boolean | u pair
-- false             | {a: 1, b: null}
UPDATE t SET v = 1 WHERE k = 1 IF u != null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF u > null;
-- error INVALID: Invalid comparison with null for operator ">" (line 1:34 'u > null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF u IN (null, {a: 1});
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF u.a = 1;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF u.a > 1;
-- [applied] boolean | u pair
-- false             | {a: 1, b: null}
UPDATE t SET v = 1 WHERE k = 1 IF u.b = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF u.b != null;
-- [applied] boolean | u pair
-- false             | {a: 1, b: null}
UPDATE t SET v = 1 WHERE k = 1 IF u.b < 'x';
-- [applied] boolean | u pair
-- false             | {a: 1, b: null}
UPDATE t SET v = 1 WHERE k = 1 IF u.a IN (1, 2);
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF u.a < null;
-- error INVALID: Invalid comparison with null for operator "<" (line 1:34 'u.a < null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF u.c = 1;
-- error INVALID: UDT column does not have a field named c (line 1:36 'c') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF u['a'] = 1;
-- error INVALID: Invalid element access syntax for non-collection column u (line 1:34 'u['a'] = 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF u CONTAINS 1;
-- error INVALID: Cannot use CONTAINS on non-collection column u (line 1:34 'u CONTAINS 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF u.a CONTAINS 1;
-- error SYNTAX_ERROR: this operator is not supported in a condition (line 1:34 'u.a CONTAINS 1'); use =, !=, <, <=, >, >= or IN; on a whole collection also CONTAINS or CONTAINS KEY [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fu = {a: 1};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fu = {a: 1, b: null};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fu = {a: 1, b: 'x'};
-- [applied] boolean | fu pair
-- false             | {a: 1, b: null}
UPDATE t SET v = 1 WHERE k = 1 IF fu != {a: 2};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fu < {a: 1, b: ''};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fu > {b: 'x'};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fu >= {a: 1};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fu = null;
-- [applied] boolean | fu pair
-- false             | {a: 1, b: null}
UPDATE t SET v = 1 WHERE k = 1 IF fu != null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fu > null;
-- error INVALID: Invalid comparison with null for operator ">" (line 1:34 'fu > null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fu IN (null, {a: 1});
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fu.a = 1;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fu.a > 1;
-- [applied] boolean | fu pair
-- false             | {a: 1, b: null}
UPDATE t SET v = 1 WHERE k = 1 IF fu.b = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fu.b != null;
-- [applied] boolean | fu pair
-- false             | {a: 1, b: null}
UPDATE t SET v = 1 WHERE k = 1 IF fu.b < 'x';
-- [applied] boolean | fu pair
-- false             | {a: 1, b: null}
UPDATE t SET v = 1 WHERE k = 1 IF fu.a IN (1, 2);
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fu.a < null;
-- error INVALID: Invalid comparison with null for operator "<" (line 1:34 'fu.a < null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fu.c = 1;
-- error INVALID: UDT column does not have a field named c (line 1:37 'c') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fu['a'] = 1;
-- error INVALID: Invalid element access syntax for non-collection column fu (line 1:34 'fu['a'] = 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fu CONTAINS 1;
-- error INVALID: Cannot use CONTAINS on non-collection column fu (line 1:34 'fu CONTAINS 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF fu.a CONTAINS 1;
-- error SYNTAX_ERROR: this operator is not supported in a condition (line 1:34 'fu.a CONTAINS 1'); use =, !=, <, <=, >, >= or IN; on a whole collection also CONTAINS or CONTAINS KEY [errors#condition]
UPDATE t SET v = 1 WHERE k = 2 IF u = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF u = {a: null};
-- [applied] boolean | u pair
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF u != {a: null};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF u != {a: 1};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF u < {a: 1};
-- [applied] boolean | u pair
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF u IN ({a: null});
-- [applied] boolean | u pair
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF u.a = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF u.a = 1;
-- [applied] boolean | u pair
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fu = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF fu = {a: null};
-- [applied] boolean | fu pair
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fu != {a: null};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF fu != {a: 1};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF fu < {a: 1};
-- [applied] boolean | fu pair
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fu IN ({a: null});
-- [applied] boolean | fu pair
-- false             | null
UPDATE t SET v = 1 WHERE k = 2 IF fu.a = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 2 IF fu.a = 1;
-- [applied] boolean | fu pair
-- false             | null
UPDATE t SET v = 1 WHERE k = 3 IF fu = null;
-- [applied] boolean | fu pair
-- false             | {a: null, b: null}
UPDATE t SET v = 1 WHERE k = 3 IF fu = {b: null};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 3 IF fu.a = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 3 IF tu = null;
-- [applied] boolean | tu frozen<tuple<int, text>>
-- false             | (null, null)
UPDATE t SET v = 1 WHERE k = 3 IF tu = (null, null);
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF tu = (1, null);
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF tu = (1);
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF tu < (1, 'a');
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF tu IN ((2, 'a'));
-- [applied] boolean | tu frozen<tuple<int, text>>
-- false             | (1, null)
UPDATE t SET v = 1 WHERE k = 1 IF tu.a = 1;
-- differs from Cassandra: Where Cassandra fails with an internal error, Messina returns a result or INVALID.
-- error INVALID: Column tu of type frozen<tuple<int, text>> has no fields (line 1:34 'tu.a = 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF tu[0] = 1;
-- error INVALID: Invalid element access syntax for non-collection column tu (line 1:34 'tu[0] = 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF ve = [1, 2];
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF ve > [1, 3];
-- [applied] boolean | ve vector<int, 2>
-- false             | [1, 2]
UPDATE t SET v = 1 WHERE k = 1 IF ve[0] = 1;
-- error INVALID: Invalid element access syntax for non-collection column ve (line 1:34 've[0] = 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF ve CONTAINS 1;
-- error INVALID: Cannot use CONTAINS on non-collection column ve (line 1:34 've CONTAINS 1') [errors#condition]
ALTER TYPE pair ADD c int;
-- updated type $KS.pair
UPDATE t SET v = 1 WHERE k = 1 IF u = {a: 1};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF u.c = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF u = {a: 1, c: 1};
-- [applied] boolean | u pair
-- false             | {a: 1, b: null, c: null}
UPDATE t SET v = 1 WHERE k = 1 IF fu = {a: 1};
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fu.c = null;
-- differs from Cassandra: Where Cassandra fails with an internal error, Messina returns a result or INVALID.
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF fu = {a: 1, c: 1};
-- [applied] boolean | fu pair
-- false             | {a: 1, b: null}
