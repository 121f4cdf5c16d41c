package corelog.flink;

import java.time.DateTimeException;
import java.util.function.Supplier;

/** A value that cannot be converted exactly, with the path to its field. */
final class Refusal extends RuntimeException {
  private static final long serialVersionUID = 1;
  private static final int SHOWN_CHARACTERS = 80;

  private String path = "";

  Refusal(String why) {
    super(why);
  }

  static Refusal misfit(Object value, Object type) {
    String text = value instanceof byte[] bytes ? bytes.length + " bytes" : String.valueOf(value);
    text = text.length() > SHOWN_CHARACTERS ? text.substring(0, SHOWN_CHARACTERS) + "..." : text;
    text = value == null ? "NULL" : value instanceof String ? "'" + text + "'" : text;
    return new Refusal(text + " does not fit " + type);
  }

  /** Runs a conversion of `value` to `type`, which throws if it would lose anything. */
  static <T> T exactly(Object value, Object type, Supplier<T> conversion) {
    try {
      return conversion.get();
    } catch (ArithmeticException | ClassCastException | DateTimeException
        | IllegalArgumentException lossy) {
      throw misfit(value, type);
    }
  }

  static <T> T within(String field, Supplier<T> conversion) {
    try {
      return conversion.get();
    } catch (Refusal refusal) {
      refusal.path = refusal.path.isEmpty() ? field : field + "." + refusal.path;
      throw refusal;
    }
  }

  @Override
  public String getMessage() {
    return (path.isEmpty() ? "" : "`" + path + "`: ") + super.getMessage();
  }
}
