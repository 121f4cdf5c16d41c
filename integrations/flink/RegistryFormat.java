package corelog.flink;

import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.ConfigOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.table.api.ValidationException;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.format.DecodingFormat;
import org.apache.flink.table.connector.format.EncodingFormat;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.factories.DeserializationFormatFactory;
import org.apache.flink.table.factories.DynamicTableFactory;
import org.apache.flink.table.factories.FactoryUtil;
import org.apache.flink.table.factories.SerializationFormatFactory;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.RowType;

/** The format `corelog-registry` and its options, which docs/sql.md describes. */
public final class RegistryFormat
    implements DeserializationFormatFactory, SerializationFormatFactory {
  static final ConfigOption<String> URL = text("url");
  static final ConfigOption<String> SUBJECT = text("subject");
  static final ConfigOption<Integer> ID = ConfigOptions.key("id").intType().noDefaultValue();
  static final ConfigOption<String> MESSAGE = text("message");
  static final ConfigOption<Boolean> SINGLE_COLUMN = flag("single-column");
  static final ConfigOption<Boolean> SKIP_OTHER_TYPES = flag("skip-other-types");
  static final ConfigOption<Boolean> SKIP_ERRORS = flag("skip-errors");
  static final ConfigOption<Boolean> QUOTE_MIXED = flag("quote-mixed");
  static final ConfigOption<String> USER_INFO = text("basic-auth.user-info");
  static final ConfigOption<String> TOKEN = text("bearer-auth.token");
  static final ConfigOption<Map<String, String>> SSL =
      ConfigOptions.key("ssl").mapType().defaultValue(Map.of());

  private static ConfigOption<String> text(String name) {
    return ConfigOptions.key(name).stringType().noDefaultValue();
  }

  private static ConfigOption<Boolean> flag(String name) {
    return ConfigOptions.key(name).booleanType().defaultValue(false);
  }

  @Override
  public String factoryIdentifier() {
    return "corelog-registry";
  }

  @Override
  public Set<ConfigOption<?>> requiredOptions() {
    return Set.of(URL, SUBJECT);
  }

  @Override
  public Set<ConfigOption<?>> optionalOptions() {
    return Set.of(ID, MESSAGE, SINGLE_COLUMN, SKIP_OTHER_TYPES, SKIP_ERRORS, QUOTE_MIXED,
        USER_INFO, TOKEN, SSL);
  }

  @Override
  public DecodingFormat<DeserializationSchema<RowData>> createDecodingFormat(
      DynamicTableFactory.Context table, ReadableConfig options) {
    return part(table, options);
  }

  @Override
  public EncodingFormat<SerializationSchema<RowData>> createEncodingFormat(
      DynamicTableFactory.Context table, ReadableConfig options) {
    return part(table, options);
  }

  /** Flink does not tell a format whether it serves the keys. Only the options show that. */
  private Part part(DynamicTableFactory.Context table, ReadableConfig options) {
    FactoryUtil.validateFactoryOptions(this, options);
    Map<String, String> own = options.toMap();
    boolean isKey = own.equals(optionsOf(table, "key."));
    if (isKey && (own.equals(optionsOf(table, "value.")) || own.equals(optionsOf(table, "")))) {
      throw new ValidationException("give the key and the value different subjects");
    }
    return new Part(Configuration.fromMap(own), isKey);
  }

  private Map<String, String> optionsOf(DynamicTableFactory.Context table, String part) {
    String prefix = part + factoryIdentifier() + ".";
    var options = new HashMap<String, String>();
    table.getCatalogTable().getOptions().forEach((name, value) -> {
      if (name.startsWith(prefix)) {
        options.put(name.substring(prefix.length()), value);
      }
    });
    return options;
  }

  private record Part(Configuration options, boolean isKey) implements
      DecodingFormat<DeserializationSchema<RowData>>, EncodingFormat<SerializationSchema<RowData>> {
    @Override
    public Serde createRuntimeDecoder(DynamicTableSource.Context context, DataType type) {
      var columns = (RowType) type.getLogicalType();
      return new Serde(options, isKey, columns, context.createTypeInformation(type));
    }

    @Override
    public Serde createRuntimeEncoder(DynamicTableSink.Context context, DataType type) {
      return new Serde(options, isKey, (RowType) type.getLogicalType(), null);
    }

    @Override
    public ChangelogMode getChangelogMode() {
      return ChangelogMode.insertOnly();
    }
  }
}
