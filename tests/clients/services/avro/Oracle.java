import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.NameValidator;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.Encoder;
import org.apache.avro.io.EncoderFactory;

/**
 * What Apache Avro says of pairs of schemas, with the settings that Confluent's registry has for a
 * new schema. Each line of the input is a case of avro_pairs.py, and gets a line of JSON.
 */
public final class Oracle {
    private static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] arguments) throws IOException {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        PrintStream out = new PrintStream(System.out, false, UTF_8);
        for (String line; (line = in.readLine()) != null; ) {
            out.println(answer(JSON.readTree(line)));
        }
        out.flush();
    }

    private static ObjectNode answer(JsonNode pair) throws IOException {
        ObjectNode answer = JSON.createObjectNode();
        Schema old = parse(pair, "old", answer);
        Schema changed = parse(pair, "new", answer);
        if (old != null && changed != null) {
            faults(changed, old, answer.putArray("backward"));
            faults(old, changed, answer.putArray("forward"));
        }
        if (old != null && pair.hasNonNull("record")) {
            answer.put("binary", binary(old, pair.get("record").asText()));
        }
        return answer;
    }

    @SuppressWarnings("deprecation")
    private static Schema parse(JsonNode pair, String side, ObjectNode answer) {
        ObjectNode texts = answer.putObject(side);
        try {
            Schema.Parser parser = new Schema.Parser(NameValidator.STRICT_VALIDATOR);
            List<Schema> references = new ArrayList<>();
            for (JsonNode reference : pair.get("references")) {
                references.add(parser.parse(reference.get("schema").asText()));
            }
            Schema schema = parser.parse(pair.get(side).asText());
            texts.put("canonical", schema.toString(references, false));
            texts.put("resolved", schema.toString());
            return schema;
        } catch (RuntimeException refusal) {
            texts.put("error", refusal.toString());
            return null;
        }
    }

    private static void faults(Schema reader, Schema writer, ArrayNode kinds) {
        try {
            SchemaCompatibility.checkReaderWriterCompatibility(reader, writer)
                    .getResult()
                    .getIncompatibilities()
                    .forEach(fault -> kinds.add(fault.getType().name()));
        } catch (AvroRuntimeException severalFieldsMatch) {
            kinds.add("AMBIGUOUS_FIELD_ALIAS");
        }
    }

    private static String binary(Schema schema, String json) throws IOException {
        Object record =
                new GenericDatumReader<>(schema)
                        .read(null, DecoderFactory.get().jsonDecoder(schema, json));
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        Encoder encoder = EncoderFactory.get().directBinaryEncoder(bytes, null);
        new GenericDatumWriter<>(schema).write(record, encoder);
        return HexFormat.of().formatHex(bytes.toByteArray());
    }
}
