package corelog.flink;

import com.google.protobuf.CodedInputStream;
import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.Descriptors.FieldDescriptor;
import com.google.protobuf.Descriptors.FieldDescriptor.JavaType;
import com.google.protobuf.DynamicMessage;
import com.google.protobuf.InvalidProtocolBufferException;
import com.google.protobuf.Message;
import java.io.IOException;
import java.io.OutputStream;
import java.util.List;
import java.util.Map;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.MapType;
import org.apache.flink.table.types.logical.RowType;

/**
 * Protobuf. A record is decoded with its own schema, and its fields are matched with the table's by
 * number. Decoding with the table's schema would cut an int64 that has become an int32.
 */
final class ProtobufCodec implements Codec {
  private final Registry registry;
  private final Descriptor own;
  private final byte[] indexes;

  ProtobufCodec(Registry registry, Registry.Version version, String message) throws IOException {
    this.registry = registry;
    own = new ProtobufFile(registry, version).message(message);
    indexes = ProtobufFile.indexes(own);
  }

  @Override
  public Reader reader(Registry.Version version) throws IOException {
    var file = new ProtobufFile(registry, version);
    return (payload, type) -> {
      var input = CodedInputStream.newInstance(payload);
      Descriptor writer = file.read(input);
      if (!writer.getFullName().equals(own.getFullName())) {
        return new OtherType(writer.getFullName());
      }
      Message message = DynamicMessage.parseFrom(writer, input);
      input.checkLastTagWas(0);
      return readMessage(message, own, type);
    };
  }

  private static Object readMessage(Message message, Descriptor reader, LogicalType type) {
    return type instanceof RowType
        ? Rows.row(type, (name, inner) -> readField(message, field(reader, name), inner))
        : Rows.scalar(Refusal.exactly(message, type, () -> ProtobufScalars.unwrap(message)), type);
  }

  private static Object readField(Message message, FieldDescriptor reader, LogicalType type) {
    FieldDescriptor writer = message.getDescriptorForType().findFieldByNumber(reader.getNumber());
    if (writer == null) {
      return readField(unknownFields(message, reader.getContainingType()), reader, type);
    }
    if (message.getUnknownFields().hasField(reader.getNumber())) {
      throw new Refusal("the record's own schema does not allow its value");
    }
    boolean hasDefault = writer.hasDefaultValue() && writer.getContainingOneof() == null
        || writer.getContainingType().getOptions().getMapEntry();
    if (writer.hasPresence() && !message.hasField(writer) && !hasDefault) {
      return null;
    }
    Object value = message.getField(writer);
    if (!writer.isRepeated() && !reader.isRepeated()) {
      return readValue(value, writer, reader, type);
    }
    List<?> all = value instanceof List<?> list ? list
        : message.hasField(writer) ? List.of(value) : List.of();
    if (type instanceof MapType && reader.isMapField() && isMessage(writer)) {
      Descriptor entry = reader.getMessageType();
      return Rows.map(type, all,
          (one, inner) -> readField((Message) one, entry.findFieldByNumber(1), inner),
          (one, inner) -> readField((Message) one, entry.findFieldByNumber(2), inner));
    }
    return Rows.array(type, all, (one, inner) -> readValue(one, writer, reader, inner));
  }

  /** A record may carry fields that its schema lacks. Otherwise this gives their defaults. */
  private static Message unknownFields(Message message, Descriptor reader) {
    try {
      var bytes = message.getUnknownFields().toByteString();
      return DynamicMessage.newBuilder(reader).mergeFrom(bytes).buildPartial();
    } catch (InvalidProtocolBufferException error) {
      throw new Refusal(error.getMessage());
    }
  }

  private static Object readValue(
      Object value, FieldDescriptor writer, FieldDescriptor reader, LogicalType type) {
    if (isMessage(writer) != isMessage(reader)) {
      throw new Refusal("it has a " + writer.getType() + " in place of a " + reader.getType());
    }
    return value instanceof Message message ? readMessage(message, reader.getMessageType(), type)
        : Rows.scalar(ProtobufScalars.plain(value, writer, reader), type);
  }

  private static boolean isMessage(FieldDescriptor field) {
    return field.getJavaType() == JavaType.MESSAGE;
  }

  private static FieldDescriptor field(Descriptor message, String name) {
    FieldDescriptor field = message.findFieldByName(name);
    if (field == null) {
      throw new Refusal(message.getFullName() + " has no field " + name);
    }
    return field;
  }

  @Override
  public void write(Object value, OutputStream out) throws IOException {
    out.write(indexes);
    message(value, own).writeTo(out);
  }

  private static Message message(Object value, Descriptor type) {
    if (value == null) {
      throw Refusal.misfit(null, type.getFullName());
    }
    Map<String, Object> fields = value instanceof Rows.Fields row ? row
        : Refusal.exactly(value, type.getFullName(), () -> ProtobufScalars.wrap(value, type));
    var builder = DynamicMessage.newBuilder(type);
    fields.forEach((name, one) -> Refusal.within(name, () -> set(builder, field(type, name), one)));
    if (!builder.isInitialized()) {
      throw new Refusal("the required fields " + builder.findInitializationErrors() + " are NULL");
    }
    return builder.build();
  }

  private static Message.Builder set(Message.Builder builder, FieldDescriptor field, Object value) {
    boolean isEntry = field.getContainingType().getOptions().getMapEntry();
    if (value == null && (field.hasPresence() || field.isRepeated()) && !isEntry) {
      return builder;
    }
    var oneof = field.getContainingOneof();
    if (oneof != null && builder.hasOneof(oneof)) {
      throw new Refusal("only one field of the oneof " + oneof.getName() + " may have a value");
    }
    if (!field.isRepeated()) {
      return builder.setField(field, element(value, field));
    }
    if (field.isMapField() && value instanceof Map<?, ?> map) {
      map.forEach((key, one) -> {
        var entry = new Rows.Fields();
        entry.put("key", key);
        entry.put("value", one);
        builder.addRepeatedField(field, element(entry, field));
      });
    } else {
      List<?> all = Refusal.exactly(value, "a repeated field", () -> (List<?>) value);
      all.forEach(one -> builder.addRepeatedField(field, element(one, field)));
    }
    return builder;
  }

  private static Object element(Object value, FieldDescriptor field) {
    if (value == null) {
      throw new Refusal("Protobuf cannot store NULL here; use COALESCE, or an optional field");
    }
    return isMessage(field) ? message(value, field.getMessageType())
        : ProtobufScalars.datum(value, field);
  }
}
