package corelog.flink;

import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneOffset;

/** Conversions for {@link Refusal#exactly}: each keeps the value or throws. */
final class Exact {
  private Exact() {}

  static void require(boolean isExact) {
    if (!isExact) {
      throw new ArithmeticException();
    }
  }

  static BigDecimal number(Object value) {
    if (value instanceof Double || value instanceof Float) {
      return new BigDecimal(((Number) value).doubleValue());
    }
    return value instanceof BigDecimal it ? it : BigDecimal.valueOf(((Number) value).longValue());
  }

  static BigDecimal decimal(Object value, int precision, int scale) {
    BigDecimal number = number(value).stripTrailingZeros();
    // Before scaling, since JSON can write a billion digits as 1e999999999.
    long digits = (long) number.precision() - number.scale();
    require(number.signum() == 0 || number.scale() <= scale && digits <= precision - scale);
    return number.setScale(scale);
  }

  static double toDouble(Object value) {
    double near = ((Number) value).doubleValue();
    boolean isBinary = value instanceof Double || value instanceof Float;
    require(isBinary || new BigDecimal(near).compareTo(number(value)) == 0);
    return near;
  }

  static float toFloat(Object value) {
    double wide = toDouble(value);
    require(Double.compare((float) wide, wide) == 0);
    return (float) wide;
  }

  static long divide(long count, long unit) {
    require(count % unit == 0);
    return count / unit;
  }

  /** A timestamp without a zone counts as UTC. */
  static Instant instant(Object value) {
    return value instanceof LocalDateTime local ? local.toInstant(ZoneOffset.UTC) : (Instant) value;
  }

  static String text(Object value) {
    try {
      return value instanceof byte[] bytes
          ? StandardCharsets.UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes)).toString()
          : (String) value;
    } catch (CharacterCodingException error) {
      throw new IllegalArgumentException(error);
    }
  }

  static byte[] bytes(Object value) {
    return value instanceof String text ? text.getBytes(StandardCharsets.UTF_8) : (byte[]) value;
  }
}
