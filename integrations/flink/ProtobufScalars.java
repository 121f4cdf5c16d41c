package corelog.flink;

import com.google.protobuf.ByteString;
import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.Descriptors.EnumDescriptor;
import com.google.protobuf.Descriptors.EnumValueDescriptor;
import com.google.protobuf.Descriptors.FieldDescriptor;
import com.google.protobuf.Descriptors.FieldDescriptor.Type;
import com.google.protobuf.Message;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalTime;
import java.util.Map;

/** Protobuf's scalars, and the messages that are scalars in SQL. */
final class ProtobufScalars {
  private ProtobufScalars() {}

  static Object plain(Object value, FieldDescriptor writer, FieldDescriptor reader) {
    Object plain = switch (writer.getType()) {
      case UINT32, FIXED32 -> Integer.toUnsignedLong((Integer) value);
      case UINT64, FIXED64 -> new BigDecimal(Long.toUnsignedString((Long) value));
      case BYTES -> ((ByteString) value).toByteArray();
      case ENUM -> ((EnumValueDescriptor) value).getNumber();
      default -> value;
    };
    if (reader.getType() != Type.ENUM) {
      return plain;
    }
    int number = Refusal.exactly(plain, "an enum", () -> Exact.number(plain).intValueExact());
    EnumValueDescriptor symbol = reader.getEnumType().findValueByNumber(number);
    if (symbol == null && writer.getType() == Type.ENUM) {
      symbol = writer.getEnumType().findValueByNumber(number);
    }
    return symbol == null ? String.valueOf(number) : symbol.getName();
  }

  static Object datum(Object value, FieldDescriptor field) {
    Object type = field.getType() == Type.ENUM ? field.getEnumType().getValues() : field.getType();
    return Refusal.exactly(value, type, () -> switch (field.getType()) {
      case BOOL -> (Boolean) value;
      case INT32, SINT32, SFIXED32 -> Exact.number(value).intValueExact();
      case INT64, SINT64, SFIXED64 -> Exact.number(value).longValueExact();
      case UINT32, FIXED32 -> Integer.parseUnsignedInt(digits(value));
      case UINT64, FIXED64 -> Long.parseUnsignedLong(digits(value));
      case FLOAT -> Exact.toFloat(value);
      case DOUBLE -> Exact.toDouble(value);
      case STRING -> (String) value;
      case BYTES -> ByteString.copyFrom((byte[]) value);
      case ENUM -> symbol((String) value, field.getEnumType());
      case MESSAGE, GROUP -> throw new AssertionError(field);
    });
  }

  private static String digits(Object value) {
    return Exact.number(value).toBigIntegerExact().toString();
  }

  private static EnumValueDescriptor symbol(String name, EnumDescriptor type) {
    EnumValueDescriptor symbol = type.findValueByName(name);
    Exact.require(symbol != null || !type.isClosed());
    return symbol != null ? symbol
        : type.findValueByNumberCreatingIfUnknown(Integer.parseInt(name));
  }

  static Object unwrap(Message it) {
    return switch (it.getDescriptorForType().getFullName()) {
      case "google.protobuf.Timestamp" -> Instant.ofEpochSecond((Long) get(it, 1), small(it, 2));
      case "google.type.Date" -> LocalDate.of(year(small(it, 1)), small(it, 2), small(it, 3));
      case "google.type.TimeOfDay" ->
          LocalTime.of(small(it, 1), small(it, 2), small(it, 3), small(it, 4));
      case "confluent.type.Decimal" -> {
        var bytes = (byte[]) get(it, 1);
        BigInteger unscaled = bytes.length == 0 ? BigInteger.ZERO : new BigInteger(bytes);
        yield new BigDecimal(unscaled, small(it, 3));
      }
      default -> {
        Exact.require(isWrapper(it.getDescriptorForType()));
        yield get(it, 1);
      }
    };
  }

  /** The fields of the message for a scalar. */
  static Map<String, Object> wrap(Object value, Descriptor type) {
    return switch (type.getFullName()) {
      case "google.protobuf.Timestamp" -> {
        Instant at = Exact.instant(value);
        yield Map.of("seconds", at.getEpochSecond(), "nanos", at.getNano());
      }
      case "google.type.Date" -> {
        var date = (LocalDate) value;
        yield Map.of("year", year(date.getYear()), "month", date.getMonthValue(),
            "day", date.getDayOfMonth());
      }
      case "google.type.TimeOfDay" -> {
        var time = (LocalTime) value;
        yield Map.of("hours", time.getHour(), "minutes", time.getMinute(),
            "seconds", time.getSecond(), "nanos", time.getNano());
      }
      case "confluent.type.Decimal" -> {
        BigDecimal number = Exact.number(value);
        yield Map.of("value", number.unscaledValue().toByteArray(),
            "precision", number.precision(), "scale", number.scale());
      }
      default -> {
        Exact.require(isWrapper(type));
        yield Map.of("value", value);
      }
    };
  }

  /** The year 0 means a date without a year. */
  private static int year(int year) {
    Exact.require(year > 0);
    return year;
  }

  private static boolean isWrapper(Descriptor type) {
    return type.getFile().getName().equals("google/protobuf/wrappers.proto");
  }

  private static Object get(Message message, int number) {
    FieldDescriptor field = message.getDescriptorForType().findFieldByNumber(number);
    return plain(message.getField(field), field, field);
  }

  private static int small(Message message, int number) {
    return (Integer) get(message, number);
  }
}
