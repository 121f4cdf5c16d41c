import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.Key;
import java.util.Arrays;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.TreeMap;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.login.AppConfigurationEntry.LoginModuleControlFlag;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator;
import org.jose4j.jca.ProviderContext;
import org.jose4j.jwa.AlgorithmFactoryFactory;
import org.jose4j.jwk.EcJwkGenerator;
import org.jose4j.jwk.JsonWebKey;
import org.jose4j.jwk.OctJwkGenerator;
import org.jose4j.jwk.OkpJwkGenerator;
import org.jose4j.jwk.PublicJsonWebKey;
import org.jose4j.jwk.RsaJwkGenerator;
import org.jose4j.keys.EllipticCurves;

/**
 * Checks a table of tokens against Kafka's validator: {@code TokenVerdicts TABLE}. The table
 * describes its format. Prints each row as it should be where it differs.
 */
final class TokenVerdicts {
    private static final Map<String, JsonWebKey> KEYS = new HashMap<>();
    private static final ConfigDef SETTINGS = new ConfigDef().withClientSaslSupport();
    private static final String PREFIX = "sasl.oauthbearer.";

    public static void main(String[] arguments) throws Exception {
        String defaults = "";
        boolean differs = false;
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            if (line.startsWith("default")) {
                defaults += line.substring(line.indexOf(' '));
            } else if (!line.isEmpty() && !line.startsWith("#")) {
                String changes = line.substring(line.indexOf(' '));
                Map<String, String> row = new TreeMap<>();
                for (String word : (defaults + changes).trim().split(" ")) {
                    String[] pair = word.split("=", 2);
                    row.put(pair[0], pair[1]);
                }
                String right = verdict(row) + changes;
                if (!right.equals(line)) {
                    System.out.println(right);
                    differs = true;
                }
            }
        }
        System.exit(differs ? 1 : 0);
    }

    private static String verdict(Map<String, String> row) throws Exception {
        JsonWebKey key = key(row.get("type"));
        row.putIfAbsent("h.alg", quoted(row.get("sign")));
        key.toParams(JsonWebKey.OutputControlLevel.INCLUDE_SYMMETRIC).forEach((name, value) -> {
            String text = (String) value;
            if (name.length() == 1) {
                text = base64(row.get("jwks64"), Base64.getUrlDecoder().decode(text));
            }
            row.putIfAbsent("k." + name, quoted(text));
        });
        String token = sign(key, row, object(row, "h."), object(row, "c."));
        if (row.containsKey("outer")) {
            row.put("signature", "right");
            token = sign(key, row, row.get("outer"), token);
        }
        Path jwks = Files.createTempFile("jwks", ".json");
        Files.writeString(jwks, "{\"keys\":[" + row.get("before") + object(row, "k.") + "]}");
        System.setProperty("org.apache.kafka." + PREFIX + "allowed.urls", "file:" + jwks);
        Map<String, String> settings = new HashMap<>();
        settings.put(PREFIX + "jwks.endpoint.url", "file:" + jwks);
        part(row, "s.").forEach((name, value) -> settings.put(PREFIX + name, value));
        var module = new AppConfigurationEntry("any", LoginModuleControlFlag.REQUIRED, Map.of());
        try (BrokerJwtValidator validator = new BrokerJwtValidator()) {
            validator.configure(SETTINGS.parse(settings), "OAUTHBEARER", List.of(module));
            return quoted(validator.validate(token + row.get("suffix")).principalName());
        } catch (RuntimeException refusal) {
            return "null";
        } finally {
            Files.delete(jwks);
        }
    }

    private static JsonWebKey key(String type) throws Exception {
        if (!KEYS.containsKey(type)) {
            KEYS.put(type, switch (type.charAt(0)) {
                case 'P' -> EcJwkGenerator.generateJwk(EllipticCurves.getSpec(type));
                case 'E' -> OkpJwkGenerator.generateJwk(type);
                case 'o' -> OctJwkGenerator.generateJwk(256);
                default -> RsaJwkGenerator.generateJwk(Integer.parseInt(type));
            });
        }
        return KEYS.get(type);
    }

    private static String sign(JsonWebKey jwk, Map<String, String> row, String header, String body)
            throws Exception {
        String style = row.get("token64");
        String signed = base64(style, bytes(header)) + "." + base64(style, bytes(body));
        Key key = jwk instanceof PublicJsonWebKey pair ? pair.getPrivateKey() : jwk.getKey();
        var algorithms = AlgorithmFactoryFactory.getInstance().getJwsAlgorithmFactory();
        var algorithm = algorithms.getAlgorithm(row.get("sign"));
        var signer = algorithm.prepareForSign(key, new ProviderContext());
        byte[] signature = algorithm.sign(signer, bytes(signed));
        switch (row.get("signature")) {
            case "zero" -> Arrays.fill(signature, (byte) 0);
            case "flipped" -> signature[9] ^= 1;
            case "empty" -> signature = new byte[0];
            default -> { }
        }
        return signed + "." + base64(style, signature);
    }

    private static Map<String, String> part(Map<String, String> row, String prefix) {
        Map<String, String> own = new TreeMap<>();
        row.forEach((name, value) -> {
            if (name.startsWith(prefix) && !value.isEmpty()) {
                own.put(name.substring(prefix.length()), value);
            }
        });
        return own;
    }

    private static String object(Map<String, String> row, String prefix) {
        StringJoiner members = new StringJoiner(",", "{", "}");
        part(row, prefix).forEach((name, value) -> members.add(quoted(name) + ":" + value));
        return members.toString();
    }

    private static String base64(String style, byte[] bytes) {
        return switch (style) {
            case "url" -> Base64.getUrlEncoder().withoutPadding().encodeToString(bytes);
            case "standard" -> Base64.getEncoder().encodeToString(bytes);
            default -> Base64.getEncoder().encodeToString(bytes) + "\r\n";
        };
    }

    private static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    private static String quoted(String text) {
        StringBuilder json = new StringBuilder("\"");
        for (char c : text.toCharArray()) {
            json.append(c > ' ' && c <= '~' ? String.valueOf(c) : "\\u%04x".formatted((int) c));
        }
        return json + "\"";
    }
}
