package corelog.flink;

import static org.apache.flink.table.types.logical.LogicalTypeFamily.BINARY_STRING;
import static org.apache.flink.table.types.logical.LogicalTypeFamily.NUMERIC;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalTime;
import java.time.temporal.Temporal;
import java.util.Arrays;
import org.apache.avro.Conversions;
import org.apache.avro.LogicalTypes;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericEnumSymbol;
import org.apache.avro.generic.GenericFixed;
import org.apache.avro.util.Utf8;
import org.apache.flink.table.types.logical.LogicalType;

/** Avro's primitive and logical types. */
final class AvroScalars {
  private static final long SECOND = 1_000_000_000;

  private AvroScalars() {}

  static Object read(Object datum, Schema writer, Schema reader, LogicalType type) {
    Schema meaning = writer.getLogicalType() == null ? reader : writer;
    Object raw = underlying(datum);
    boolean isDecimal = meaning.getLogicalType() instanceof LogicalTypes.Decimal;
    // Such a column has the unit or the scale of the table's schema.
    boolean isRaw = type.is(isDecimal ? BINARY_STRING : NUMERIC);
    var wanted = reader.getLogicalType();
    if (isRaw && (wanted == null || wanted.equals(meaning.getLogicalType()))) {
      return Rows.scalar(raw, type);
    }
    Object value = Refusal.exactly(raw, type, () -> logical(raw, meaning));
    return Rows.scalar(isRaw ? underlying(datum(value, reader)) : value, type);
  }

  static Object underlying(Object datum) {
    if (datum instanceof Utf8 text) {
      byte[] bytes = Arrays.copyOf(text.getBytes(), text.getByteLength());
      return Refusal.exactly(bytes, "UTF-8", () -> Exact.text(bytes));
    }
    if (datum instanceof ByteBuffer buffer) {
      byte[] bytes = new byte[buffer.remaining()];
      buffer.duplicate().get(bytes);
      return bytes;
    }
    return datum instanceof GenericFixed fixed ? fixed.bytes()
        : datum instanceof GenericEnumSymbol ? datum.toString() : datum;
  }

  private static Object logical(Object raw, Schema schema) {
    if (schema.getLogicalType() instanceof LogicalTypes.Decimal decimal) {
      return new BigDecimal(new BigInteger((byte[]) raw), decimal.getScale());
    }
    String name = logicalName(schema);
    if (!name.equals("date") && !name.contains("time")) {
      return raw;
    }
    long count = Exact.number(raw).longValueExact();
    long unit = nanos(name);
    return name.equals("date") ? LocalDate.ofEpochDay(count)
        : name.startsWith("time-") ? LocalTime.ofNanoOfDay(Math.multiplyExact(count, unit))
        : Instant.ofEpochSecond(count / (SECOND / unit), count % (SECOND / unit) * unit);
  }

  static Object datum(Object value, Schema schema) {
    return Refusal.exactly(value, schema, () -> {
      Object raw = value instanceof Temporal ? count(value, logicalName(schema)) : value;
      if (value instanceof Number && schema.getLogicalType() instanceof LogicalTypes.Decimal it) {
        BigDecimal number = Exact.decimal(value, it.getPrecision(), it.getScale());
        var conversion = new Conversions.DecimalConversion();
        return Conversions.convertToRawType(number, schema, it, conversion);
      }
      return switch (schema.getType()) {
        case BOOLEAN -> (Boolean) raw;
        case INT -> Exact.number(raw).intValueExact();
        case LONG -> Exact.number(raw).longValueExact();
        case FLOAT -> Exact.toFloat(raw);
        case DOUBLE -> Exact.toDouble(raw);
        case STRING -> {
          Exact.require(!logicalName(schema).equals("uuid")
              || ((String) raw).matches("\\p{XDigit}{8}(-\\p{XDigit}{4}){4}\\p{XDigit}{8}"));
          yield (String) raw;
        }
        case BYTES -> ByteBuffer.wrap((byte[]) raw);
        case ENUM -> {
          Exact.require(schema.hasEnumSymbol((String) raw));
          yield new GenericData.EnumSymbol(schema, raw);
        }
        case FIXED -> {
          Exact.require(((byte[]) raw).length == schema.getFixedSize());
          yield new GenericData.Fixed(schema, (byte[]) raw);
        }
        default -> throw Refusal.misfit(value, schema.getName());
      };
    });
  }

  private static Object count(Object time, String name) {
    if (name.equals("date")) {
      return ((LocalDate) time).toEpochDay();
    }
    long unit = nanos(name);
    if (name.startsWith("time-")) {
      return Exact.divide(((LocalTime) time).toNanoOfDay(), unit);
    }
    Exact.require(name.contains("timestamp-"));
    Instant at = Exact.instant(time);
    return BigDecimal.valueOf(at.getEpochSecond()).multiply(BigDecimal.valueOf(SECOND / unit))
        .add(BigDecimal.valueOf(Exact.divide(at.getNano(), unit)));
  }

  private static String logicalName(Schema schema) {
    return schema.getLogicalType() == null ? "" : schema.getLogicalType().getName();
  }

  private static long nanos(String logical) {
    return logical.endsWith("-millis") ? 1_000_000 : logical.endsWith("-micros") ? 1000 : 1;
  }
}
