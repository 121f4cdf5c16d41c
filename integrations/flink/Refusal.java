package corelog.flink;

import java.time.DateTimeException;
import java.util.function.Supplier;
import org.slf4j.LoggerFactory;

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

  /** Logs why a job fails. The result has no cause: Flink's shell shows only the innermost. */
  static Refusal ofJob(String verb, String source, Throwable error, String remedy) {
    var failure = new Refusal(
        "cannot " + verb + " a record of `" + source + "`: " + reason(error) + remedy);
    failure.addSuppressed(error);
    LoggerFactory.getLogger(Refusal.class).error(failure.getMessage());
    return failure;
  }

  /** For a record that cannot be read. `prefix` is that of the format's options. */
  static String remedy(String prefix) {
    return "; change a column's type with ALTER TABLE and MODIFY, or skip such records with '"
        + prefix + ".skip-errors' = 'true'";
  }

  static String reason(Throwable error) {
    String text = error.getMessage() == null ? error.toString() : error.getMessage();
    return text.replaceAll("\\p{Cc}", " ");
  }

  @Override
  public String getMessage() {
    return (path.isEmpty() ? "" : "`" + path + "`: ") + super.getMessage();
  }
}
