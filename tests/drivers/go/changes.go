// Sends the kinds of queries that ScyllaDB's CDC library for Go sends, and follows the feed.

package main

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"
)

var changedKeys = []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}

const insertOperation = int8(2)

// Returns the only column of all rows, read at QUORUM.
func column[T any](session *gocql.Session, statement string, values ...any) (all []T) {
	rows := session.Query(statement, values...).Consistency(gocql.Quorum).Iter().Scanner()
	for rows.Next() {
		var value T
		must(rows.Scan(&value))
		all = append(all, value)
	}
	must(rows.Err())
	return all
}

func discover(session *gocql.Session, keyspace string, hasTablets bool) (time.Time, [][]byte) {
	const names = " WHERE keyspace_name = ? AND table_name = ?"
	extensions := column[map[string][]byte](session, "SELECT extensions FROM system_schema.tables"+names, keyspace, "t")
	expect("TTL in the extension", bytes.Contains(extensions[0]["cdc"], []byte("\x03\x00\x00\x00ttl\x05\x00\x00\x0086400")), true)
	options, err := session.Query("SELECT * FROM system_schema.scylla_keyspaces WHERE keyspace_name = ?", keyspace).Iter().SliceMap()
	must(err)
	expect("initial tablets", len(options) == 1 && options[0]["initial_tablets"] == 4, hasTablets)
	if hasTablets {
		times := column[time.Time](session, "SELECT timestamp FROM system.cdc_timestamps"+names, keyspace, "t")
		expect("generations", len(times), 1)
		const streams = "SELECT stream_id FROM system.cdc_streams" + names + " AND timestamp = ? AND stream_state = ?"
		return times[0], column[[]byte](session, streams, keyspace, "t", times[0], 0)
	}
	schema, err := session.KeyspaceMetadata("system_distributed")
	must(err)
	expect("present table of streams", schema.Tables["cdc_streams_descriptions_v2"] != nil, true)
	expect("former table of streams", schema.Tables["cdc_streams_descriptions"] != nil, false)
	times := column[time.Time](session, "SELECT time FROM system_distributed.cdc_generation_timestamps WHERE key = 'timestamps'")
	expect("generations", len(times), 1)
	groups := column[[][]byte](session, "SELECT streams FROM system_distributed.cdc_streams_descriptions_v2 WHERE time = ?", times[0])
	return times[0], slices.Concat(groups...)
}

func readLog(session *gocql.Session, keyspace string, since time.Time, streams [][]byte) {
	expect("streams", len(streams), 64)
	schema, err := session.KeyspaceMetadata(keyspace)
	must(err)
	expect("columns of the log", len(schema.Tables["t_scylla_cdc_log"].Columns), 9)
	var values []any
	for _, stream := range streams {
		values = append(values, stream)
	}
	values = append(values, gocql.MinTimeUUID(since), gocql.MaxTimeUUID(time.Now().Add(time.Hour)))
	window := fmt.Sprintf(` FROM %s.t_scylla_cdc_log WHERE "cdc$stream_id" IN (?%s) AND "cdc$time" > ? AND "cdc$time" <= ? `,
		keyspace, strings.Repeat(", ?", len(streams)-1))
	const selection = `SELECT writetime(pair), id, "cdc$stream_id", "cdc$time", "cdc$operation", "cdc$end_of_batch"`
	rows, err := session.Query(selection+window+"BYPASS CACHE", values...).Consistency(gocql.Quorum).PageSize(3).Iter().SliceMap()
	must(err)
	var keys []int
	var firstTimes []gocql.UUID
	for index, change := range rows {
		key := change["id"].(int)
		keys = append(keys, key)
		expect("change", []any{change["cdc$operation"], change["cdc$end_of_batch"]}, []any{insertOperation, true})
		// The library tells a null tuple by its write time.
		expect("tuple", change["writetime(pair)"] != int64(0), key%2 == 0)
		if index == 0 || !bytes.Equal(change["cdc$stream_id"].([]byte), rows[index-1]["cdc$stream_id"].([]byte)) {
			firstTimes = append(firstTimes, change["cdc$time"].(gocql.UUID))
		}
	}
	slices.Sort(keys)
	expect("keys in the log", keys, changedKeys)
	first := `SELECT "cdc$time"` + window + "PER PARTITION LIMIT 1 BYPASS CACHE"
	expect("first change of each stream", column[gocql.UUID](session, first, values...), firstTimes)
}

func follow(session *gocql.Session, keyspace string) {
	statement := `SELECT position, "cdc$operation", id FROM CHANGES(` + keyspace + ".t) WHERE position > ?"
	position, keys := []byte{}, []int{}
	for page := 0; page < 2*len(changedKeys) && len(keys) < len(changedKeys); page++ {
		iter := session.Query(statement, position).PageSize(3).Iter()
		var operation *int8
		var key int
		for iter.Scan(&position, &operation, &key) {
			if operation != nil {
				expect("operation", *operation, insertOperation)
				keys = append(keys, key)
			}
		}
		must(iter.Close())
	}
	slices.Sort(keys)
	expect("keys in the feed", keys, changedKeys)
}

func changes(cluster gocql.ClusterConfig) {
	// The cached schema follows a change only after a while, and two sessions cannot share a policy.
	cluster.Metadata.CacheMode, cluster.PoolConfig.HostSelectionPolicy = gocql.Disabled, nil
	session, err := cluster.CreateSession()
	must(err)
	defer session.Close()
	for _, options := range []string{"", " AND tablets = {'initial': 4} AND consistency = 'global'"} {
		keyspace, hasTablets := "changes_go", options != ""
		if hasTablets {
			keyspace += "_strong"
		}
		for _, statement := range []string{
			"DROP KEYSPACE IF EXISTS %s",
			"CREATE KEYSPACE %s WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}" + options,
			"CREATE TABLE %s.t (id int PRIMARY KEY, pair tuple<int, int>) WITH cdc = {'enabled': true}",
		} {
			must(session.Query(fmt.Sprintf(statement, keyspace)).Exec())
		}
		for _, key := range changedKeys {
			pair := []string{"(1, 2)", "null"}[key%2]
			must(session.Query(fmt.Sprintf("INSERT INTO %s.t (id, pair) VALUES (?, %s)", keyspace, pair), key).Exec())
		}
		since, streams := discover(session, keyspace, hasTablets)
		readLog(session, keyspace, since, streams)
	}
	follow(session, "changes_go_strong")
}
