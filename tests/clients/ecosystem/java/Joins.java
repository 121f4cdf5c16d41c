import java.time.Duration;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.ValueJoiner;

/**
 * Joins orders, whose values name customers, in four ways, each into a topic of its own.
 * Argument: a file of properties.
 */
public final class Joins {
    public static void main(String[] arguments) throws Exception {
        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> orders = builder.stream("orders");
        KStream<String, String> receipts = builder.stream("receipts");
        KTable<String, String> customers = builder.table("customers");
        KTable<String, String> states = builder.table("states");
        var cities = builder.<String, String>globalTable("cities");
        ValueJoiner<String, String, String> both = (left, right) -> left + "+" + right;
        var near = JoinWindows.ofTimeDifferenceAndGrace(Duration.ofSeconds(5), Duration.ofDays(1));

        orders.join(receipts, both, near).to("with-receipts");
        orders.join(states, both).to("with-states");
        orders.join(cities, (order, customer) -> customer, both).to("with-cities");
        orders.toTable().join(customers, name -> name, both).toStream().to("with-customers");
        new KafkaStreams(builder.build(), Utils.loadProps(arguments[0])).start();
    }
}
