import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyQueryMetadata;
import org.apache.kafka.streams.StoreQueryParameters;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsException;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.HostInfo;
import org.apache.kafka.streams.state.QueryableStoreTypes;

/**
 * Counts the values of a topic, and serves interactive queries: for each word on its standard input
 * it prints [port of the active instance, ports of the standbys, its own count] as JSON. It closes
 * at the end of its input. Arguments: a file of properties, and the topic.
 */
public final class Queries {
    private static final String STORE = "counts";

    public static void main(String[] arguments) throws Exception {
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(arguments[1], Consumed.with(Serdes.String(), Serdes.String()))
            .groupBy((key, word) -> word, Grouped.with(Serdes.String(), Serdes.String()))
            .count(Materialized.as(STORE));
        Properties settings = Utils.loadProps(arguments[0]);
        try (KafkaStreams streams = new KafkaStreams(builder.build(), settings)) {
            streams.setUncaughtExceptionHandler(error -> {
                error.printStackTrace();
                Runtime.getRuntime().halt(1);
                return null;
            });
            streams.start();
            new BufferedReader(new InputStreamReader(System.in)).lines()
                .forEach(word -> System.out.println(query(streams, word)));
        }
    }

    private static String query(KafkaStreams streams, String word) {
        try {
            KeyQueryMetadata where =
                streams.queryMetadataForKey(STORE, word, Serdes.String().serializer());
            if (where == null || where.equals(KeyQueryMetadata.NOT_AVAILABLE)) {
                return "null";
            }
            List<Integer> standbys = where.standbyHosts().stream().map(HostInfo::port).toList();
            Long count = streams.store(StoreQueryParameters
                .fromNameAndType(STORE, QueryableStoreTypes.<String, Long>keyValueStore())
                .enableStaleStores()).get(word);
            return "[" + where.activeHost().port() + ", " + standbys + ", " + count + "]";
        } catch (StreamsException rebalancing) {
            return "null";
        }
    }
}
