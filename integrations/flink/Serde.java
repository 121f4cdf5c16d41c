package corelog.flink;

import java.io.ByteArrayOutputStream;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.Map;
import java.util.UUID;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.ValidationException;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.RowType;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Rows to and from the keys or the values of a topic, in Confluent's framing. */
final class Serde implements DeserializationSchema<RowData>, SerializationSchema<RowData> {
  private static final long serialVersionUID = 1;
  private static final Logger LOG = LoggerFactory.getLogger(Serde.class);
  private static final int ID_BYTES = 5;
  private static final int GUID_BYTES = 17;
  private static final int CACHED_SCHEMAS = 1000;

  private final Configuration options;
  private final boolean isKey;
  private final boolean isSingle;
  private final RowType columns;
  private final TypeInformation<RowData> produced;

  private transient Registry registry;
  private transient Registry.Version own;
  private transient Codec codec;
  private transient Map<Object, Codec.Reader> readers;

  Serde(Configuration options, boolean isKey, RowType columns, TypeInformation<RowData> produced) {
    this.options = options;
    this.isKey = isKey;
    this.isSingle = options.get(RegistryFormat.SINGLE_COLUMN);
    this.columns = columns;
    this.produced = produced;
    if (isSingle && columns.getFieldCount() != 1) {
      throw new ValidationException("'single-column' does not fit " + columns.getFieldNames());
    }
  }

  @Override
  public void open(DeserializationSchema.InitializationContext context) {
    try {
      load();
    } catch (IOException | RuntimeException error) {
      throw failure("read", error);
    }
  }

  @Override
  public void open(SerializationSchema.InitializationContext context) {
    try {
      load();
      if (own.hasRules()) {
        throw new Refusal("its schema has rules, such as for encryption, which this format does "
            + "not run; write to a topic whose schema has none");
      }
    } catch (IOException | RuntimeException error) {
      throw failure("write", error);
    }
  }

  private void load() throws IOException {
    registry = new Registry(options);
    own = registry.byId(options.get(RegistryFormat.ID));
    readers = new HashMap<>();
    String message = options.get(RegistryFormat.MESSAGE);
    if (message != null && !own.type().equals("PROTOBUF")) {
      throw new IOException("'message' is for Protobuf, and the schema is " + own.type());
    }
    codec = switch (own.type()) {
      case "AVRO" -> new AvroCodec(registry, own, options.get(RegistryFormat.SKIP_OTHER_TYPES));
      case "PROTOBUF" -> new ProtobufCodec(registry, own, message);
      case "JSON" -> new JsonCodec(registry, own, options.get(RegistryFormat.QUOTE_MIXED));
      default -> throw new IOException("unknown schema type " + own.type());
    };
  }

  /** A tombstone is no row. A missing key must be a row, or the connector drops the record. */
  @Override
  public RowData deserialize(byte[] bytes) {
    try {
      Object value = bytes == null ? null : read(ByteBuffer.wrap(bytes));
      if (value instanceof Codec.OtherType other) {
        if (options.get(RegistryFormat.SKIP_OTHER_TYPES)) {
          return null;
        }
        throw new Refusal("it has the type " + other.name() + ", which is not the table's; "
            + "'skip-other-types' skips such records");
      }
      if (bytes == null && !isKey) {
        return null;
      }
      return isSingle || value == null ? Rows.row(columns, (name, type) -> value) : (RowData) value;
    } catch (IOException | RuntimeException error) {
      // A registry that does not answer is no fault of the record.
      boolean isBad = error instanceof Refusal || error instanceof FileNotFoundException;
      if (isBad && options.get(RegistryFormat.SKIP_ERRORS)) {
        LOG.warn("skipped a record of `{}`: {}", options.get(RegistryFormat.SUBJECT),
            Refusal.reason(error));
        return null;
      }
      String remedy = isBad ? Refusal.remedy((isKey ? "key" : "value") + ".corelog-registry") : "";
      throw Refusal.ofJob("read", options.get(RegistryFormat.SUBJECT), error, remedy);
    }
  }

  private Object read(ByteBuffer bytes) throws IOException {
    Object id;
    if (bytes.remaining() >= ID_BYTES && bytes.get(0) == 0) {
      id = bytes.position(1).getInt();
    } else if (bytes.remaining() >= GUID_BYTES && bytes.get(0) == 1) {
      id = new UUID(bytes.position(1).getLong(), bytes.getLong());
    } else if (codec instanceof JsonCodec) {
      id = own.id();
    } else {
      throw new Refusal("it does not start with a schema id, and a format cannot see headers");
    }
    Codec.Reader reader = readers.get(id);
    if (reader == null) {
      var writer = id instanceof UUID guid ? registry.byGuid(guid) : registry.byId((Integer) id);
      if (!writer.type().equals(own.type())) {
        throw new Refusal("its schema " + id + " is " + writer.type() + ", not " + own.type());
      }
      if (readers.size() == CACHED_SCHEMAS) {
        readers.clear();
      }
      reader = codec.reader(writer);
      readers.put(id, reader);
    }
    try {
      return reader.read(bytes, isSingle ? columns.getTypeAt(0) : columns);
    } catch (IOException | RuntimeException | StackOverflowError error) {
      throw new Refusal(Refusal.reason(error) + " (schema " + id + ")");
    }
  }

  @Override
  public byte[] serialize(RowData row) {
    try {
      Rows.Fields fields = Rows.fields(row, columns);
      Object value = isSingle ? fields.values().iterator().next() : fields;
      if (isKey && value == null) {
        return null;
      }
      var out = new ByteArrayOutputStream();
      out.write(ByteBuffer.allocate(ID_BYTES).putInt(1, own.id()).array());
      codec.write(value, out);
      return out.toByteArray();
    } catch (IOException | RuntimeException error) {
      throw failure("write", error);
    }
  }

  private RuntimeException failure(String verb, Exception error) {
    return Refusal.ofJob(verb, options.get(RegistryFormat.SUBJECT), error, "");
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
