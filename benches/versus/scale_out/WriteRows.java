import java.nio.ByteBuffer;
import java.util.Comparator;
import java.util.Random;
import java.util.stream.LongStream;
import org.apache.cassandra.config.DatabaseDescriptor;
import org.apache.cassandra.dht.Murmur3Partitioner;
import org.apache.cassandra.io.sstable.CQLSSTableWriter;
import org.apache.cassandra.utils.ByteBufferUtil;

/**
 * Writes the rows of scale_out.rn into one SSTable, as a major compaction would leave them.
 * Arguments: directory, number of rows.
 */
public final class WriteRows {
    private static final String TABLE = "messina_bench.scale_out";
    private static final int COLUMNS = 5;
    private static final int COLUMN_BYTES = 34;

    private record Key(long value, long token) {
        static Key of(long value) {
            return new Key(value, Murmur3Partitioner.instance.getToken(ByteBufferUtil.bytes(value)).getLongValue());
        }
    }

    public static void main(String[] arguments) throws Exception {
        // Reads cassandra.yaml. Otherwise the format is newer than the nodes accept, and they import nothing.
        DatabaseDescriptor.toolInitialization();
        var builder = CQLSSTableWriter.builder()
            .inDirectory(arguments[0])
            .forTable("CREATE TABLE " + TABLE + " (key bigint PRIMARY KEY, a blob, b blob, c blob, d blob, e blob)")
            .using("INSERT INTO " + TABLE + " (key, a, b, c, d, e) VALUES (?, ?, ?, ?, ?, ?)")
            .sorted();
        var random = new Random(0);
        try (var writer = builder.build()) {
            var keys = LongStream.range(0, Long.parseLong(arguments[1])).mapToObj(Key::of);
            for (var key : keys.sorted(Comparator.comparingLong(Key::token)).toList()) {
                var row = new ByteBuffer[1 + COLUMNS];
                row[0] = ByteBufferUtil.bytes(key.value());
                for (int column = 1; column <= COLUMNS; column++) {
                    row[column] = ByteBuffer.allocate(COLUMN_BYTES);
                    random.nextBytes(row[column].array());
                }
                writer.rawAddRow(row);
            }
        }
        // Cassandra's thread pools would keep the JVM alive.
        System.exit(0);
    }
}
