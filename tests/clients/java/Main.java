import com.datastax.oss.driver.api.core.CqlSession;
import com.datastax.oss.driver.api.core.config.DefaultDriverOption;
import com.datastax.oss.driver.api.core.config.DriverConfigLoader;
import com.datastax.oss.driver.api.core.data.CqlDuration;
import com.datastax.oss.driver.api.core.data.CqlVector;
import com.datastax.oss.driver.api.core.uuid.Uuids;
import generated.Corners;
import generated.Names;
import generated.Shop;
import generated.Types;
import generated.Types.Address;
import generated.Types.Item;
import generated.Types.Point;
import generated.Types.Stage;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalTime;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;

/// Uses the generated code against a cluster: HOST PORT messina|cassandra
final class Main {
  static void expect(Object found, Object expected) {
    if (!Objects.equals(found, expected)) throw new AssertionError("found\n" + found + "\nin place of\n" + expected);
  }

  static void expectError(Runnable call, String text) {
    try {
      call.run();
    } catch (RuntimeException error) {
      if (error.getMessage().contains(text)) return;
      throw error;
    }
    throw new AssertionError("found no error in place of " + text);
  }

  static void natives(Types q) {
    expect(q.getNatives(1), Optional.of(new Types.NativesRow(
        1, "plain", Long.MAX_VALUE, ByteBuffer.wrap(new byte[] {0, -1}), true, LocalDate.of(1969, 7, 20),
        new BigDecimal("-12345678901234567890.12345678900"), 0.1, CqlDuration.newInstance(14, 3, 1), 1.5f,
        InetAddress.ofLiteral("2001:db8::1"), Short.MIN_VALUE, "Grüße 🍋", LocalTime.MAX, Instant.parse("2027-01-02T03:04:05.678Z"),
        UUID.fromString("5b6962dd-3f90-11ef-8000-000000000001"), Byte.MIN_VALUE,
        UUID.fromString("123e4567-e89b-42d3-a456-426614174000"), new BigInteger("-123456789012345678901234567890"))));
    expect(q.getNatives(4), Optional.empty());
    expectError(() -> q.getNatives(3), "an_ascii is null");
    expectError(() -> q.insertEvents(1, 1, null), "stage is null");
  }

  static void composites(Types q) {
    expect(q.getComposites(1), Optional.of(new Types.CompositesRow(
        1, List.of(2, 1, 2), Set.of("a", "b"), Map.of(LocalDate.of(2027, 1, 2), (1L << 53) + 1),
        Map.of(new Point(1, null), List.of(Stage.OPEN, Stage.PAID), new Point(1, 2), List.of()),
        List.of(Set.of(1, 2), Set.of()), new Types.Tuple3<>(7, "", List.of()), CqlVector.newInstance(0.5f, -2f),
        CqlVector.newInstance("", "two"), Stage.PAID,
        List.of(new Item("tea", Types.Size.LARGE, List.of("green"), Instant.parse("0001-01-01T00:00:00Z"))),
        new Address("Via Roma", new Point(3, 4), new Item("jam", null, List.of(), null)), new Address("Corso Cavour", null, null))));
    expect(q.getComposites(2).orElseThrow().aList(), List.of());
    expectError(() -> q.getComposites(3), "lost is not a value of Stage");
  }

  static void copies(Types q) {
    for (int id : List.of(1, 2)) {
      var n = q.getNatives(id).orElseThrow();
      q.insertNatives(id + 10, n.anAscii(), n.aBigint(), n.aBlob(), n.aBoolean(), n.aDate(), n.aDecimal(), n.aDouble(),
          n.aDuration(), n.aFloat(), n.anInet(), n.aSmallint(), n.aText(), n.aTime(), n.aTimestamp(), n.aTimeuuid(),
          n.aTinyint(), n.aUuid(), n.aVarint());
      var c = q.getComposites(id).orElseThrow();
      q.insertComposites(id + 10, c.nested(), c.aTuple(), c.floats(), c.texts(), c.stage(), c.home(),
          more -> more.aList(c.aList()).aSet(c.aSet()).aMap(c.aMap()).byPoint(c.byPoint()).items(c.items()).office(c.office()));
      var o = q.getOptions(id).orElseThrow();
      q.insertOptions(id + 10,
          more -> more.note(o.note()).data(o.data()).number(o.number()).numbers(o.numbers()).place(o.place()).stage(o.stage()));
    }
  }

  static void nullAndUnset(Types q) {
    q.insertOptions(5, more -> more.note("kept").numbers(List.of()).place(new Point(1, 2)));
    q.insertOptions(5, more -> more.place(null));
    expect(q.getOptions(5), Optional.of(new Types.OptionsRow(5, "kept", null, null, List.of(), null, null)));
    q.deleteOptions(5);
    expect(q.getOptions(5), Optional.empty());
  }

  static void conditions(Types q) {
    expect(q.claim(6, "first").applied(), true);
    var second = q.claim(6, "second");
    expect(List.of(second.applied(), second.row().note()), List.of(false, "first"));
    expect(q.advance(2, 1, Stage.PAID, Stage.OPEN), new Types.Outcome<>(false, new Types.AdvanceRow(null)));
    q.insertEvents(2, 1, Stage.OPEN);
    expect(q.advance(2, 1, Stage.PAID, Stage.OPEN), new Types.Outcome<>(false, new Types.AdvanceRow(Stage.OPEN)));
  }

  static void pagesAndIdempotence(CqlSession session) {
    List<Boolean> idempotent = new ArrayList<>();
    var q = new Types(session, statement -> idempotent.add(statement.setPageSize(3).build().isIdempotent()));
    for (int number = 0; number < 7; number++) q.insertEvents(1, number, Stage.OPEN);
    var events = q.eventsOf(1);
    List<String> seen = new ArrayList<>();
    for (var event : events) seen.add(event.number() + ":" + events.getExecutionInfos().size());
    expect(seen, List.of("0:1", "1:1", "2:1", "3:2", "4:2", "5:2", "6:3"));
    idempotent.clear();
    expect(q.countEvents(1).total(), 7L);
    q.visit("home", 2);
    expect(idempotent, List.of(true, false));
    expect(q.getVisits("home").orElseThrow().views(), 2L);
  }

  static void hostileNames(Names q) {
    var object = new Names.Object_("c", 1, new Names.Map_(2, null), 3, 4);
    q.insertClass("t", 1, Names.String_.SELF, more -> more.größe(Names.Error.NEW).名前("n").values(object).get(5));
    expect(q.wait_("t", 1, 5).applied(), true);
    expect(q.getClass_("t", 1), Optional.of(new Names.ClassRow(
        "t", 1, Names.String_.SELF, "\"*/ \\u000a ${y} `z` \\", Names.Error.NEW, "n", null, object, 5, null, null, null, null, null)));
    expect(q.new_("t").all().getFirst().self().stored, "two\nlines\u001b\u2028");
  }

  static void transactionsAndFeed(Shop q) {
    var page = new Shop.Changes<Shop.OrdersChange>(List.of(), q.getOrdersPosition().position());
    q.insertAccounts("ann", 10);
    q.insertAccounts("bob", 0);
    var id = Uuids.timeBased();
    expect(q.purchase(id, "ann", "bob", "honey", 7), new Shop.Outcome<>(true, new Shop.PurchaseRow(10, null)));
    expect(q.purchase(id, "ann", "bob", "honey", 7), new Shop.Outcome<>(false, new Shop.PurchaseRow(3, 7)));
    expect(q.closeAccount("bob").applied(), false);
    expect(q.balances(List.of("bob")).all().getFirst().balance(), 7);
    expect(q.ordersOf("ann").all().getFirst().id(), id);

    while (page.changes().isEmpty()) page = q.getOrdersChanges(page.position());
    expect(page.changes().stream().map(change -> change.cdcOperation() + " " + change.product()).toList(),
        List.of("INSERT honey", "POST_IMAGE honey"));
    var idle = q.getOrdersChanges(page.position());
    expect(List.of(idle.changes().size(), idle.position().hasRemaining()), List.of(0, true));
  }

  static void rareTypesAndStatements(Corners q) {
    var keys = new Corners.KeysRow(1, Set.of(List.of(), List.of(0.5)), Map.of(List.of(), Instant.ofEpochMilli(5)),
        new Corners.Tuple2<>(LocalDate.of(2027, 1, 2), InetAddress.ofLiteral("192.0.2.1")),
        CqlVector.newInstance(List.of(new Corners.Tuple2<>((byte) -1, List.of(LocalTime.NOON)))));
    q.insertKeys(1, more -> more.lists(keys.lists()).byList(keys.byList()).pair(keys.pair()).mixed(keys.mixed()));
    expect(q.getKeys(1), Optional.of(keys));
    var never = new Corners.Tuple2<>(LocalDate.MAX, keys.pair().v1());
    expectError(() -> q.insertKeys(1, more -> more.pair(never)), "is not a CQL date");
    byte[] bytes = {1, 2, 3};
    var parts = CqlVector.newInstance(List.of(ByteBuffer.wrap(bytes, 0, 1), ByteBuffer.wrap(bytes, 1, 2)));
    q.insertHashes(1, parts);
    expect(q.getHashes(1), Optional.of(new Corners.HashesRow(1, parts)));

    var start = q.getCardsPosition().position();
    q.moveTo(1, 7);
    var change = q.getCardsChanges(start).changes().getFirst();
    expect(List.of(change.home(), change.cdcDeletedElementsLabels()), List.of(new Corners.AddressDelta(null, 7), Set.of("old")));
    expect(List.of(q.claimCard(2).applied(), q.claimCard(2).applied()), List.of(true, false));
    q.edit(2, more -> more.steps(List.of("a")));
    expect(q.getCards(2), Optional.of(new Corners.CardsRow(2, 0, List.of("a"), Set.of(), null)));
  }

  static void main(String[] arguments) {
    var patience = DriverConfigLoader.programmaticBuilder();
    for (var option : List.of(DefaultDriverOption.REQUEST_TIMEOUT, DefaultDriverOption.CONNECTION_INIT_QUERY_TIMEOUT)) {
      patience.withDuration(option, Duration.ofMinutes(3));
    }
    var address = new InetSocketAddress(arguments[0], Integer.parseInt(arguments[1]));
    var builder = CqlSession.builder().addContactPoint(address).withLocalDatacenter("datacenter1");
    try (var session = builder.withConfigLoader(patience.build()).build()) {
      var q = new Types(session);
      natives(q);
      composites(q);
      copies(q);
      nullAndUnset(q);
      conditions(q);
      pagesAndIdempotence(session);
      hostileNames(new Names(session));
      if (arguments[2].equals("messina")) {
        transactionsAndFeed(new Shop(session));
        rareTypesAndStatements(new Corners(session));
      }
    }
  }
}
