package corelog.flink;

import java.io.EOFException;
import java.io.IOException;
import java.io.OutputStream;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.avro.NameValidator;
import org.apache.avro.Schema;
import org.apache.avro.Schema.Type;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.EncoderFactory;
import org.apache.flink.table.types.logical.LogicalType;

/**
 * Avro. A record is decoded with its own schema, and then matched with the table's. The library's
 * resolution would give a decimal the reader's scale, and a timestamp the reader's unit.
 */
final class AvroCodec implements Codec {
  private static final Map<Type, List<Type>> PROMOTIONS = Map.of(
      Type.INT, List.of(Type.LONG, Type.FLOAT, Type.DOUBLE),
      Type.LONG, List.of(Type.FLOAT, Type.DOUBLE), Type.FLOAT, List.of(Type.DOUBLE),
      Type.STRING, List.of(Type.BYTES), Type.BYTES, List.of(Type.STRING));

  // The fast reader instantiates the classes that a schema names.
  private final GenericData model = new GenericData().setFastReaderEnabled(false);
  private final Registry registry;
  private final Schema own;
  private final boolean hasOthers;

  /** `hasOthers` says that the topic has other types of records too. */
  AvroCodec(Registry registry, Registry.Version version, boolean hasOthers) throws IOException {
    this.hasOthers = hasOthers;
    this.registry = registry;
    own = parse(version);
  }

  private Schema parse(Registry.Version version) throws IOException {
    boolean isWhole = version.references().isEmpty();
    String text = isWhole ? version.text() : registry.formatted(version, "resolved");
    return new Schema.Parser(NameValidator.NO_VALIDATION).setValidateDefaults(false).parse(text);
  }

  @Override
  public Reader reader(Registry.Version version) throws IOException {
    Schema writer = parse(version);
    if (writer.getType() == Type.BYTES) {
      // Confluent's serializers write these without a length.
      return (payload, type) -> read(payload, writer, own, type);
    }
    var reader = new GenericDatumReader<Object>(writer, writer, model);
    return (payload, type) -> {
      var decoder = DecoderFactory.get()
          .binaryDecoder(payload.array(), payload.position(), payload.remaining(), null);
      Object datum;
      try {
        datum = reader.read(null, decoder);
      } catch (EOFException cut) {
        throw new Refusal("it is shorter than its schema");
      }
      if (!decoder.isEnd()) {
        throw new Refusal("it is longer than its schema");
      }
      Schema branch = branchOf(datum, writer);
      boolean isOther = datum instanceof GenericRecord && !isOwn(branch, writer);
      return isOther ? new OtherType(branch.getFullName()) : read(datum, writer, own, type);
    };
  }

  /** Avro ignores namespaces. Among several types, `order.Created` is not `user.Created`. */
  private boolean isOwn(Schema record, Schema written) {
    Schema found = match(record, written, own);
    String name = record.getFullName();
    return found != null
        && (!hasOthers || found.getFullName().equals(name) || found.getAliases().contains(name));
  }

  private Schema branchOf(Object datum, Schema schema) {
    return schema.isUnion() ? schema.getTypes().get(model.resolveUnion(schema, datum)) : schema;
  }

  /** The types that a value other than null may have. */
  private static List<Schema> branches(Schema schema) {
    return !schema.isUnion() ? List.of(schema)
        : schema.getTypes().stream().filter(one -> one.getType() != Type.NULL).toList();
  }

  /** The branch of `wanted` for the branch `writer` of `written`, or null. */
  private static Schema match(Schema writer, Schema written, Schema wanted) {
    Schema similar = null;
    for (Schema branch : branches(wanted)) {
      if (branch.getFullName().equals(writer.getFullName())) {
        return branch;
      }
      boolean isTaken = written.isUnion() && written.getIndexNamed(branch.getFullName()) != null;
      // Two unnamed types of one kind have the same full name.
      boolean fits = branch.getType() == writer.getType()
          ? branch.getName().equals(writer.getName()) && !isTaken
              || branch.getAliases().contains(writer.getFullName())
          : PROMOTIONS.getOrDefault(writer.getType(), List.of()).contains(branch.getType());
      similar = similar == null && fits ? branch : similar;
    }
    return similar;
  }

  /** The branch of a union's column, which has a full name or an unambiguous short one. */
  private static Schema named(String column, List<Schema> branches) {
    var found = branches.stream().filter(one -> one.getFullName().equals(column)).toList();
    if (found.isEmpty()) {
      found = branches.stream().filter(one -> one.getName().equals(column)).toList();
    }
    if (found.size() != 1) {
      var names = branches.stream().map(Schema::getFullName).toList();
      throw new Refusal("the union has the branches " + names + ", not " + column);
    }
    return found.get(0);
  }

  private Object read(Object datum, Schema written, Schema wanted, LogicalType type) {
    if (datum == null) {
      return null;
    }
    Schema writer = branchOf(datum, written);
    List<Schema> branches = branches(wanted);
    Schema reader = branches.size() == 1 && branches(written).size() == 1 ? branches.get(0)
        : match(writer, written, wanted);
    boolean isNested = datum instanceof GenericRecord || datum instanceof List
        || datum instanceof Map;
    if (reader == null || isNested && reader.getType() != writer.getType()) {
      throw new Refusal("the table's schema has no " + writer.getFullName() + " here");
    }
    if (branches.size() > 1) {
      return Rows.row(type, (name, inner) ->
          named(name, branches) == reader ? read(datum, writer, reader, inner) : null);
    }
    return switch (writer.getType()) {
      case RECORD -> Rows.row(type, (name, inner) ->
          read((GenericRecord) datum, field(reader, name), inner));
      case ARRAY -> Rows.array(type, (List<?>) datum, (one, inner) ->
          read(one, writer.getElementType(), reader.getElementType(), inner));
      case MAP -> Rows.map(type, ((Map<?, ?>) datum).entrySet(),
          (one, inner) -> Rows.scalar(AvroScalars.underlying(one.getKey()), inner),
          (one, to) -> read(one.getValue(), writer.getValueType(), reader.getValueType(), to));
      default -> AvroScalars.read(datum, writer, reader, type);
    };
  }

  private Object read(GenericRecord record, Schema.Field field, LogicalType type) {
    Schema.Field written = record.getSchema().getField(field.name());
    for (String alias : field.aliases()) {
      written = written != null ? written : record.getSchema().getField(alias);
    }
    return written != null ? read(record.get(written.pos()), written.schema(), field.schema(), type)
        : read(defaultOf(field), field.schema(), field.schema(), type);
  }

  private Object defaultOf(Schema.Field field) {
    return field.hasDefaultValue() ? model.getDefaultValue(field) : null;
  }

  private static Schema.Field field(Schema record, String name) {
    if (record.getField(name) == null) {
      throw new Refusal(record.getFullName() + " has no field " + name);
    }
    return record.getField(name);
  }

  @Override
  public void write(Object value, OutputStream out) throws IOException {
    if (own.getType() == Type.BYTES) {
      out.write((byte[]) AvroScalars.underlying(datum(value, own)));
      return;
    }
    var encoder = EncoderFactory.get().directBinaryEncoder(out, null);
    new GenericDatumWriter<Object>(own, model).write(datum(value, own), encoder);
  }

  private Object datum(Object value, Schema schema) {
    if (value == null) {
      if (!schema.isNullable()) {
        throw Refusal.misfit(null, schema.getName());
      }
      return null;
    }
    return Refusal.exactly(value, schema.getName(), () -> switch (schema.getType()) {
      case UNION -> union(value, schema);
      case RECORD -> record((Rows.Fields) value, schema);
      case ARRAY ->
          ((List<?>) value).stream().map(one -> datum(one, schema.getElementType())).toList();
      case MAP -> {
        var map = new LinkedHashMap<String, Object>();
        Schema values = schema.getValueType();
        ((Map<?, ?>) value).forEach((key, one) -> map.put((String) key, datum(one, values)));
        yield map;
      }
      default -> AvroScalars.datum(value, schema);
    });
  }

  private Object union(Object value, Schema union) {
    List<Schema> branches = branches(union);
    if (branches.size() == 1) {
      return datum(value, branches.get(0));
    }
    var fields = (Rows.Fields) value;
    var chosen = new ArrayList<>(fields.keySet());
    chosen.removeIf(name -> fields.get(name) == null);
    if (chosen.size() > 1) {
      throw new Refusal("only one of " + chosen + " may have a value");
    }
    return chosen.isEmpty() ? datum(null, union)
        : datum(fields.get(chosen.get(0)), named(chosen.get(0), branches));
  }

  private GenericRecord record(Rows.Fields fields, Schema schema) {
    fields.keySet().forEach(name -> field(schema, name));
    var record = new GenericData.Record(schema);
    for (Schema.Field field : schema.getFields()) {
      String name = field.name();
      record.put(field.pos(), !fields.containsKey(name) && field.hasDefaultValue()
          ? defaultOf(field) : Refusal.within(name, () -> datum(fields.get(name), field.schema())));
    }
    return record;
  }
}
