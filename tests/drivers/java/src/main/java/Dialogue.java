import com.datastax.oss.driver.api.core.ConsistencyLevel;
import com.datastax.oss.driver.api.core.CqlIdentifier;
import com.datastax.oss.driver.api.core.CqlSession;
import com.datastax.oss.driver.api.core.config.DefaultDriverOption;
import com.datastax.oss.driver.api.core.config.DriverConfigLoader;
import com.datastax.oss.driver.api.core.cql.BatchStatement;
import com.datastax.oss.driver.api.core.cql.BatchType;
import com.datastax.oss.driver.api.core.cql.PreparedStatement;
import com.datastax.oss.driver.api.core.cql.Row;
import com.datastax.oss.driver.api.core.cql.SimpleStatement;
import com.datastax.oss.driver.api.core.servererrors.InvalidQueryException;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.locks.LockSupport;

/** What an application written with the Java driver does: connect, create, insert, select. */
public class Dialogue {
  static void check(boolean holds, String what) {
    if (!holds) throw new AssertionError(what);
  }

  static void conditionalWrites(CqlSession session) {
    session.execute("CREATE TABLE dialogue_java.conditional (pk int, ck int, v int, PRIMARY KEY (pk, ck))");
    String insert = "INSERT INTO dialogue_java.conditional (pk, ck, v) VALUES (1, 1, 10) IF NOT EXISTS";
    check(session.execute(insert).wasApplied(), "first insert");
    checkNotApplied(session.execute(insert).one(), 10);
    PreparedStatement update =
        session.prepare("UPDATE dialogue_java.conditional SET v = ? WHERE pk = 1 AND ck = 1 IF v = ?");
    check(session.execute(update.bind(11, 10)).wasApplied(), "prepared update");
    checkNotApplied(session.execute(update.bind(12, 10)).one(), 11);
    PreparedStatement plain = session.prepare("INSERT INTO dialogue_java.conditional (pk, ck, v) VALUES (1, ?, 20)");
    BatchStatement batch = BatchStatement.newInstance(BatchType.LOGGED, update.bind(12, 11));
    check(session.execute(batch.add(plain.bind(2))).wasApplied(), "conditional batch");
    checkNotApplied(session.execute(batch.add(plain.bind(3))).one(), 12);
    SimpleStatement select =
        SimpleStatement.newInstance("SELECT v FROM dialogue_java.conditional WHERE pk = 1")
            .setConsistencyLevel(ConsistencyLevel.SERIAL);
    check(session.execute(select).map(row -> row.getInt(0)).all().equals(List.of(12, 20)), "serial read");
  }

  static void checkNotApplied(Row row, int current) {
    check(!row.getBoolean("[applied]") && row.getInt("v") == current, row.getFormattedContents());
  }

  static void renames(CqlSession session) {
    session.execute("CREATE TABLE dialogue_java.former (id int PRIMARY KEY, a text, b int)");
    session.execute("CREATE INDEX former_a ON dialogue_java.former (a)");
    session.execute("CREATE MATERIALIZED VIEW dialogue_java.by_b AS SELECT * FROM dialogue_java.former"
        + " WHERE id IS NOT NULL AND b IS NOT NULL PRIMARY KEY (b, id)");
    session.execute(SimpleStatement.newInstance("INSERT INTO dialogue_java.former (id, a, b) VALUES (1, 'one', 2)")
        .setConsistencyLevel(ConsistencyLevel.ALL));
    PreparedStatement select = session.prepare("SELECT a FROM dialogue_java.former WHERE id = 1");
    check("one".equals(session.execute(select.bind()).one().getString("a")), "before the swap");
    session.execute("ALTER TABLE dialogue_java.former RENAME a TO swap AND b TO a AND swap TO b");
    check(session.execute(select.bind()).one().getInt("a") == 2, "after the swap");
    session.execute("ALTER TABLE dialogue_java.former RENAME TO latter");
    var keyspace = session.getMetadata().getKeyspace("dialogue_java").get();
    check(keyspace.getTable("former").isEmpty(), "the old name is gone");
    check(keyspace.getTable("latter").get().getIndex("former_a").get().getTarget().equals("b"), "the index follows");
    check(keyspace.getView("by_b").get().getBaseTable().asInternal().equals("latter"), "the view follows");
  }

  static void batchAndConversion(CqlSession session) {
    session.execute("BEGIN SCHEMA BATCH CREATE TABLE dialogue_java.one (id int PRIMARY KEY);"
        + " CREATE TABLE dialogue_java.two (id int PRIMARY KEY); APPLY BATCH");
    check(session.getMetadata().getKeyspace("dialogue_java").get().getTable("one").isPresent(), "the first table of the batch");
    session.execute("ALTER TABLE dialogue_java.two WITH transactional_mode = 'full'");
    long deadline = System.nanoTime() + Duration.ofMinutes(1).toNanos();
    while (!session.getMetadata().getKeyspace("dialogue_java").get().getTable("two").get().getOptions()
        .get(CqlIdentifier.fromInternal("extensions")).toString().contains("transactional_mode")) {
      check(System.nanoTime() < deadline, "the metadata has the mode");
      LockSupport.parkNanos(Duration.ofMillis(100).toNanos());
    }
  }

  /** Without metadata IDs, the driver keeps the columns of its first PREPARE unless rows come with their own. */
  static void renamesWithProtocolV4(InetSocketAddress node) {
    DriverConfigLoader config =
        DriverConfigLoader.programmaticBuilder()
            .withDuration(DefaultDriverOption.REQUEST_TIMEOUT, Duration.ofSeconds(30))
            .withString(DefaultDriverOption.PROTOCOL_VERSION, "V4")
            .build();
    try (CqlSession session =
        CqlSession.builder().addContactPoint(node).withLocalDatacenter("datacenter1").withConfigLoader(config).build()) {
      session.execute("CREATE TABLE dialogue_java.ledger (id int PRIMARY KEY, credit int, debit int)");
      session.execute("INSERT INTO dialogue_java.ledger (id, credit, debit) VALUES (1, 10, 20)");
      PreparedStatement select = session.prepare("SELECT * FROM dialogue_java.ledger WHERE id = 1");
      check(session.execute(select.bind()).one().getInt("debit") == 20, "before the columns are reordered");
      session.execute("ALTER TABLE dialogue_java.ledger RENAME credit TO income");
      Row row = session.execute(select.bind()).one();
      check(row.getInt("debit") == 20 && row.getInt("income") == 10, row.getFormattedContents());
    }
  }

  static void counters(CqlSession session) {
    session.execute("CREATE TABLE dialogue_java.counted (id int PRIMARY KEY, hits counter)");
    PreparedStatement add = session.prepare("UPDATE dialogue_java.counted SET hits = hits + ? WHERE id = ?");
    session.execute(add.bind(5L, 1));
    session.execute(BatchStatement.newInstance(BatchType.COUNTER, add.bind(2L, 1), add.bind(3L, 1), add.bind(-4L, 2)));
    String select = "SELECT hits FROM dialogue_java.counted WHERE id IN (1, 2)";
    check(session.execute(select).map(row -> row.getLong(0)).all().equals(List.of(10L, -4L)), "counters");
  }

  static void transactions(CqlSession session) {
    session.execute("DROP KEYSPACE IF EXISTS dialogue_java_log");
    session.execute("CREATE KEYSPACE dialogue_java_log WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}");
    session.execute("CREATE TABLE dialogue_java.accounts (name text PRIMARY KEY, balance int) WITH transactional_mode = 'full'");
    session.execute("CREATE TABLE dialogue_java_log.transfers (id int PRIMARY KEY, amount int) WITH transactional_mode = 'full'");
    PreparedStatement open = prepareAtQuorum(session, """
        BEGIN TRANSACTION
          INSERT INTO dialogue_java.accounts (name, balance) VALUES (?, ?);
          INSERT INTO dialogue_java.accounts (name, balance) VALUES (?, ?);
        COMMIT TRANSACTION""");
    check(session.execute(open.bind("ann", 100, "bob", 0)).one() == null, "no result");
    PreparedStatement transfer = prepareAtQuorum(session, """
        BEGIN TRANSACTION
          LET payer = (SELECT balance FROM dialogue_java.accounts WHERE name = :payer);
          LET earlier = (SELECT amount FROM dialogue_java_log.transfers WHERE id = :id);
          SELECT payer.balance, earlier.amount;
          IF earlier IS NULL AND payer.balance >= :amount THEN
            UPDATE dialogue_java.accounts SET balance -= :amount WHERE name = :payer;
            UPDATE dialogue_java.accounts SET balance += :amount WHERE name = :payee;
            INSERT INTO dialogue_java_log.transfers (id, amount) VALUES (:id, :amount);
          END IF
        COMMIT TRANSACTION""");
    var bound = transfer.bind().setInt("id", 7).setString("payer", "ann").setString("payee", "bob").setInt("amount", 30);
    Row first = session.execute(bound).one();
    check(first.getInt("payer.balance") == 100 && first.isNull("earlier.amount"), first.getFormattedContents());
    // The second attempt finds the first, and changes nothing.
    Row second = session.execute(bound).one();
    check(second.getInt("payer.balance") == 70 && second.getInt("earlier.amount") == 30, second.getFormattedContents());
    PreparedStatement read = prepareAtQuorum(session,
        "BEGIN TRANSACTION SELECT name, balance FROM dialogue_java.accounts WHERE name IN (?, ?); COMMIT TRANSACTION");
    check(session.execute(read.bind("ann", "bob")).map(row -> row.getInt(1)).all().equals(List.of(70, 30)), "balances");
  }

  static PreparedStatement prepareAtQuorum(CqlSession session, String statement) {
    return session.prepare(SimpleStatement.newInstance(statement).setConsistencyLevel(ConsistencyLevel.QUORUM));
  }

  /** Prints where the default policy, which is token-aware, sends each read, for tests/drivers/routing.py. */
  static void routedReads(CqlSession session) {
    int keys = Integer.parseInt(System.getenv().getOrDefault("DIALOGUE_ROUTED_KEYS", "0"));
    PreparedStatement select = session.prepare("SELECT name FROM dialogue_java.t WHERE pk = ?");
    for (int key = 0; key < keys; key++) {
      var coordinator = session.execute(select.bind(key)).getExecutionInfo().getCoordinator();
      var address = (InetSocketAddress) coordinator.getEndPoint().resolve();
      System.out.println("routed " + key + " " + address.getAddress().getHostAddress());
    }
  }

  public static void main(String[] arguments) {
    InetSocketAddress node = new InetSocketAddress(arguments[0], Integer.parseInt(arguments[1]));
    DriverConfigLoader config =
        DriverConfigLoader.programmaticBuilder()
            .withDuration(DefaultDriverOption.REQUEST_TIMEOUT, Duration.ofSeconds(30))
            .build();
    try (CqlSession session =
        CqlSession.builder()
            .addContactPoint(node)
            .withLocalDatacenter(System.getenv().getOrDefault("DIALOGUE_DATACENTER", "datacenter1"))
            .withConfigLoader(config)
            .build()) {
      session.execute("DROP KEYSPACE IF EXISTS dialogue_java");
      session.execute(
          "CREATE KEYSPACE dialogue_java WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}");
      session.execute("CREATE TYPE dialogue_java.address (street text, zip int)");
      session.execute(
          "CREATE TABLE dialogue_java.t (pk int, ck int, name text, tags set<text>, m map<text, int>,"
              + " home frozen<address>, PRIMARY KEY (pk, ck))");
      PreparedStatement insert =
          session.prepare("INSERT INTO dialogue_java.t (pk, ck, name, tags, m) VALUES (?, ?, ?, ?, ?)");
      for (int ck = 0; ck < 100; ck++) {
        session.execute(insert.bind(1, ck, "name " + ck, Set.of("a", "b"), Map.of("x", ck)));
      }
      session.execute(
          BatchStatement.newInstance(
              BatchType.LOGGED,
              insert.bind(2, 1, "one", Set.of(), Map.of()),
              insert.bind(2, 2, null, null, null)));
      session.execute("UPDATE dialogue_java.t SET home = {street: 'S', zip: 7} WHERE pk = 2 AND ck = 1");
      int seen = 0;
      for (Row row :
          session.execute(
              session.prepare("SELECT * FROM dialogue_java.t WHERE pk = ?").bind(1).setPageSize(7))) {
        check(row.getInt("ck") == seen, "order");
        check(row.getString("name").equals("name " + seen), "text");
        check(row.getSet("tags", String.class).equals(Set.of("a", "b")), "set");
        check(row.getMap("m", String.class, Integer.class).get("x") == seen, "map");
        seen++;
      }
      check(seen == 100, seen + " rows of 100");
      Row one = session.execute("SELECT name, home FROM dialogue_java.t WHERE pk = 2 AND ck = 1").one();
      check(one.getUdtValue("home").getInt("zip") == 7, "user type");
      check(
          session.execute("SELECT name FROM dialogue_java.t WHERE pk = 2 AND ck = 2").one().isNull("name"),
          "null");
      check(session.execute("SELECT count(*) FROM dialogue_java.t").one().getLong(0) == 102, "count");
      try {
        session.execute("SELECT nope FROM dialogue_java.t");
        throw new AssertionError("an unknown column must be refused");
      } catch (InvalidQueryException expected) {
        check(expected.getMessage().contains("nope"), "the message names the column");
      }
      check(
          session.getMetadata().getKeyspace("dialogue_java").get().getTable("t").get().getColumns().size() == 6,
          "metadata");
      conditionalWrites(session);
      counters(session);
      if ("1".equals(System.getenv("DIALOGUE_TRANSACTIONS"))) transactions(session);
      if ("1".equals(System.getenv("DIALOGUE_CDC"))) new Changes(session).run();
      if ("1".equals(System.getenv("DIALOGUE_RENAMES"))) {
        renames(session);
        batchAndConversion(session);
        renamesWithProtocolV4(node);
      }
      routedReads(session);
      System.out.println("java: connect, create, insert, select ok");
    }
  }
}
