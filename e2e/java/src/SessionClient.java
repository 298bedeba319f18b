import java.io.FileReader;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.Metric;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Consumes a topic in a group, until the first error. With {@code produce}, it also writes to the topic, without retries.
 *
 * <p>Arguments: the file with its properties, the topic, and {@code consume} or {@code produce}. After each poll it
 * prints the records that it has read, and its reauthentications.
 */
public final class SessionClient {
    public static void main(String[] args) throws Exception {
        Properties properties = new Properties();
        try (FileReader file = new FileReader(args[0])) {
            properties.load(file);
        }
        properties.put("auto.offset.reset", "earliest");
        properties.put("retries", "0");
        properties.put("enable.idempotence", "false");

        var consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer());
        var producer = args[2].equals("produce")
                ? new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer())
                : null;
        consumer.subscribe(List.of(args[1]));
        for (long records = 0; ; ) {
            records += consumer.poll(Duration.ofMillis(200)).count();
            long reauthentications = reauthentications(consumer.metrics());
            if (producer != null) {
                producer.send(new ProducerRecord<>(args[1], "from Java")).get();
                reauthentications = Math.min(reauthentications, reauthentications(producer.metrics()));
                // Without a pause, the next poll would return this record at once.
                Thread.sleep(200);
            }
            System.out.println("progress " + records + " " + reauthentications);
        }
    }

    private static long reauthentications(Map<MetricName, ? extends Metric> metrics) {
        return metrics.values().stream()
                .filter(metric -> metric.metricName().name().equals("successful-reauthentication-total"))
                .mapToLong(metric -> ((Number) metric.metricValue()).longValue())
                .sum();
    }
}
