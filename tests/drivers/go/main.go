// What an application written with gocql does: connect, create, insert, select.
//
//	dialogue HOST PORT
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"reflect"
	"strconv"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func expect(what string, got, want any) {
	if !reflect.DeepEqual(got, want) {
		log.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

type row = map[string]any

func conditionalWrites(session *gocql.Session) {
	must(session.Query("CREATE TABLE dialogue_go.conditional (pk int, ck int, v int, PRIMARY KEY (pk, ck))").Exec())
	cas := func(wantApplied bool, want row, statement string, values ...any) {
		previous := row{}
		applied, err := session.Query(statement, values...).MapScanCAS(previous)
		must(err)
		expect(statement, []any{applied, previous}, []any{wantApplied, want})
	}
	insert := "INSERT INTO dialogue_go.conditional (pk, ck, v) VALUES (1, 1, 10) IF NOT EXISTS"
	cas(true, row{}, insert)
	cas(false, row{"pk": 1, "ck": 1, "v": 10}, insert)
	update := "UPDATE dialogue_go.conditional SET v = ? WHERE pk = 1 AND ck = 1 IF v = ?"
	cas(true, row{}, update, 11, 10)
	cas(false, row{"v": 11}, update, 12, 10)
	for index, want := range []row{{}, {"pk": 1, "ck": 1, "v": 12}} {
		previous := row{}
		applied, iter, err := session.Batch(gocql.LoggedBatch).
			Query(update, 12, 11).
			Query("INSERT INTO dialogue_go.conditional (pk, ck, v) VALUES (1, ?, 20)", 2+index).
			MapExecCAS(previous)
		must(err)
		must(iter.Close())
		expect("conditional batch", []any{applied, previous}, []any{index == 0, want})
	}
	rows, err := session.Query("SELECT ck, v FROM dialogue_go.conditional WHERE pk = 1").Consistency(gocql.Serial).Iter().SliceMap()
	must(err)
	expect("serial read", rows, []row{{"ck": 1, "v": 12}, {"ck": 2, "v": 20}})
}

func renames(session *gocql.Session) {
	must(session.Query("CREATE TABLE dialogue_go.former (id int PRIMARY KEY, a text, b int)").Exec())
	must(session.Query("CREATE MATERIALIZED VIEW dialogue_go.by_b AS SELECT * FROM dialogue_go.former " +
		"WHERE id IS NOT NULL AND b IS NOT NULL PRIMARY KEY (b, id)").Exec())
	must(session.Query("INSERT INTO dialogue_go.former (id, a, b) VALUES (1, 'one', 2)").Consistency(gocql.All).Exec())
	read := func() row {
		found := row{}
		must(session.Query("SELECT a FROM dialogue_go.former WHERE id = 1").MapScan(found))
		return found
	}
	expect("before the swap", read(), row{"a": "one"})
	must(session.Query("ALTER TABLE dialogue_go.former RENAME a TO swap AND b TO a AND swap TO b").Exec())
	expect("after the swap", read(), row{"a": 2})
	must(session.Query("ALTER TABLE dialogue_go.former RENAME TO latter").Exec())
	// The driver gathers events before it acts on them.
	eventually("the metadata has the rename", func() bool {
		keyspace, err := session.KeyspaceMetadata("dialogue_go")
		if errors.Is(err, gocql.ErrKeyspaceDoesNotExist) {
			return false
		}
		must(err)
		table := keyspace.Tables["latter"]
		if table == nil || keyspace.Tables["former"] != nil {
			return false
		}
		expect("the renamed column", table.Columns["a"].Type.Type(), gocql.TypeInt)
		expect("the base of the view", keyspace.MaterializedViews["by_b"].BaseTable.Name, "latter")
		return true
	})
}

// The driver's metadata has neither options nor indexes, so only a transaction shows the conversion.
func batchAndConversion(session *gocql.Session) {
	must(session.Query("BEGIN SCHEMA BATCH CREATE TABLE dialogue_go.one (id int PRIMARY KEY, v int); " +
		"CREATE TABLE dialogue_go.two (id int PRIMARY KEY); APPLY BATCH").Exec())
	eventually("the metadata has both tables", func() bool {
		keyspace, err := session.KeyspaceMetadata("dialogue_go")
		if errors.Is(err, gocql.ErrKeyspaceDoesNotExist) {
			return false
		}
		must(err)
		return keyspace.Tables["one"] != nil && keyspace.Tables["two"] != nil
	})
	insert := "INSERT INTO dialogue_go.one (id, v) VALUES (?, ?)"
	must(session.Query(insert, 1, 1).Exec())
	must(session.Query("ALTER TABLE dialogue_go.one WITH transactional_mode = 'full'").Exec())
	eventually("the table takes transactions", func() bool {
		return session.Query("BEGIN TRANSACTION UPDATE dialogue_go.one SET v = 2 WHERE id = 1; COMMIT TRANSACTION").Exec() == nil
	})
	must(session.Query(insert, 2, 3).Exec())
	var sum int
	must(session.Query("SELECT sum(v) FROM dialogue_go.one").Scan(&sum))
	expect("the rows of the converted table", sum, 5)
}

func eventually(what string, holds func() bool) {
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			log.Fatalf("timed out waiting until %s", what)
		}
	}
}

func counters(session *gocql.Session) {
	must(session.Query("CREATE TABLE dialogue_go.counted (id int PRIMARY KEY, hits counter)").Exec())
	add := "UPDATE dialogue_go.counted SET hits = hits + ? WHERE id = ?"
	must(session.Query(add, 5, 1).Exec())
	must(session.Batch(gocql.CounterBatch).Query(add, 2, 1).Query(add, 3, 1).Query(add, -4, 2).Exec())
	rows, err := session.Query("SELECT hits FROM dialogue_go.counted WHERE id IN (1, 2)").Iter().SliceMap()
	must(err)
	expect("counters", rows, []row{{"hits": int64(10)}, {"hits": int64(-4)}})
}

// gocql sends values only with a prepared statement, and prepares one that starts with BEGIN only if its last word is "batch".
const prepared = " -- batch\n"

func transactions(session *gocql.Session) {
	for _, statement := range []string{
		"DROP KEYSPACE IF EXISTS dialogue_go_log",
		"CREATE KEYSPACE dialogue_go_log WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
		"CREATE TABLE dialogue_go.accounts (name text PRIMARY KEY, balance int) WITH transactional_mode = 'full'",
		"CREATE TABLE dialogue_go_log.transfers (id int PRIMARY KEY, amount int) WITH transactional_mode = 'full'",
	} {
		must(session.Query(statement).Exec())
	}
	query := func(statement string, values ...any) *gocql.Query {
		return session.Query(statement+prepared, values...).Consistency(gocql.Quorum)
	}
	open := `
		BEGIN TRANSACTION
		  INSERT INTO dialogue_go.accounts (name, balance) VALUES (?, ?);
		  INSERT INTO dialogue_go.accounts (name, balance) VALUES (?, ?);
		COMMIT TRANSACTION`
	must(query(open, "ann", 100, "bob", 0).Exec())
	transfer := `
		BEGIN TRANSACTION
		  LET payer = (SELECT balance FROM dialogue_go.accounts WHERE name = ?);
		  LET earlier = (SELECT amount FROM dialogue_go_log.transfers WHERE id = ?);
		  SELECT payer.balance, earlier.amount;
		  IF earlier IS NULL AND payer.balance >= ? THEN
		    UPDATE dialogue_go.accounts SET balance -= ? WHERE name = ?;
		    UPDATE dialogue_go.accounts SET balance += ? WHERE name = ?;
		    INSERT INTO dialogue_go_log.transfers (id, amount) VALUES (?, ?);
		  END IF
		COMMIT TRANSACTION`
	// The second attempt finds the first, and changes nothing.
	for _, want := range []row{{"payer.balance": 100, "earlier.amount": 0}, {"payer.balance": 70, "earlier.amount": 30}} {
		got := row{}
		must(query(transfer, "ann", 7, 30, 30, "ann", 30, "bob", 7, 30).MapScan(got))
		expect("transfer", got, want)
	}
	read := "BEGIN TRANSACTION SELECT name, balance FROM dialogue_go.accounts WHERE name IN (?, ?); COMMIT TRANSACTION"
	rows, err := query(read, "ann", "bob").Iter().SliceMap()
	must(err)
	expect("balances", rows, []row{{"name": "ann", "balance": 70}, {"name": "bob", "balance": 30}})
}

// Prints where each read goes, for ../routing.py.
func routedReads(session *gocql.Session) {
	keys, _ := strconv.Atoi(os.Getenv("DIALOGUE_ROUTED_KEYS")) // None if unset.
	for key := range keys {
		iter := session.Query("SELECT name FROM dialogue_go.t WHERE pk = ?", key).Iter()
		must(iter.Close())
		fmt.Println("routed", key, iter.Host().ConnectAddress())
	}
}

func main() {
	port, err := strconv.Atoi(os.Args[2])
	must(err)
	cluster := gocql.NewCluster(os.Args[1])
	cluster.Port = port
	cluster.Timeout = 30 * time.Second
	cluster.ConnectTimeout = 30 * time.Second
	cluster.Consistency = gocql.LocalOne
	cluster.PoolConfig.HostSelectionPolicy = gocql.TokenAwareHostPolicy(gocql.RoundRobinHostPolicy())
	session, err := cluster.CreateSession()
	must(err)
	defer session.Close()
	for _, statement := range []string{
		"DROP KEYSPACE IF EXISTS dialogue_go",
		"CREATE KEYSPACE dialogue_go WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
		"CREATE TABLE dialogue_go.t (pk int, ck int, name text, tags set<text>, m map<text, int>, PRIMARY KEY (pk, ck))",
	} {
		must(session.Query(statement).Exec())
	}
	for ck := range 100 {
		must(session.Query("INSERT INTO dialogue_go.t (pk, ck, name, tags, m) VALUES (?, ?, ?, ?, ?)",
			1, ck, fmt.Sprintf("name %d", ck), []string{"b", "a"}, map[string]int{"x": ck}).Exec())
	}
	batch := session.Batch(gocql.LoggedBatch)
	batch.Query("INSERT INTO dialogue_go.t (pk, ck, name) VALUES (?, ?, ?)", 2, 1, "one")
	batch.Query("INSERT INTO dialogue_go.t (pk, ck) VALUES (?, ?)", 2, 2)
	must(batch.Exec())

	iter := session.Query("SELECT ck, name, tags, m FROM dialogue_go.t WHERE pk = ?", 1).PageSize(7).Iter()
	var ck, seen int
	var name string
	var tags []string
	var m map[string]int
	for iter.Scan(&ck, &name, &tags, &m) {
		if ck != seen || name != fmt.Sprintf("name %d", seen) || !reflect.DeepEqual(tags, []string{"a", "b"}) || m["x"] != seen {
			log.Fatalf("row %d: %d %q %v %v", seen, ck, name, tags, m)
		}
		seen++
	}
	must(iter.Close())
	if seen != 100 {
		log.Fatalf("%d rows of 100", seen)
	}
	var absent *string
	must(session.Query("SELECT name FROM dialogue_go.t WHERE pk = 2 AND ck = 2").Scan(&absent))
	if absent != nil {
		log.Fatalf("null came back as %q", *absent)
	}
	if err := session.Query("SELECT nope FROM dialogue_go.t").Exec(); err == nil {
		log.Fatal("an unknown column must be refused")
	}
	conditionalWrites(session)
	counters(session)
	if os.Getenv("DIALOGUE_TRANSACTIONS") == "1" {
		transactions(session)
	}
	if os.Getenv("DIALOGUE_RENAMES") == "1" {
		renames(session)
		batchAndConversion(session)
	}
	if os.Getenv("DIALOGUE_CDC") == "1" {
		changes(*cluster)
	}
	routedReads(session)
	fmt.Println("go: connect, create, insert, select ok")
}
