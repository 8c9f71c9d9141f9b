import com.datastax.oss.driver.api.core.ConsistencyLevel;
import com.datastax.oss.driver.api.core.CqlIdentifier;
import com.datastax.oss.driver.api.core.CqlSession;
import com.datastax.oss.driver.api.core.cql.ResultSet;
import com.datastax.oss.driver.api.core.cql.Row;
import com.datastax.oss.driver.api.core.uuid.Uuids;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Sends the kinds of queries that ScyllaDB's CDC library for Java sends, and follows the feed. */
record Changes(CqlSession session) {
  static final List<Integer> KEYS = List.of(0, 1, 2, 3, 4, 5, 6, 7, 8, 9);
  static final String NAMES = " WHERE keyspace_name = 'changes_java' AND table_name = ?";
  static final byte INSERT = 2;

  static void expect(String what, Object got, Object wanted) {
    if (!wanted.equals(got)) throw new AssertionError(what + ": got " + got + ", wanted " + wanted);
  }

  ResultSet execute(String statement, Object... values) {
    return session.execute(session.prepare(statement).bind(values).setConsistencyLevel(ConsistencyLevel.QUORUM).setPageSize(3));
  }

  static String string(ByteBuffer buffer) {
    byte[] bytes = new byte[buffer.getInt()];
    buffer.get(bytes);
    return new String(bytes, StandardCharsets.UTF_8);
  }

  void readOptions() {
    var table = session.getMetadata().getKeyspace("changes_java").get().getTable("t").get();
    var extensions = (Map<?, ?>) table.getOptions().get(CqlIdentifier.fromCql("extensions"));
    ByteBuffer buffer = ((ByteBuffer) extensions.get("cdc")).duplicate().order(ByteOrder.LITTLE_ENDIAN);
    Map<String, String> options = new HashMap<>();
    for (int count = buffer.getInt(); count > 0; count--) options.put(string(buffer), string(buffer));
    expect("enabled", options.get("enabled"), "true");
    expect("TTL", options.get("ttl"), "86400");
  }

  void readByTablets() {
    String next = "SELECT min(timestamp) FROM system.cdc_timestamps" + NAMES + " AND timestamp > ? ORDER BY timestamp ASC LIMIT 1";
    Instant since = execute(next, "t", Instant.EPOCH).one().getInstant(0);
    expect("no later generation", execute(next, "t", since).one().isNull(0), true);
    String streams = "SELECT stream_id FROM system.cdc_streams" + NAMES + " AND timestamp = ? AND stream_state = 0";
    readLog(since, execute(streams, "t", since).map(row -> row.getByteBuffer(0)).all());
  }

  void readByVnodes() {
    String next = "SELECT min(time) FROM system_distributed.cdc_generation_timestamps WHERE key = 'timestamps' AND time > ?";
    Instant since = execute(next, Instant.EPOCH).one().getInstant(0);
    expect("no later generation", execute(next, since).one().isNull(0), true);
    List<ByteBuffer> streams = new ArrayList<>();
    for (Row row : execute("SELECT streams FROM system_distributed.cdc_streams_descriptions_v2 WHERE time = ?", since)) {
      streams.addAll(row.getSet(0, ByteBuffer.class));
    }
    readLog(since, streams);
  }

  void readLog(Instant since, List<ByteBuffer> streams) {
    expect("streams", streams.size(), 64);
    String select = """
        SELECT * FROM changes_java.t_scylla_cdc_log WHERE "cdc$stream_id" = ? AND "cdc$time" > ? AND "cdc$time" <= ?""";
    var end = Uuids.endOf(Instant.now().plusSeconds(3600).toEpochMilli());
    List<Row> changes = new ArrayList<>();
    for (ByteBuffer stream : streams) {
      expect("version of a stream ID", stream.getLong(stream.position() + 8) & 0xf, 1L);
      changes.addAll(execute(select, stream, Uuids.startOf(since.toEpochMilli()), end).all());
    }
    check("log", changes);
  }

  void follow() {
    ByteBuffer position = ByteBuffer.allocate(0);
    List<Row> changes = new ArrayList<>();
    for (int page = 0; page < 2 * KEYS.size() && changes.size() < KEYS.size(); page++) {
      for (Row row : execute("SELECT * FROM CHANGES(changes_java.t) WHERE position > ?", position)) {
        position = row.getByteBuffer("position");
        if (!row.isNull("cdc$operation")) changes.add(row);
      }
    }
    check("feed", changes);
  }

  static void check(String source, List<Row> changes) {
    expect("keys in the " + source, changes.stream().map(row -> row.getInt("id")).sorted().toList(), KEYS);
    for (Row row : changes) {
      expect("operation", row.getByte("cdc$operation"), INSERT);
      expect("map", row.getMap("m", String.class, Integer.class), Map.of("x", row.getInt("id")));
      expect("the map is replaced", row.getBoolean("cdc$deleted_m"), true);
    }
  }

  void run() {
    session.execute("DROP KEYSPACE IF EXISTS changes_java");
    session.execute("CREATE KEYSPACE changes_java WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}"
        + " AND tablets = {'initial': 4} AND consistency = 'global'");
    session.execute("CREATE TABLE changes_java.t (id int PRIMARY KEY, m map<text, int>) WITH cdc = {'enabled': true}");
    for (int key : KEYS) execute("INSERT INTO changes_java.t (id, m) VALUES (?, ?)", key, Map.of("x", key));
    readOptions();
    readByTablets();
    // Versions of the library that know no tablets do this for every keyspace.
    readByVnodes();
    follow();
  }
}
