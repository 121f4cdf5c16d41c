package corelog.flink;

import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.cfg.JsonNodeFeature;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.node.BooleanNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.databind.node.TextNode;
import com.networknt.schema.Schema;
import com.networknt.schema.SchemaLocation;
import com.networknt.schema.SchemaRegistry;
import com.networknt.schema.SchemaRegistryConfig;
import com.networknt.schema.SpecificationVersion;
import java.io.IOException;
import java.io.OutputStream;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.math.MathContext;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.Base64;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.function.Function;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeFamily;
import org.apache.flink.table.types.logical.MapType;

/** JSON Schema. What is read must fit the columns, and what is written must fit the schema. */
final class JsonCodec implements Codec {
  static final JsonMapper MAPPER = JsonMapper.builder()
      .enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS)
      .enable(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
      .disable(JsonNodeFeature.STRIP_TRAILING_BIGDECIMAL_ZEROES).build();
  private static final String DRAFTS =
      "https?://json-schema.org/draft(-0[467]|/2019-09|/2020-12)/schema#?";

  private final Map<String, JsonNode> references = new HashMap<>();
  private final Registry registry;
  private final JsonNode root;
  private final JsonShape own;
  private final boolean quotesMixed;
  private Schema validator;

  JsonCodec(Registry registry, Registry.Version version, boolean quotesMixed) throws IOException {
    for (var reference : registry.references(version).entrySet()) {
      JsonNode document = parse(reference.getValue());
      references.put(reference.getKey().replaceFirst("^(\\.{0,2}/)+", ""), document);
      if (document.has("$id")) {
        references.putIfAbsent(document.get("$id").asText(), document);
      }
    }
    this.registry = registry;
    root = parse(version);
    own = new JsonShape(root, this::document);
    this.quotesMixed = quotesMixed;
  }

  /** For records without a schema. */
  JsonCodec() {
    registry = null;
    root = MAPPER.createObjectNode();
    own = new JsonShape(root, this::document);
    quotesMixed = false;
  }

  /** As in the registry, an unknown `$schema` means draft 7. */
  private static JsonNode parse(Registry.Version version) throws IOException {
    JsonNode schema = MAPPER.readTree(version.text());
    if (schema instanceof ObjectNode object && !schema.path("$schema").asText().matches(DRAFTS)) {
      object.remove("$schema");
    }
    return schema;
  }

  /** The reference that a URI means. Either may be relative. */
  private JsonNode document(String uri) {
    return references.keySet().stream()
        .filter(name -> ("/" + uri).endsWith("/" + name) || name.endsWith("/" + uri))
        .min(Comparator.comparing(name -> Math.abs(name.length() - uri.length())))
        .map(references::get).orElse(null);
  }

  @Override
  public Reader reader(Registry.Version writer) throws IOException {
    JsonShape written = new JsonCodec(registry, writer, quotesMixed).own;
    return (payload, type) -> read(
        MAPPER.readValue(payload.array(), payload.position(), payload.remaining(), JsonNode.class),
        written, own, type);
  }

  /** Reads a record that names no schema of its own. */
  Object read(byte[] record, LogicalType type) throws IOException {
    return read(MAPPER.readValue(record, JsonNode.class), own, own, type);
  }

  private Object read(JsonNode node, JsonShape written, JsonShape shape, LogicalType type) {
    if (node == null || node.isNull()) {
      return null;
    }
    if (type.is(LogicalTypeFamily.CHARACTER_STRING)) {
      if (quotesMixed && !node.isTextual() && shape.isOnlyString()) {
        throw Refusal.misfit(node, "a field of strings; without 'quote-mixed' it is read as text");
      }
      boolean isBare = node.isTextual() && (!quotesMixed || shape.isOnlyString());
      return Rows.scalar(isBare ? node.textValue() : node.toString(), type);
    }
    if (node.isArray()) {
      return Rows.array(type, node,
          (one, inner) -> read(one, written.elements(), shape.elements(), inner));
    }
    if (node.isObject() && type instanceof MapType) {
      return Rows.map(type, node.properties(), (one, inner) -> Rows.scalar(one.getKey(), inner),
          (one, inner) -> read(one.getValue(), written.elements(), shape.elements(), inner));
    }
    if (node.isObject()) {
      return Rows.row(type, (name, inner) ->
          read(node.get(name), written.property(name), shape.property(name), inner));
    }
    Object value = node.isNumber() ? node.decimalValue()
        : node.isBoolean() ? node.booleanValue() : node.textValue();
    return Rows.scalar(Refusal.exactly(value, type, () -> parsed(value, written, type)), type);
  }

  private static Object parsed(Object value, JsonShape written, LogicalType type) {
    return switch (type.getTypeRoot()) {
      // By default, Connect's converter writes the unscaled number in base64.
      case DECIMAL -> value instanceof String text
          ? new BigDecimal(new BigInteger(Base64.getDecoder().decode(text)), written.decimalScale())
          : value;
      case FLOAT -> nearest((BigDecimal) value, ((BigDecimal) value).floatValue());
      case DOUBLE -> nearest((BigDecimal) value, ((BigDecimal) value).doubleValue());
      case BINARY, VARBINARY -> Base64.getDecoder().decode((String) value);
      case DATE -> LocalDate.parse((String) value);
      case TIME_WITHOUT_TIME_ZONE -> LocalTime.parse((String) value);
      case TIMESTAMP_WITHOUT_TIME_ZONE, TIMESTAMP_WITH_LOCAL_TIME_ZONE -> {
        String text = ((String) value).replace(' ', 'T');
        Object at = DateTimeFormatter.ISO_DATE_TIME
            .parseBest(text.toUpperCase(Locale.ROOT), OffsetDateTime::from, LocalDateTime::from);
        yield at instanceof OffsetDateTime zoned ? zoned.toInstant() : at;
      }
      default -> value;
    };
  }

  /** The nearest binary number, which must have all the digits that the record has. */
  private static double nearest(BigDecimal number, double near) {
    BigDecimal written = number.stripTrailingZeros();
    boolean keepsDigits =
        new BigDecimal(near, new MathContext(written.precision())).compareTo(number) == 0;
    // The shortest text of a binary number may round its last digit the other way.
    Exact.require(keepsDigits || number.scale() != 0 && near != 0
        && new BigDecimal(near).subtract(written).abs().compareTo(written.ulp()) < 0);
    return near;
  }

  @Override
  public void write(Object value, OutputStream out) throws IOException {
    JsonNode record = node(value, own);
    var errors = validator().validate(record);
    if (!errors.isEmpty()) {
      throw new Refusal("it does not match the schema: " + errors.stream().limit(3).toList());
    }
    out.write(MAPPER.writeValueAsBytes(record));
  }

  private Schema validator() {
    if (validator == null) {
      Function<String, String> texts = uri -> Objects.toString(document(uri), null);
      var config = SchemaRegistryConfig.builder().locale(Locale.ENGLISH)
          .formatAssertionsEnabled(false).build();
      validator = SchemaRegistry.withDefaultDialect(SpecificationVersion.DRAFT_7, all -> all
              .schemaRegistryConfig(config).schemas(texts)
              .schemaLoader(loader -> loader.fetchRemoteResources(false)))
          .getSchema(SchemaLocation.of("registry://subject/.root"), root);
    }
    return validator;
  }

  private JsonNode node(Object value, JsonShape shape) {
    if (value instanceof List<?> list) {
      var array = MAPPER.createArrayNode();
      list.forEach(one -> array.add(node(one, shape.elements())));
      return array;
    }
    if (!(value instanceof Map<?, ?> map)) {
      return value == null ? MAPPER.nullNode() : value instanceof String text ? text(text, shape)
          : Refusal.exactly(value, "JSON", () -> scalar(value));
    }
    var object = MAPPER.createObjectNode();
    map.forEach((key, one) -> {
      String name = Refusal.exactly(key, "the name of a property", () -> (String) key);
      if (!(value instanceof Rows.Fields)) {
        object.set(name, node(one, shape.elements()));
      } else if (one != null || shape.needsNull(name)) {
        object.set(name, Refusal.within(name, () -> node(one, shape.property(name))));
      }
    });
    return object;
  }

  /** A value of a record without a schema. A timestamp has a zone only if its type has one. */
  static JsonNode plain(Object value) {
    if (value instanceof List<?> list) {
      return MAPPER.createArrayNode().addAll(list.stream().map(JsonCodec::plain).toList());
    }
    if (value instanceof Map<?, ?> map) {
      var object = MAPPER.createObjectNode();
      map.forEach((key, one) -> {
        String name = Refusal.exactly(key, "the name of a property", () -> (String) key);
        object.set(name, Refusal.within(name, () -> plain(one)));
      });
      return object;
    }
    Object shown = value instanceof LocalDateTime local
        ? DateTimeFormatter.ISO_LOCAL_DATE_TIME.format(local)
        : value instanceof Instant at
        ? DateTimeFormatter.ISO_OFFSET_DATE_TIME.format(at.atOffset(ZoneOffset.UTC)) : value;
    return shown == null ? MAPPER.nullNode() : shown instanceof String text ? TextNode.valueOf(text)
        : Refusal.exactly(shown, "JSON", () -> scalar(shown));
  }

  /** Where the schema allows more than strings, a STRING may be JSON text. */
  private JsonNode text(String text, JsonShape shape) {
    JsonNode string = TextNode.valueOf(text);
    if (shape.isOnlyString()) {
      return string;
    }
    JsonNode json = json(text);
    if (quotesMixed || !shape.allows(string)) {
      if (json == null) {
        throw Refusal.misfit(text, "a column of JSON text, where a string needs double quotes");
      }
      return json;
    }
    if (json != null && !json.isTextual() && !json.isNull() && shape.allows(json)) {
      throw new Refusal("the schema allows this text both as a string and as JSON; use "
          + "--full-types or 'quote-mixed', where a string has double quotes");
    }
    return string;
  }

  private static JsonNode json(String text) {
    try {
      return MAPPER.readValue(text, JsonNode.class);
    } catch (JsonProcessingException invalid) {
      return null;
    }
  }

  private static JsonNode scalar(Object value) {
    if (value instanceof Number) {
      JsonNode number = json(value.toString());
      Exact.require(number != null);
      return number;
    }
    return value instanceof Boolean flag ? BooleanNode.valueOf(flag) : TextNode.valueOf(
        value instanceof byte[] bytes ? Base64.getEncoder().encodeToString(bytes)
            : value instanceof LocalTime time ? DateTimeFormatter.ISO_LOCAL_TIME.format(time)
            : value instanceof LocalDate ? value.toString() : Exact.instant(value).toString());
  }
}
