import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Kafka's producer with its default settings. For each partition a thread sends one record after
 * the other, and prints the partition, the time of the send and that of the acknowledgement.
 *
 * <p>The arguments are the bootstrap servers, the topic, its partitions, and the pause in ms.
 */
public final class DefaultProducer {
    public static void main(String[] arguments) {
        var bytes = new ByteArraySerializer();
        var producer = new KafkaProducer<>(Map.of("bootstrap.servers", arguments[0]), bytes, bytes);
        long pause = Long.parseLong(arguments[3]);
        for (int index = 0; index < Integer.parseInt(arguments[2]); index++) {
            var record = new ProducerRecord<byte[], byte[]>(arguments[1], index, null, new byte[100]);
            new Thread(() -> repeat(producer, record, pause)).start();
        }
    }

    private static void repeat(
            KafkaProducer<byte[], byte[]> producer, ProducerRecord<byte[], byte[]> record, long pause) {
        try {
            while (true) {
                long sent = System.nanoTime();
                producer.send(record).get();
                System.out.println(record.partition() + " " + sent + " " + System.nanoTime());
                Thread.sleep(pause);
            }
        } catch (Exception failure) {
            failure.printStackTrace();
            System.exit(1);
        }
    }
}
