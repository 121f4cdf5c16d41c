package corelog.flink;

import java.io.IOException;
import java.util.Map;
import java.util.Set;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.format.DecodingFormat;
import org.apache.flink.table.connector.format.EncodingFormat;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.factories.DeserializationFormatFactory;
import org.apache.flink.table.factories.DynamicTableFactory;
import org.apache.flink.table.factories.FactoryUtil;
import org.apache.flink.table.factories.SerializationFormatFactory;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.RowType;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The format `corelog-json`, for JSON without a schema. It writes with Flink's `json` format, but
 * that one would read 19.99 as the integer 19, and "yes" as FALSE.
 */
public final class JsonFormat implements DeserializationFormatFactory, SerializationFormatFactory {
  private static final Logger LOG = LoggerFactory.getLogger(JsonFormat.class);
  private static final String NAME = "corelog-json";

  @Override
  public String factoryIdentifier() {
    return NAME;
  }

  @Override
  public Set<ConfigOption<?>> requiredOptions() {
    return Set.of();
  }

  @Override
  public Set<ConfigOption<?>> optionalOptions() {
    return Set.of(RegistryFormat.SKIP_ERRORS);
  }

  @Override
  public DecodingFormat<DeserializationSchema<RowData>> createDecodingFormat(
      DynamicTableFactory.Context table, ReadableConfig options) {
    FactoryUtil.validateFactoryOptions(this, options);
    return new Decoding(
        table.getObjectIdentifier().getObjectName(), options.get(RegistryFormat.SKIP_ERRORS));
  }

  @Override
  public EncodingFormat<SerializationSchema<RowData>> createEncodingFormat(
      DynamicTableFactory.Context table, ReadableConfig options) {
    FactoryUtil.validateFactoryOptions(this, options);
    return FactoryUtil
        .discoverFactory(table.getClassLoader(), SerializationFormatFactory.class, "json")
        .createEncodingFormat(
            table, Configuration.fromMap(Map.of("timestamp-format.standard", "ISO-8601")));
  }

  private record Decoding(String table, boolean skipsErrors)
      implements DecodingFormat<DeserializationSchema<RowData>> {
    @Override
    public Decoder createRuntimeDecoder(DynamicTableSource.Context context, DataType type) {
      var columns = (RowType) type.getLogicalType();
      return new Decoder(table, skipsErrors, columns, context.createTypeInformation(type));
    }

    @Override
    public ChangelogMode getChangelogMode() {
      return ChangelogMode.insertOnly();
    }
  }

  static final class Decoder implements DeserializationSchema<RowData> {
    private static final long serialVersionUID = 1;

    private final String table;
    private final boolean skipsErrors;
    private final RowType columns;
    private final TypeInformation<RowData> produced;
    private transient JsonCodec codec;

    Decoder(String table, boolean skipsErrors, RowType columns, TypeInformation<RowData> produced) {
      this.table = table;
      this.skipsErrors = skipsErrors;
      this.columns = columns;
      this.produced = produced;
    }

    @Override
    public void open(InitializationContext context) {
      codec = new JsonCodec();
    }

    /** A tombstone is no row. */
    @Override
    public RowData deserialize(byte[] bytes) {
      if (bytes == null) {
        return null;
      }
      try {
        Object row = codec.read(bytes, columns);
        return row == null ? Rows.row(columns, (name, type) -> null) : (RowData) row;
      } catch (IOException | RuntimeException | StackOverflowError error) {
        if (skipsErrors) {
          LOG.warn("skipped a record of `{}`: {}", table, Refusal.reason(error));
          return null;
        }
        throw Refusal.ofJob("read", table, error, Refusal.remedy("value." + NAME));
      }
    }

    @Override
    public boolean isEndOfStream(RowData row) {
      return false;
    }

    @Override
    public TypeInformation<RowData> getProducedType() {
      return produced;
    }
  }
}
