package corelog.flink;

import java.lang.reflect.Array;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalTime;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.BiFunction;
import org.apache.flink.table.data.ArrayData;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.data.GenericArrayData;
import org.apache.flink.table.data.GenericMapData;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.MapData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.types.logical.ArrayType;
import org.apache.flink.table.types.logical.DecimalType;
import org.apache.flink.table.types.logical.IntType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.MapType;
import org.apache.flink.table.types.logical.MultisetType;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;
import org.apache.flink.table.types.logical.utils.LogicalTypeUtils;

/**
 * Flink's data to and from plain values: Java's numbers, strings, byte arrays and times, and lists
 * and maps of those.
 */
final class Rows {
  private static final long NANOS_PER_MILLI = 1_000_000;

  /** A plain ROW, as opposed to a MAP. */
  static final class Fields extends LinkedHashMap<String, Object> {
    private static final long serialVersionUID = 1;
  }

  private Rows() {}

  static GenericRowData row(LogicalType type, BiFunction<String, LogicalType, Object> field) {
    if (!(type instanceof RowType columns)) {
      throw new Refusal("a record does not fit " + type);
    }
    var row = new GenericRowData(columns.getFieldCount());
    for (int at = 0; at < row.getArity(); at++) {
      String name = columns.getFields().get(at).getName();
      LogicalType inner = columns.getTypeAt(at);
      row.setField(at, Refusal.within(name, () -> present(field.apply(name, inner), inner)));
    }
    return row;
  }

  static <T> ArrayData array(
      LogicalType type, Iterable<T> all, BiFunction<T, LogicalType, Object> element) {
    if (!(type instanceof ArrayType array)) {
      throw new Refusal("an array does not fit " + type);
    }
    LogicalType inner = array.getElementType();
    var elements = new ArrayList<>();
    all.forEach(one -> elements.add(present(element.apply(one, inner), inner)));
    // Flink hands this very array to a function that takes, say, an Integer[].
    Class<?> kind = LogicalTypeUtils.toInternalConversionClass(inner);
    return new GenericArrayData(elements.toArray((Object[]) Array.newInstance(kind, 0)));
  }

  static <T> MapData map(LogicalType type, Iterable<T> entries,
      BiFunction<T, LogicalType, Object> key, BiFunction<T, LogicalType, Object> value) {
    if (!(type instanceof MapType map)) {
      throw new Refusal("a map does not fit " + type);
    }
    LogicalType inner = map.getValueType();
    var all = new LinkedHashMap<>();
    for (T entry : entries) {
      all.put(key.apply(entry, map.getKeyType()), present(value.apply(entry, inner), inner));
    }
    return new GenericMapData(all);
  }

  private static Object present(Object value, LogicalType type) {
    if (value == null && !type.isNullable()) {
      throw Refusal.misfit(null, type);
    }
    return value;
  }

  static Object scalar(Object value, LogicalType type) {
    return Refusal.exactly(value, type, () -> switch (type.getTypeRoot()) {
      case BOOLEAN -> (Boolean) value;
      case TINYINT -> Exact.number(value).byteValueExact();
      case SMALLINT -> Exact.number(value).shortValueExact();
      case INTEGER -> Exact.number(value).intValueExact();
      case BIGINT -> Exact.number(value).longValueExact();
      case FLOAT -> Exact.toFloat(value);
      case DOUBLE -> Exact.toDouble(value);
      case DECIMAL -> {
        int digits = ((DecimalType) type).getPrecision();
        int scale = ((DecimalType) type).getScale();
        yield DecimalData.fromBigDecimal(Exact.decimal(value, digits, scale), digits, scale);
      }
      case CHAR, VARCHAR -> StringData.fromString(Exact.text(value));
      case BINARY, VARBINARY -> Exact.bytes(value);
      case DATE -> Math.toIntExact(((LocalDate) value).toEpochDay());
      case TIME_WITHOUT_TIME_ZONE ->
          (int) Exact.divide(((LocalTime) value).toNanoOfDay(), NANOS_PER_MILLI);
      case TIMESTAMP_WITHOUT_TIME_ZONE, TIMESTAMP_WITH_LOCAL_TIME_ZONE -> {
        Instant at = Exact.instant(value);
        Exact.require(at.getNano() % Math.pow(10, 9 - LogicalTypeChecks.getPrecision(type)) == 0);
        int nanos = (int) (at.getNano() % NANOS_PER_MILLI);
        yield TimestampData.fromEpochMillis(at.toEpochMilli(), nanos);
      }
      default -> throw Refusal.misfit(value, type);
    });
  }

  static Object plain(Object data, LogicalType type) {
    return data == null ? null : switch (type.getTypeRoot()) {
      case BOOLEAN, TINYINT, SMALLINT, INTEGER, BIGINT, FLOAT, DOUBLE, BINARY, VARBINARY -> data;
      case DECIMAL -> ((DecimalData) data).toBigDecimal();
      case CHAR, VARCHAR -> data.toString();
      case DATE -> LocalDate.ofEpochDay((Integer) data);
      case TIME_WITHOUT_TIME_ZONE -> LocalTime.ofNanoOfDay((Integer) data * NANOS_PER_MILLI);
      case TIMESTAMP_WITHOUT_TIME_ZONE -> ((TimestampData) data).toLocalDateTime();
      case TIMESTAMP_WITH_LOCAL_TIME_ZONE -> ((TimestampData) data).toInstant();
      case ARRAY -> elements((ArrayData) data, ((ArrayType) type).getElementType());
      case MAP -> entries((MapData) data, (MapType) type);
      case MULTISET -> entries(
          (MapData) data, new MapType(((MultisetType) type).getElementType(), new IntType()));
      case ROW -> fields((RowData) data, (RowType) type);
      default -> throw new Refusal("no schema has the type " + type + "; cast the column");
    };
  }

  static Fields fields(RowData row, RowType type) {
    var fields = new Fields();
    for (int at = 0; at < type.getFieldCount(); at++) {
      String name = type.getFields().get(at).getName();
      LogicalType inner = type.getTypeAt(at);
      Object data = RowData.createFieldGetter(inner, at).getFieldOrNull(row);
      fields.put(name, Refusal.within(name, () -> plain(data, inner)));
    }
    return fields;
  }

  private static List<Object> elements(ArrayData array, LogicalType type) {
    var getter = ArrayData.createElementGetter(type);
    var elements = new ArrayList<>();
    for (int at = 0; at < array.size(); at++) {
      elements.add(plain(getter.getElementOrNull(array, at), type));
    }
    return elements;
  }

  private static Map<Object, Object> entries(MapData map, MapType type) {
    var values = elements(map.valueArray(), type.getValueType()).iterator();
    var entries = new LinkedHashMap<>();
    elements(map.keyArray(), type.getKeyType()).forEach(key -> entries.put(key, values.next()));
    if (entries.containsKey(null)) {
      throw new Refusal("a map has the key NULL");
    }
    return entries;
  }
}
