package corelog.flink;

import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.JsonNode;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.table.catalog.DataTypeFactory;
import org.apache.flink.table.functions.ScalarFunction;
import org.apache.flink.table.types.inference.TypeInference;
import org.apache.flink.table.types.inference.TypeStrategies;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Returns a column of a view unchanged, and logs a NULL for which the record has a value. */
public final class LogMisfit extends ScalarFunction {
  private static final long serialVersionUID = 1;
  private static final Logger LOG = LoggerFactory.getLogger(LogMisfit.class);

  private final Map<String, Long> counts = new HashMap<>();

  public Object eval(Object column, String json, String topic, String... path) {
    if (column == null && json != null && hasValue(json, path)) {
      String field = "`" + String.join(".", path) + "` of `" + topic + "`";
      long count = counts.merge(field, 1L, Long::sum);
      if (Long.bitCount(count) == 1) {
        LOG.warn("{} is NULL for a value that does not fit ({} so far); `{}$raw` has the records",
            field, count, topic);
      }
    }
    return column;
  }

  private static boolean hasValue(String json, String[] path) {
    try {
      JsonNode node = JsonCodec.MAPPER.readTree(json);
      for (int at = 0; at < path.length && node.isObject(); at++) {
        node = node.path(path[at]);
      }
      return !node.isNull() && !node.isMissingNode();
    } catch (JsonProcessingException | NumberFormatException invalid) {
      return true;
    }
  }

  @Override
  public TypeInference getTypeInference(DataTypeFactory types) {
    return TypeInference.newBuilder().outputTypeStrategy(TypeStrategies.argument(0)).build();
  }
}
