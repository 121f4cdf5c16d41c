import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The adapter of tests/clients/security, whose logins.py describes the request. */
public final class Logins {
    private static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] none) throws Exception {
        BufferedReader requests = new BufferedReader(new InputStreamReader(System.in));
        for (String line = requests.readLine(); line != null; line = requests.readLine()) {
            Object reply;
            try {
                reply = Map.of("ok", login(JSON.readTree(line).get("login")));
            } catch (Exception error) {
                StringBuilder causes = new StringBuilder();
                for (Throwable cause = error; cause != null; cause = cause.getCause()) {
                    causes.append(cause).append(". ");
                }
                reply = Map.of("error", causes.toString());
            }
            System.out.println(JSON.writeValueAsString(reply));
        }
        Runtime.getRuntime().halt(0);
    }

    private static long login(JsonNode request) throws Exception {
        Map<String, Object> settings = new HashMap<>();
        request.get("java").properties()
            .forEach(setting -> settings.put(setting.getKey(), setting.getValue().asText()));
        settings.put("bootstrap.servers", request.get("bootstrap").asText());
        settings.put("fetch.max.wait.ms", "10");
        String topic = request.get("topic").asText();
        String value = request.get("value").asText();
        long offset = -1;
        StringSerializer encoder = new StringSerializer();
        try (var producer = new KafkaProducer<>(settings, encoder, encoder)) {
            for (int sent = 0; sent < request.get("records").asInt(); sent++) {
                Thread.sleep(request.get("pause_ms").asLong());
                offset = producer.send(new ProducerRecord<>(topic, value)).get().offset();
            }
        }
        StringDeserializer decoder = new StringDeserializer();
        try (var consumer = new KafkaConsumer<>(settings, decoder, decoder)) {
            TopicPartition partition = new TopicPartition(topic, 0);
            consumer.assign(List.of(partition));
            consumer.seek(partition, offset);
            ConsumerRecords<String, String> found = consumer.poll(Duration.ofSeconds(50));
            if (!found.iterator().next().value().equals(value)) {
                throw new IllegalStateException("another record was read than was written");
            }
        }
        return offset;
    }
}
