// A source connector with a secret that only its type gives away, and that its errors repeat.

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.Config;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

public class Vault extends SourceConnector {
    private Map<String, String> settings;

    @Override public String version() { return "1.0"; }
    @Override public void start(Map<String, String> given) { settings = given; }
    @Override public void stop() {}
    @Override public Class<? extends Task> taskClass() { return Reader.class; }

    @Override public ConfigDef config() {
        return new ConfigDef()
            .define("combination", Type.PASSWORD, Importance.HIGH, "Opens the vault.")
            .define("door", Type.STRING, Importance.HIGH, "The last task fails without this file.")
            .define("url", Type.STRING, "", Importance.MEDIUM, "Where the vault is.");
    }

    @Override public Config validate(Map<String, String> given) {
        Config config = super.validate(given);
        if ("wall".equals(given.get("door"))) {
            String why = given.get("combination") + " opens no wall";
            config.configValues().stream().filter(value -> value.name().equals("door"))
                .forEach(value -> value.addErrorMessage(why));
        }
        return config;
    }

    @Override public List<Map<String, String>> taskConfigs(int count) {
        List<Map<String, String>> all = new ArrayList<>();
        for (int task = 1; task <= count; task++) {
            all.add(new HashMap<>(settings));
            all.get(task - 1).put("last", String.valueOf(task == count));
        }
        return all;
    }

    public static class Reader extends SourceTask {
        @Override public String version() { return "1.0"; }
        @Override public void stop() {}

        @Override public void start(Map<String, String> given) {
            if (given.get("last").equals("true") && !Files.exists(Path.of(given.get("door")))) {
                String why = given.get("combination") + " does not open " + given.get("url");
                throw new ConnectException("The vault is closed", new IllegalStateException(why));
            }
        }

        @Override public List<SourceRecord> poll() throws InterruptedException {
            Thread.sleep(100);
            return null;
        }
    }
}
