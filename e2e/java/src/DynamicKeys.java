import java.util.Map;
import java.util.TreeMap;

/** Prints the broker configurations that the documentation of this Kafka release marks as "cluster-wide". */
public final class DynamicKeys {
    public static void main(String[] args) throws ReflectiveOperationException {
        for (Map.Entry<?, ?> entry : new TreeMap<>(updateModes()).entrySet()) {
            if (entry.getValue().equals("cluster-wide")) {
                System.out.println(entry.getKey());
            }
        }
    }

    /** Before 4.3, the method belongs to a Scala object. */
    private static Map<?, ?> updateModes() throws ReflectiveOperationException {
        try {
            Class<?> owner = Class.forName("org.apache.kafka.server.config.DynamicBrokerConfig");
            return (Map<?, ?>) owner.getMethod("dynamicConfigUpdateModes").invoke(null);
        } catch (ClassNotFoundException older) {
            Class<?> owner = Class.forName("kafka.server.DynamicBrokerConfig$");
            return (Map<?, ?>) owner.getMethod("dynamicConfigUpdateModes").invoke(owner.getField("MODULE$").get(null));
        }
    }
}
