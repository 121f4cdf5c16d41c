package corelog.flink;

import java.io.IOException;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import org.apache.flink.table.types.logical.LogicalType;

/** The schema of a table, and the bytes that follow a schema id. */
interface Codec {
  /** A record or a message that is not the table's. */
  record OtherType(String name) {}

  interface Reader {
    /** Flink's data of that type, or an {@link OtherType}. */
    Object read(ByteBuffer payload, LogicalType type) throws IOException;
  }

  Reader reader(Registry.Version writer) throws IOException;

  /** Writes a plain value of {@link Rows}. */
  void write(Object value, OutputStream out) throws IOException;
}
