import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.connect.json.JsonDeserializer;
import org.apache.kafka.connect.json.JsonSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.processor.StandbyUpdateListener;
import org.apache.kafka.streams.processor.TaskId;
import org.apache.kafka.streams.state.Stores;

/**
 * Keeps each customer's total in RocksDB, and writes it for every order. Prints what its standby
 * tasks do. Argument: a file of properties.
 */
public final class Totals implements StandbyUpdateListener {
    public static void main(String[] arguments) throws Exception {
        var json = Serdes.serdeFrom(new JsonSerializer(), new JsonDeserializer());
        var store = Materialized.<String, JsonNode>as(Stores.persistentKeyValueStore("sums"))
            .withValueSerde(json)
            .withCachingDisabled();
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream("orders", Consumed.with(Serdes.String(), json))
            .groupByKey()
            .aggregate(JsonNodeFactory.instance::objectNode, Totals::add, store)
            .toStream()
            .to("totals");
        KafkaStreams streams = new KafkaStreams(builder.build(), Utils.loadProps(arguments[0]));
        streams.setStandbyUpdateListener(new Totals());
        streams.start();
    }

    private static JsonNode add(String customer, JsonNode order, JsonNode last) {
        return JsonNodeFactory.instance.objectNode()
            .put("id", order.get("id").asLong())
            .put("total", last.path("total").asLong() + order.get("amount").asLong());
    }

    @Override
    public void onUpdateStart(TopicPartition changelog, String store, long offset) {}

    @Override
    public void onBatchLoaded(
            TopicPartition changelog, String store, TaskId task, long offset, long size, long end) {
        System.out.println("standby LOADED " + changelog + " " + offset);
    }

    @Override
    public void onUpdateSuspended(
            TopicPartition changelog, String store, long offset, long end, SuspendReason reason) {
        System.out.println("standby " + reason + " " + changelog + " " + offset);
    }
}
