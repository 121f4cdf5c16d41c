import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.File;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.metadata.MetadataJsonConverters;
import org.apache.kafka.common.metadata.MetadataRecordType;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.ObjectSerializationCache;
import org.apache.kafka.common.record.internal.FileRecords;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.SimpleRecord;
import org.apache.kafka.common.utils.internals.LogContext;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.image.loader.MetadataBatchLoader;
import org.apache.kafka.image.writer.ImageWriterOptions;
import org.apache.kafka.image.writer.RecordListWriter;
import org.apache.kafka.metadata.MetadataRecordSerde;
import org.apache.kafka.metadata.SupportedConfigChecker;
import org.apache.kafka.metadata.util.BatchFileReader;
import org.apache.kafka.raft.LeaderAndEpoch;
import org.apache.kafka.server.common.ApiMessageAndVersion;

/**
 * Usage: MetadataImages RECORDS LOG FILES... Writes the records of a JSON file to a metadata log.
 * Then prints, on a line for each list of files (with commas), the image that Kafka makes of them.
 */
public class MetadataImages {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static MetadataImage image;

    public static void main(String[] arguments) throws Exception {
        write(JSON.readTree(Files.readString(Path.of(arguments[0]))), new File(arguments[1]));
        for (String files : List.of(arguments).subList(2, arguments.length)) {
            load(files.split(","));
            System.out.println(records());
        }
    }

    private static void write(JsonNode records, File file) throws Exception {
        try (FileRecords log = FileRecords.open(file)) {
            long offset = 0;
            for (JsonNode row : records) {
                short type = MetadataRecordType.valueOf(row.get(0).asText()).id();
                short version = row.get(1).shortValue();
                var message = MetadataJsonConverters.readJson(row.get(2), type, version);
                var record = new ApiMessageAndVersion(message, version);
                var cache = new ObjectSerializationCache();
                int size = MetadataRecordSerde.INSTANCE.recordSize(record, cache);
                var value = ByteBuffer.allocate(size);
                MetadataRecordSerde.INSTANCE.write(record, cache, new ByteBufferAccessor(value));
                var stored = new SimpleRecord(value.array());
                log.append(MemoryRecords.withRecords(offset++, Compression.NONE, stored));
            }
        }
    }

    private static void load(String[] files) throws Exception {
        var loader = new MetadataBatchLoader(new LogContext(), Time.SYSTEM, (why, cause) -> {
            throw new AssertionError(why, cause);
        }, (delta, next, manifest) -> image = next, SupportedConfigChecker.TRUE);
        image = MetadataImage.EMPTY;
        loader.resetToImage(image);
        for (String file : files) {
            try (var reader = new BatchFileReader.Builder().setPath(file).build()) {
                while (reader.hasNext()) {
                    var next = reader.next();
                    if (!next.isControl()) {
                        loader.loadBatch(next.batch(), LeaderAndEpoch.UNKNOWN);
                        loader.maybeFlushBatches(LeaderAndEpoch.UNKNOWN, true);
                    }
                }
            }
        }
    }

    private static ArrayNode records() {
        var writer = new RecordListWriter();
        image.write(writer, new ImageWriterOptions.Builder(image).build());
        ArrayNode all = JSON.createArrayNode();
        for (ApiMessageAndVersion record : writer.records()) {
            var fields = MetadataJsonConverters.writeJson(record.message(), record.version());
            String type = MetadataRecordType.fromId(record.message().apiKey()).name();
            all.add(((ObjectNode) fields).put("type", type));
        }
        return all;
    }
}
