import java.io.FileInputStream;
import java.io.InputStream;
import java.util.Properties;
import java.util.concurrent.ExecutionException;

import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Writes one record to each of the topics table-0, table-1 and so on. It retries each until it has the permission, so Kafka
 * creates the topic for it as soon as an ACL allows that.
 *
 * <pre>
 * RetryingProducer CLIENT_PROPERTIES TOPICS    prints "denied TOPIC" at the first failure, and "written TOPIC"
 * </pre>
 */
public final class RetryingProducer {
    private RetryingProducer() {
    }

    public static void main(String[] args) throws Exception {
        Properties properties = new Properties();
        try (InputStream file = new FileInputStream(args[0])) {
            properties.load(file);
        }
        properties.put("retry.backoff.ms", "10");
        properties.put("retry.backoff.max.ms", "10");
        // A producer id needs a permission to write, which this client does not have at first.
        properties.put("enable.idempotence", "false");

        StringSerializer serializer = new StringSerializer();
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(properties, serializer, serializer)) {
            for (int number = 0; number < Integer.parseInt(args[1]); number++) {
                write(producer, "table-" + number);
            }
        }
    }

    private static void write(KafkaProducer<String, String> producer, String topic) throws InterruptedException {
        for (boolean isFirst = true; ; isFirst = false) {
            try {
                producer.send(new ProducerRecord<>(topic, "key", "value")).get();
                System.out.println("written " + topic);
                return;
            } catch (ExecutionException denied) {
                if (isFirst) {
                    System.out.println("denied " + topic);
                }
            }
        }
    }
}
