import java.util.Properties;

import kafka.server.KafkaConfig;
import org.apache.kafka.common.utils.Utils;

/**
 * Prints what Kafka keeps with each properties file in the arguments: the retention in milliseconds and in bytes, the
 * retention of offsets in minutes, and the cleanup policy.
 */
public final class RetentionOracle {
    private RetentionOracle() {
    }

    public static void main(String[] files) throws Exception {
        for (String file : files) {
            Properties properties = Utils.loadProps(file);
            KafkaConfig config = KafkaConfig.fromProps(properties, false);
            System.out.println(String.join(" ",
                String.valueOf(config.logRetentionTimeMillis()),
                String.valueOf(config.getLong("log.retention.bytes")),
                String.valueOf(config.getInt("offsets.retention.minutes")),
                String.join(",", config.getList("log.cleanup.policy"))));
        }
    }
}
