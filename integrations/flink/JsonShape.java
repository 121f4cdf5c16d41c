package corelog.flink;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.MissingNode;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.function.Function;

/** What a JSON Schema says of one place in a record. That decides what text and NULL mean there. */
final class JsonShape {
  private final Function<String, JsonNode> documents;
  /** Each subschema that may apply, with its document. */
  private final Map<JsonNode, JsonNode> schemas = new IdentityHashMap<>();
  /** The subschemas that limit a value's type. */
  private final Set<JsonNode> typed = Collections.newSetFromMap(new IdentityHashMap<>());
  private final Set<String> types = new HashSet<>();
  private final Set<String> required = new HashSet<>();
  private final Map<String, JsonShape> properties = new HashMap<>();
  private JsonShape elements;
  private boolean isTyped;
  private boolean allowsNull;
  private boolean hasDefault;

  /** `documents` gives the document at a URI, or null. */
  JsonShape(JsonNode root, Function<String, JsonNode> documents) {
    this.documents = documents;
    isTyped = add(root, root);
  }

  /** Returns whether the schema limits a value's type. */
  private boolean add(JsonNode schema, JsonNode document) {
    if (!schema.isObject() || schemas.put(schema, document) != null) {
      return typed.contains(schema) || schema.isBoolean() && !schema.booleanValue();
    }
    each(schema.path("type"), type -> types.add(type.asText().replace("integer", "number")));
    schema.path("enum").forEach(value -> types.add(typeOf(value)));
    if (schema.has("const")) {
      types.add(typeOf(schema.get("const")));
    }
    allowsNull |= types.remove("null");
    hasDefault |= schema.hasNonNull("default");
    schema.path("required").forEach(name -> required.add(name.asText()));
    boolean limits = schema.has("type") || schema.has("enum") || schema.has("const");
    for (String keyword : List.of("allOf", "anyOf", "oneOf")) {
      int count = 0;
      for (JsonNode part : schema.path(keyword)) {
        count += add(part, document) ? 1 : 0;
      }
      limits |= count > 0 && (keyword.equals("allOf") || count == schema.get(keyword).size());
    }
    if (schema.path("$ref").isTextual()) {
      limits |= follow(schema.get("$ref").asText(), document);
    }
    return limits && typed.add(schema);
  }

  private boolean follow(String reference, JsonNode from) {
    String[] parts = (reference + "#").split("#", -1);
    JsonNode document = parts[0].isEmpty() ? from : documents.apply(parts[0]);
    if (document == null) {
      document = marked(from, "$id", parts[0]);
    }
    String fragment = URLDecoder.decode(parts[1].replace("+", "%2B"), StandardCharsets.UTF_8);
    if (fragment.isEmpty() || fragment.startsWith("/")) {
      return add(document.at(fragment), document);
    }
    return add(marked(document, "$anchor", fragment), document)
        || add(marked(document, "$id", "#" + fragment), document);
  }

  private static JsonNode marked(JsonNode document, String keyword, String name) {
    return document.findParents(keyword).stream()
        .filter(one -> ("/" + one.get(keyword).asText()).endsWith("/" + name))
        .findFirst().orElse(MissingNode.getInstance());
  }

  private static void each(JsonNode oneOrMany, Consumer<JsonNode> action) {
    if (oneOrMany.isArray()) {
      oneOrMany.forEach(action);
    } else if (!oneOrMany.isMissingNode()) {
      action.accept(oneOrMany);
    }
  }

  private static String typeOf(JsonNode value) {
    return value.getNodeType().name().toLowerCase(Locale.ROOT);
  }

  private JsonShape child(BiConsumer<JsonNode, Consumer<JsonNode>> parts) {
    var child = new JsonShape(MissingNode.getInstance(), documents);
    schemas.forEach((schema, document) ->
        parts.accept(schema, part -> child.isTyped |= child.add(part, document)));
    return child;
  }

  JsonShape property(String name) {
    return properties.computeIfAbsent(name, absent -> {
      JsonShape named = child((schema, add) -> add.accept(schema.path("properties").path(name)));
      return named.schemas.isEmpty() ? elements() : named;
    });
  }

  /** The items of an array, or the values of a map. */
  JsonShape elements() {
    if (elements == null) {
      elements = child((schema, add) -> {
        List.of("items", "prefixItems", "additionalItems", "additionalProperties")
            .forEach(keyword -> each(schema.path(keyword), add));
        schema.path("patternProperties").forEach(add);
      });
    }
    return elements;
  }

  boolean allows(JsonNode value) {
    return !isTyped || types.isEmpty() || types.contains(typeOf(value));
  }

  boolean isOnlyString() {
    return isTyped && types.size() == 1 && types.contains("string");
  }

  /** The scale of Kafka Connect's decimal. Throws if a string may be anything else here. */
  int decimalScale() {
    var scales = schemas.keySet().stream()
        .filter(one -> one.path("connect.type").asText().equals("bytes"))
        .map(one -> one.path("connect.parameters").path("scale").asText()).distinct().toList();
    Exact.require(scales.size() == 1 && !types.contains("string"));
    return Integer.parseInt(scales.get(0));
  }

  /** Whether a property must be written as null, since leaving it out would mean something else. */
  boolean needsNull(String name) {
    JsonShape property = property(name);
    boolean isAllowed = property.allowsNull || property.types.isEmpty();
    return isAllowed && (required.contains(name) || property.hasDefault);
  }
}
