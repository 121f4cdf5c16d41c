package corelog.flink;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.util.ArrayDeque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.flink.configuration.Configuration;

/** Reads schemas through Confluent's API. */
final class Registry {
  /** `path` gives the schema, and ends in a query. The `id` of a GUID's schema is 0. */
  record Version(String path, int id, String subject, JsonNode json) {
    String type() {
      return json.path("schemaType").asText("AVRO");
    }

    String text() {
      return json.path("schema").asText();
    }

    JsonNode references() {
      return json.path("references");
    }

    boolean hasRules() {
      JsonNode rules = json.path("ruleSet");
      return !rules.path("domainRules").isEmpty() || !rules.path("encodingRules").isEmpty();
    }
  }

  private final Http http;
  private final String subject;

  Registry(Configuration options) throws IOException {
    http = new Http(options);
    subject = options.get(RegistryFormat.SUBJECT);
  }

  /** Without an id, the subject's latest version. */
  Version byId(Integer id) throws IOException {
    if (id == null) {
      return byId(get(versions(subject) + "latest").path("id").asInt());
    }
    String path = "/schemas/ids/" + id + "?subject=";
    try {
      return version(path + encoded(subject), id, subject);
    } catch (FileNotFoundException missing) {
      // Other name strategies register under other subjects.
      return version(path + encoded(context(subject)), id, subject);
    }
  }

  Version byGuid(UUID guid) throws IOException {
    return version("/schemas/guids/" + guid + "?", 0, subject);
  }

  String formatted(Version version, String format) throws IOException {
    return get(version.path + "&format=" + format).path("schema").asText();
  }

  /**
   * The direct and indirect references by their names. Of several versions under one name, the one
   * that `root` states counts, or else the newest.
   */
  Map<String, Version> references(Version root) throws IOException {
    var found = new HashMap<String, Version>();
    var stated = new HashSet<>(root.references().findValuesAsText("name"));
    var open = new ArrayDeque<>(List.of(root));
    while (!open.isEmpty()) {
      Version from = open.remove();
      for (JsonNode reference : from.references()) {
        String name = reference.path("name").asText();
        String target = reference.path("subject").asText();
        target = target.startsWith(":.") ? target : context(from.subject) + target;
        int number = reference.path("version").asInt();
        Version known = found.get(name);
        if (known == null || !stated.contains(name) && known.subject.equals(target)
            && number > known.json.path("version").asInt(number)) {
          found.put(name, version(versions(target) + number + "?deleted=true", 0, target));
          open.add(found.get(name));
        }
      }
    }
    return found;
  }

  private Version version(String path, int id, String owner) throws IOException {
    JsonNode json = get(path);
    return new Version(path, id, json.path("subject").asText(owner), json);
  }

  private JsonNode get(String path) throws IOException {
    return JsonCodec.MAPPER.readTree(http.get(path));
  }

  private static String versions(String subject) {
    return "/subjects/" + encoded(subject) + "/versions/";
  }

  private static String context(String subject) {
    return subject.startsWith(":.") ? subject.substring(0, subject.indexOf(':', 1) + 1) : "";
  }

  private static String encoded(String name) {
    return URLEncoder.encode(name, StandardCharsets.UTF_8).replace("+", "%20");
  }
}
