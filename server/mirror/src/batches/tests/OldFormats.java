import java.nio.ByteBuffer;
import java.util.HexFormat;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.record.TimestampType;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.MemoryRecordsBuilder;
import org.apache.kafka.common.utils.Utils;

/** Prints old_formats.txt: java -cp 'tests/clients/.cache/reference-jars/*' OldFormats.java */
public class OldFormats {
    static final long TIME = 1_500_000_000_000L;

    public static void main(String[] args) {
        System.out.println("# By OldFormats.java with kafka-clients 4.4.0: a name, the messages, and");
        System.out.println("# the uncompressed magic-2 batch of the records that Kafka reads in them.");
        for (String codec : new String[] {"none", "gzip", "snappy", "lz4"}) {
            print(0, codec, TimestampType.CREATE_TIME);
            print(1, codec, TimestampType.CREATE_TIME);
            print(1, codec, TimestampType.LOG_APPEND_TIME);
        }
    }

    static void print(int magic, String codec, TimestampType type) {
        // As if compaction had removed the offsets 98 and 99, and others in between.
        var old = builder(magic, codec, type, 98);
        old.appendWithOffset(100, TIME + 5, Utils.utf8("a"), Utils.utf8("first ".repeat(12)));
        old.appendWithOffset(101, TIME + 900, null, Utils.utf8("no key"));
        old.appendWithOffset(104, TIME, Utils.utf8("tombstone"), null);
        old.appendWithOffset(109, TIME + 7, new byte[0], new byte[0]);
        var converted = builder(2, "none", type, 100);
        old.build().records().forEach(converted::append);
        System.out.printf("%s/%d/%s %s %s%n", codec, magic, type, hex(old), hex(converted));
    }

    static MemoryRecordsBuilder builder(int magic, String codec, TimestampType type, long base) {
        var compression = Compression.of(codec).build();
        var buffer = ByteBuffer.allocate(1024);
        return MemoryRecords.builder(buffer, (byte) magic, compression, type, base, TIME + 60);
    }

    static String hex(MemoryRecordsBuilder builder) {
        return HexFormat.of().formatHex(Utils.toArray(builder.build().buffer()));
    }
}
