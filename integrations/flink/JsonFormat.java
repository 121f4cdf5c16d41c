package corelog.flink;

import java.io.IOException;
import java.util.Set;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.ReadableConfig;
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
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The format `corelog-json`, for JSON without a schema. Flink's `json` format would read 19.99 as
 * the integer 19 and "yes" as FALSE, and write a TIME without its milliseconds.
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
    return new Encoding(table.getObjectIdentifier().getObjectName());
  }

  private record Encoding(String table) implements EncodingFormat<SerializationSchema<RowData>> {
    @Override
    public Encoder createRuntimeEncoder(DynamicTableSink.Context context, DataType type) {
      return new Encoder(table, (RowType) type.getLogicalType());
    }

    @Override
    public ChangelogMode getChangelogMode() {
      return ChangelogMode.insertOnly();
    }
  }

  private record Encoder(String table, RowType columns) implements SerializationSchema<RowData> {
    @Override
    public byte[] serialize(RowData row) {
      try {
        return JsonCodec.MAPPER.writeValueAsBytes(JsonCodec.plain(Rows.fields(row, columns)));
      } catch (IOException | RuntimeException error) {
        throw Refusal.ofJob("write", table, error, "");
      }
    }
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
