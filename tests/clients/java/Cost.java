import com.datastax.oss.driver.api.core.CqlSession;
import com.datastax.oss.driver.api.core.config.DefaultDriverOption;
import com.datastax.oss.driver.api.core.config.DriverConfigLoader;
import com.datastax.oss.driver.api.core.uuid.Uuids;
import generated.Shop;
import java.lang.management.ManagementFactory;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;

/// Prints the CPU time of generated calls and of handwritten prepared ones: HOST PORT
final class Cost {
  static final int ROUNDS = 400;
  static final String COLUMNS = "buyer, id, seller, product, price";

  /// The time of the process has too coarse a clock, and includes that of the compiler.
  static double microseconds() {
    var threads = ManagementFactory.getThreadMXBean();
    return Arrays.stream(threads.getAllThreadIds()).map(threads::getThreadCpuTime).sum() / 1000.0;
  }

  /// Short turns in changing order, so that the machine's other work falls on both.
  static void compare(String name, int calls, Supplier<Object> generated, Supplier<Object> handwritten) {
    if (!generated.get().equals(handwritten.get())) throw new AssertionError(name + " has two results");
    var times = new double[2][ROUNDS];
    for (int turn = 0; turn < ROUNDS; turn++) {
      for (int side : List.of(turn % 2, 1 - turn % 2)) {
        double start = microseconds();
        for (int call = 0; call < calls; call++) (side == 0 ? generated : handwritten).get();
        times[side][turn] = (microseconds() - start) / calls;
      }
    }
    for (var each : times) Arrays.sort(each);
    IO.println(name + " " + times[0][ROUNDS / 2] + " " + times[1][ROUNDS / 2]);
  }

  static void main(String[] arguments) {
    var patience = DriverConfigLoader.programmaticBuilder().withDuration(DefaultDriverOption.REQUEST_TIMEOUT, Duration.ofMinutes(3));
    var address = new InetSocketAddress(arguments[0], Integer.parseInt(arguments[1]));
    var builder = CqlSession.builder().addContactPoint(address).withLocalDatacenter("datacenter1");
    try (var session = builder.withConfigLoader(patience.build()).build()) {
      var q = new Shop(session);
      var id = Uuids.timeBased();
      for (int count = 0; count < 1000; count++) q.insertOrders("ann", count == 0 ? id : Uuids.timeBased(), "bob", "honey", 7);
      var get = session.prepare("SELECT " + COLUMNS + " FROM shop.orders WHERE buyer = ? AND id = ?");
      var insert = session.prepare("INSERT INTO shop.orders (" + COLUMNS + ") VALUES (?, ?, ?, ?, ?)");
      var page = session.prepare("SELECT buyer, id, price, product, seller FROM shop.orders WHERE buyer = ?");

      compare("get", 20, () -> q.getOrders("ann", id), () -> Optional.ofNullable(session.execute(get.bind("ann", id)).one())
          .map(r -> new Shop.OrdersRow(r.getString(0), r.getUuid(1), r.getString(2), r.getString(3), r.getInt(4))));
      compare("insert", 20, () -> {
        q.insertOrders("bob", id, "ann", "tea", 1);
        return true;
      }, () -> session.execute(insert.bind("bob", id, "ann", "tea", 1)) != null);
      compare("1000-rows", 1, () -> q.ordersOf("ann").all(), () -> session.execute(page.bind("ann"))
          .map(r -> new Shop.OrdersOfRow(r.getString(0), r.getUuid(1), r.getInt(2), r.getString(3), r.getString(4))).all());
    }
  }
}
