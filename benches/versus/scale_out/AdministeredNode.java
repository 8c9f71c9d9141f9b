import com.sun.net.httpserver.HttpServer;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import org.apache.cassandra.db.ColumnFamilyStore;
import org.apache.cassandra.db.Keyspace;
import org.apache.cassandra.db.compaction.CompactionManager;
import org.apache.cassandra.service.CassandraDaemon;
import org.apache.cassandra.service.StorageService;
import org.apache.cassandra.utils.JsonUtils;

/**
 * Cassandra, with the methods behind nodetool's import, flush, compact, compactionstats, cleanup, repair and
 * describering served over HTTP, at Messina's paths where it has them. So no time is charged to Cassandra for starting
 * nodetool's JVM. Arguments: address, port.
 */
public final class AdministeredNode {
    private static final String KEYSPACE = "messina_bench";
    private static final String TABLE = "scale_out";
    // The default of `nodetool cleanup`.
    private static final int CLEANUP_JOBS = 2;

    public static void main(String[] arguments) throws Exception {
        var http = HttpServer.create(new InetSocketAddress(arguments[0], Integer.parseInt(arguments[1])), 0);
        serve(http, "/import", AdministeredNode::importRows);
        serve(http, "/storage_service/flush", AdministeredNode::flush);
        serve(http, "/storage_service/compact", AdministeredNode::compact);
        serve(http, "/compaction_manager/compactions", () -> CompactionManager.instance.getCompactions());
        serve(http, "/storage_service/keyspace_cleanup", AdministeredNode::cleanup);
        serve(http, "/storage_service/describe_ring", AdministeredNode::describeRing);
        serve(http, "/storage_service/tablets/repair", AdministeredNode::repair);
        http.start();
        CassandraDaemon.main(new String[0]);
    }

    private static Object importRows() {
        var table = Keyspace.open(KEYSPACE).getColumnFamilyStore(TABLE);
        var directories = Set.of(Path.of("import", KEYSPACE, TABLE).toAbsolutePath().toString());
        // Without verification or a copy.
        table.importNewSSTables(directories, false, false, false, false, false, false, false);
        if (table.getLiveSSTables().isEmpty()) {
            throw new IllegalStateException("imported nothing from " + directories);
        }
        return 0;
    }

    private static Object flush() {
        for (var keyspace : Keyspace.all()) {
            if (keyspace.getName().startsWith(KEYSPACE)) {
                for (var table : keyspace.getColumnFamilyStores()) {
                    table.forceBlockingFlush(ColumnFamilyStore.FlushReason.USER_FORCED);
                }
            }
        }
        return 0;
    }

    private static Object compact() {
        flush();
        for (var table : Keyspace.open(KEYSPACE).getColumnFamilyStores()) {
            for (var store : table.concatWithIndexes()) {
                // Rewriting a single SSTable would only build its SAI indexes again.
                if (store.getLiveSSTables().size() > 1) {
                    store.forceMajorCompaction();
                }
            }
        }
        return 0;
    }

    private static Object cleanup() throws Exception {
        int status = StorageService.instance.forceKeyspaceCleanup(CLEANUP_JOBS, KEYSPACE);
        if (status != 0) {
            throw new IllegalStateException("cleanup ended with status " + status);
        }
        return status;
    }

    private static Object repair() throws Exception {
        // As `nodetool repair --full`, which covers all data: each node is a replica of every row.
        var options = Map.of("incremental", "false", "parallelism", "parallel", "columnFamilies", TABLE);
        int command = StorageService.instance.repairAsync(KEYSPACE, options);
        while (true) {
            var status = StorageService.instance.getParentRepairStatus(command);
            if (status != null && status.get(0).equals("COMPLETED")) {
                return 0;
            }
            if (status != null && status.get(0).equals("FAILED")) {
                throw new IllegalStateException(status.toString());
            }
            Thread.sleep(20);
        }
    }

    private static Object describeRing() {
        return StorageService.instance.getRangeToAddressMap(KEYSPACE).entrySet().stream()
            .map(range -> Map.of(
                "start_token", range.getKey().left.toString(),
                "end_token", range.getKey().right.toString(),
                "endpoints", range.getValue().endpointList().stream().map(node -> node.getHostAddress(false)).toList()))
            .toList();
    }

    private static void serve(HttpServer http, String path, Callable<Object> operation) {
        http.createContext(path, exchange -> {
            int status = 200;
            String text;
            try {
                text = JsonUtils.writeAsJsonString(operation.call());
            } catch (Exception | AssertionError error) {
                status = 500;
                text = error.toString();
            }
            byte[] body = text.getBytes(StandardCharsets.UTF_8);
            exchange.sendResponseHeaders(status, body.length);
            try (var stream = exchange.getResponseBody()) {
                stream.write(body);
            }
        });
    }
}
