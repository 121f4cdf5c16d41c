package corelog.flink;

import com.google.protobuf.CodedInputStream;
import com.google.protobuf.CodedOutputStream;
import com.google.protobuf.DescriptorProtos;
import com.google.protobuf.DescriptorProtos.FileDescriptorProto;
import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.Descriptors.DescriptorValidationException;
import com.google.protobuf.Descriptors.FileDescriptor;
import com.google.protobuf.TextFormat;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;

/** A registered .proto file with its imports, and the indexes of its messages. */
final class ProtobufFile {
  /** Confluent's files, which a schema may import without a reference. */
  private static final Map<String, String> CONFLUENT = Map.of(
      "confluent/type/decimal.proto", """
          syntax: 'proto3' package: 'confluent.type' message_type { name: 'Decimal'
            field { name: 'value' number: 1 type: TYPE_BYTES }
            field { name: 'precision' number: 2 type: TYPE_UINT32 }
            field { name: 'scale' number: 3 type: TYPE_INT32 } }""",
      "confluent/type/variant.proto", """
          syntax: 'proto3' package: 'confluent.type' message_type { name: 'Variant'
            field { name: 'metadata' number: 1 type: TYPE_BYTES }
            field { name: 'value' number: 2 type: TYPE_BYTES } }""",
      "confluent/types/decimal.proto",
          "dependency: 'confluent/type/decimal.proto' public_dependency: 0");
  private static final Pattern GOOGLE = Pattern.compile("google/(protobuf|type)/([a-z_]+)\\.proto");
  /** Google's files whose classes are not named after them. */
  private static final Map<String, String> WORDS = Map.of("datetime", "date_time",
      "dayofweek", "day_of_week", "latlng", "lat_lng", "timeofday", "time_of_day");

  private final Registry registry;
  private final Map<String, Registry.Version> references;
  private final Map<String, FileDescriptor> linked = new HashMap<>();
  private final List<Descriptor> messages;

  ProtobufFile(Registry registry, Registry.Version version) throws IOException {
    this.registry = registry;
    references = registry.references(version);
    FileDescriptor file = link("default", fetch(version));
    // A file that has only one public import stands for the imported file.
    boolean exports = file.getMessageTypes().isEmpty() && file.getPublicDependencies().size() == 1;
    messages = (exports ? file.getPublicDependencies().get(0) : file).getMessageTypes();
  }

  private FileDescriptorProto fetch(Registry.Version version) throws IOException {
    String serialized = registry.formatted(version, "serialized");
    return FileDescriptorProto.parseFrom(Base64.getDecoder().decode(serialized));
  }

  private FileDescriptor link(String name, FileDescriptorProto file) throws IOException {
    var imports = new ArrayList<FileDescriptor>();
    for (String path : file.getDependencyList()) {
      if (!linked.containsKey(path)) {
        linked.put(path, imported(path));
      }
      imports.add(linked.get(path));
    }
    try {
      // Otherwise a proto2 string would lose the bytes that are no UTF-8.
      var options = file.getOptions().toBuilder().setJavaStringCheckUtf8(true);
      var named = file.toBuilder().setName(name).setOptions(options).build();
      return FileDescriptor.buildFrom(named, imports.toArray(FileDescriptor[]::new));
    } catch (DescriptorValidationException error) {
      throw new IOException("protobuf-java refuses the schema: " + error.getMessage());
    }
  }

  /** An unknown file is empty, which suffices for one that only defines options. */
  private FileDescriptor imported(String path) throws IOException {
    // Removed, so that a cycle of imports ends.
    Registry.Version reference = references.remove(path);
    FileDescriptor google = reference == null || path.startsWith("google/protobuf/")
        ? google(path) : null;
    return google != null ? google : link(path, reference != null ? fetch(reference)
        : TextFormat.parse(CONFLUENT.getOrDefault(path, ""), FileDescriptorProto.class));
  }

  private static FileDescriptor google(String path) {
    var parts = GOOGLE.matcher(path);
    if (!parts.matches()) {
      return null;
    }
    if (path.equals(DescriptorProtos.getDescriptor().getName())) {
      return DescriptorProtos.getDescriptor();
    }
    String name = Pattern.compile("(?:^|_)(.)")
        .matcher(WORDS.getOrDefault(parts.group(2), parts.group(2)))
        .replaceAll(word -> String.valueOf(Character.toUpperCase(word.group(1).charAt(0))));
    try {
      Class<?> outer = Class.forName("com.google." + parts.group(1) + "." + name + "Proto");
      return (FileDescriptor) outer.getMethod("getDescriptor").invoke(null);
    } catch (ReflectiveOperationException unknown) {
      return null;
    }
  }

  /** The first message, or the one with this full name or this end of a name. */
  Descriptor message(String name) throws IOException {
    var all = new ArrayList<>(messages);
    for (int at = 0; at < all.size(); at++) {
      all.addAll(declared(all.get(at).getNestedTypes()));
    }
    var found = new ArrayList<Descriptor>();
    for (Descriptor one : all) {
      String full = "." + one.getFullName();
      if (name == null || full.equals(name) || full.equals("." + name)
          || one.getFullName().equals(one.getFile().getPackage() + "." + name)) {
        return one;
      }
      if (full.endsWith("." + name)) {
        found.add(one);
      }
    }
    if (found.size() != 1) {
      var names = all.stream().map(Descriptor::getFullName).toList();
      throw new IOException("'message' must be one of " + names);
    }
    return found.get(0);
  }

  /** Takes the indexes from the start of a payload. */
  Descriptor read(CodedInputStream payload) throws IOException {
    int count = payload.readSInt32();
    Descriptor message = at(messages, count > 0 ? payload.readSInt32() : count);
    for (int level = 1; level < count; level++) {
      message = at(message.getNestedTypes(), payload.readSInt32());
    }
    return message;
  }

  /**
   * No record is a map entry. An index that leads to one comes from a client that counts the
   * entries of `map` fields first, or counts no entries. The registry lists those entries last.
   */
  private static Descriptor at(List<Descriptor> level, int index) {
    if (index < 0 || index >= level.size()) {
      throw new Refusal("its schema has no message at its message indexes");
    }
    if (!level.get(index).getOptions().getMapEntry()) {
      return level.get(index);
    }
    List<Descriptor> declared = declared(level);
    int last = declared.isEmpty() ? -1 : declared.get(declared.size() - 1).getIndex();
    return at(declared, index - (level.size() - 1 - last));
  }

  private static List<Descriptor> declared(List<Descriptor> level) {
    return level.stream().filter(one -> !one.getOptions().getMapEntry()).toList();
  }

  static byte[] indexes(Descriptor message) throws IOException {
    var path = new ArrayList<Integer>();
    for (Descriptor one = message; one != null; one = one.getContainingType()) {
      path.add(0, one.getIndex());
    }
    if (!path.equals(List.of(0))) {
      path.add(0, path.size());
    }
    var bytes = new ByteArrayOutputStream();
    var out = CodedOutputStream.newInstance(bytes);
    for (int number : path) {
      out.writeSInt32NoTag(number);
    }
    out.flush();
    return bytes.toByteArray();
  }
}
