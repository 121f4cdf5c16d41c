import com.fasterxml.jackson.databind.JsonNode;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ProducerFencedException;

/** Members of groups that copy a topic: what is written and what was read is one transaction. */
final class Copiers {
    private record Copier(
        KafkaConsumer<byte[], byte[]> consumer, KafkaProducer<byte[], byte[]> producer,
        String target) {

        int copy(long waitMs, boolean commit, boolean rewinds) {
            ConsumerRecords<byte[], byte[]> records = poll(waitMs);
            if (records.isEmpty()) {
                return 0;
            }
            producer.beginTransaction();
            boolean sent = send(records);
            if (sent && commit) {
                producer.commitTransaction();
            } else {
                producer.abortTransaction();
                if (rewinds) {
                    records.partitions().forEach(
                        place -> consumer.seek(place, records.records(place).get(0).offset()));
                } else {
                    goBack();
                }
            }
            return sent ? records.count() : 0;
        }

        private ConsumerRecords<byte[], byte[]> poll(long waitMs) {
            long deadline = System.currentTimeMillis() + waitMs;
            ConsumerRecords<byte[], byte[]> records = consumer.poll(Records.POLL);
            while (records.isEmpty() && System.currentTimeMillis() < deadline) {
                records = consumer.poll(Records.POLL);
            }
            return records;
        }

        /** False when the transaction can only be aborted, as after a rebalance. */
        private boolean send(ConsumerRecords<byte[], byte[]> records) {
            Map<TopicPartition, OffsetAndMetadata> next = new HashMap<>();
            try {
                for (ConsumerRecord<byte[], byte[]> record : records) {
                    producer.send(new ProducerRecord<>(
                        target, record.partition(), record.key(), record.value()));
                    next.put(
                        new TopicPartition(record.topic(), record.partition()),
                        new OffsetAndMetadata(record.offset() + 1));
                }
                producer.sendOffsetsToTransaction(next, consumer.groupMetadata());
                return true;
            } catch (ProducerFencedException error) {
                throw error;
            } catch (KafkaException error) {
                System.err.println(error);
                return false;
            }
        }

        private void goBack() {
            consumer.committed(consumer.assignment()).forEach((place, committed) -> {
                if (committed == null) {
                    consumer.seekToBeginning(List.of(place));
                } else {
                    consumer.seek(place, committed.offset());
                }
            });
        }
    }

    private final Records clients;
    private final Map<String, Copier> copiers = new HashMap<>();

    Copiers(Records clients) {
        this.clients = clients;
    }

    Object open(JsonNode request) {
        Map<String, Object> settings = Groups.settings(request);
        settings.put("isolation.level", "read_committed");
        settings.put("max.poll.records", request.get("count").asInt());
        // First of all it ends what another one has left open, whose offsets are not known yet.
        KafkaProducer<byte[], byte[]> producer = Transactions.producer(clients, request);
        KafkaConsumer<byte[], byte[]> consumer = clients.consumer(settings);
        consumer.subscribe(List.of(request.get("topics").get(0).asText()));
        copiers.put(request.get("id").asText(), new Copier(
            consumer, producer, request.get("target").asText()));
        return null;
    }

    int copy(JsonNode request) {
        return copiers.get(request.get("id").asText())
            .copy(request.get("ms").asLong(), request.get("commit").asBoolean(),
                request.path("rewinds").asBoolean());
    }

    Object close(JsonNode request) {
        Copier copier = copiers.remove(request.get("id").asText());
        copier.producer.close();
        copier.consumer.close();
        return null;
    }
}
