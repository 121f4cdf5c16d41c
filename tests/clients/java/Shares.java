import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** The operations of KafkaShareConsumer. */
final class Shares {
    private static final Duration COMMIT = Duration.ofSeconds(30);

    private final String bootstrap;
    private final Map<String, KafkaShareConsumer<byte[], byte[]>> workers = new HashMap<>();
    private final Map<String, List<ConsumerRecord<byte[], byte[]>>> polled = new HashMap<>();

    Shares(String bootstrap) {
        this.bootstrap = bootstrap;
    }

    Object open(JsonNode request) {
        String id = request.get("id").asText();
        Map<String, Object> settings = Records.connecting(bootstrap, Map.of(
            "group.id", request.get("group").asText(), "client.id", id,
            "share.acknowledgement.mode",
            request.get("explicit").asBoolean() ? "explicit" : "implicit"));
        if (request.get("exactly").asInt() > 0) {
            settings.put("share.acquire.mode", "record_limit");
            settings.put("max.poll.records", request.get("exactly").asInt());
        }
        List<String> topics = new ArrayList<>();
        request.get("topics").forEach(topic -> topics.add(topic.asText()));
        ByteArrayDeserializer bytes = new ByteArrayDeserializer();
        workers.put(id, new KafkaShareConsumer<>(settings, bytes, bytes));
        workers.get(id).subscribe(topics);
        return null;
    }

    List<List<Object>> poll(JsonNode request) {
        String id = request.get("id").asText();
        List<ConsumerRecord<byte[], byte[]>> records = new ArrayList<>();
        workers.get(id).poll(Duration.ofMillis(request.get("ms").asLong())).forEach(records::add);
        polled.put(id, records);
        return records.stream().map(one -> List.<Object>of(
            one.partition(), one.offset(), one.deliveryCount().orElseThrow(),
            new String(one.key(), UTF_8))).toList();
    }

    List<Integer> acknowledge(JsonNode request) {
        String id = request.get("id").asText();
        List<ConsumerRecord<byte[], byte[]>> records = polled.remove(id);
        JsonNode types = request.get("types");
        for (int index = 0; index < types.size(); index++) {
            String name = types.get(index).asText().toUpperCase(Locale.ROOT);
            workers.get(id).acknowledge(records.get(index), AcknowledgeType.valueOf(name));
        }
        return workers.get(id).commitSync(COMMIT).entrySet().stream()
            .filter(result -> result.getValue().isEmpty())
            .map(result -> result.getKey().partition()).toList();
    }

    Object close(JsonNode request) {
        workers.remove(request.get("id").asText()).close();
        return null;
    }
}
