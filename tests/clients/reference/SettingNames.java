import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.server.config.AbstractKafkaConfig;
import org.apache.kafka.server.config.DynamicBrokerConfig;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Prints each setting of Kafka's brokers and topics: its kind, its name and its default. */
public final class SettingNames {
    private SettingNames() {}

    public static void main(String[] arguments) {
        for (var key : AbstractKafkaConfig.CONFIG_DEF.configKeys().values()) {
            print(DynamicBrokerConfig.ALL_DYNAMIC_CONFIGS.contains(key.name) ? "dynamic" : "static",
                key);
        }
        for (var key : LogConfig.configKeys().values()) {
            print(key.internalConfig ? "internal" : "topic", key);
        }
    }

    private static void print(String kind, ConfigDef.ConfigKey key) {
        var value = key.hasDefault() ? ConfigDef.convertToString(key.defaultValue, key.type) : null;
        System.out.println(kind + " " + key.name + " " + (value == null ? "" : value));
    }
}
