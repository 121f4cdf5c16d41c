package corelog.flink;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.math.BigDecimal;
import java.util.HexFormat;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.utils.LogicalTypeParser;

/**
 * Runs the formats without a job: reads `record` with `source`, or else as plain JSON, and writes
 * it with `sink`.
 */
public final class Convert {
  public static void main(String[] arguments) throws Exception {
    var lines = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = lines.readLine()) != null; ) {
      JsonNode request = JsonCodec.MAPPER.readTree(line);
      var response = JsonCodec.MAPPER.createObjectNode();
      var result = response.putObject("ok");
      var type = (RowType) LogicalTypeParser.parse(
          request.get("type").asText(), Convert.class.getClassLoader());
      try {
        DeserializationSchema<RowData> source = request.hasNonNull("source")
            ? serde(request.get("source"), type) : new JsonFormat.Decoder("t", false, type, null);
        source.open(null);
        RowData row = source.deserialize(HexFormat.of().parseHex(request.get("record").asText()));
        result.put("shown", row == null ? "no row" : shown(Rows.fields(row, type).get("v")));
        if (request.hasNonNull("sink")) {
          Serde sink = serde(request.get("sink"), type);
          sink.open((SerializationSchema.InitializationContext) null);
          result.put("record", HexFormat.of().formatHex(sink.serialize(row)));
        }
      } catch (Refusal error) {
        error.printStackTrace();
        result.put("refusal", error.getMessage());
      }
      System.out.println(response);
    }
  }

  private static Serde serde(JsonNode given, RowType type) {
    var options = new Configuration();
    given.properties().forEach(one -> options.setString(one.getKey(), one.getValue().asText()));
    return new Serde(options, false, type, null);
  }

  private static String shown(Object value) {
    return value instanceof byte[] bytes ? HexFormat.of().formatHex(bytes)
        : value instanceof BigDecimal number ? number.toPlainString() : String.valueOf(value);
  }
}
