import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AccessControlEntryFilter;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.common.metrics.internals.PluginMetricsImpl;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourcePatternFilter;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.utils.internals.SecurityUtils;
import org.apache.kafka.metadata.authorizer.StandardAcl;
import org.apache.kafka.metadata.authorizer.StandardAuthorizer;
import org.apache.kafka.server.authorizer.Action;
import org.apache.kafka.server.authorizer.AuthorizableRequestContext;
import org.apache.kafka.server.authorizer.AuthorizationResult;

/**
 * Usage: sim --acl-decisions --seeds CASES | AclDecisions CASES. Gives the ACLs of each case to
 * Kafka's StandardAuthorizer, whose answers must equal Corelog's. Each kind of question must get
 * both answers often, so that the cases cannot become trivial unnoticed.
 */
public class AclDecisions {
    private static final int PRINTED_DIFFERENCES = 5;
    private static final StandardAuthorizer AUTHORIZER = new StandardAuthorizer();
    private static final Map<String, Integer> ANSWERS = new TreeMap<>();
    private static long nextId = 1;

    private record Sender(KafkaPrincipal principal, InetAddress clientAddress)
            implements AuthorizableRequestContext {
        public String listenerName() { return "TEST"; }
        public SecurityProtocol securityProtocol() { return SecurityProtocol.SASL_SSL; }
        public int requestType() { return 0; }
        public int requestVersion() { return 0; }
        public String clientId() { return "test"; }
        public int correlationId() { return 0; }
    }

    public static void main(String[] arguments) throws Exception {
        AUTHORIZER.withPluginMetrics(new PluginMetricsImpl(new Metrics(), Map.of()));
        AUTHORIZER.completeInitialLoad();
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        int cases = 0;
        int different = 0;
        for (String line; (line = input.readLine()) != null; cases++) {
            for (String word : line.split(" ")) {
                String[] parts = word.split(",");
                String answer = apply(parts);
                if (answer == null) continue;
                boolean isYes = !answer.equals("false") && !answer.equals("0");
                ANSWERS.merge(parts[0] + " " + isYes, 1, Integer::sum);
                if (!answer.equals(parts[parts.length - 1]) && ++different <= PRINTED_DIFFERENCES) {
                    System.out.printf("Kafka answers %s to %s in: %s%n", answer, word, line);
                }
            }
        }
        System.out.printf("%d cases, %d different answers of %s%n", cases, different, ANSWERS);
        int least = cases / 2;
        boolean isVaried = cases < 100
            || ANSWERS.size() == 6 && ANSWERS.values().stream().allMatch(count -> count > least);
        System.exit(different == 0 && isVaried && cases == Integer.parseInt(arguments[0]) ? 0 : 1);
    }

    /** Kafka's answer, or null if the word is no question. */
    private static String apply(String[] word) throws Exception {
        switch (word[0]) {
            case "seed" -> AUTHORIZER.loadSnapshot(Map.of());
            case "policy" -> AUTHORIZER.configure(
                Map.of("super.users", word[1], "allow.everyone.if.no.acl.found", word[2]));
            case "acl" -> AUTHORIZER.addAcl(new Uuid(1, nextId++), new StandardAcl(
                type(word[1]), word[2], pattern(word[3]), word[4], word[5], operation(word[6]),
                permission(word[7])));
            case "one" -> {
                var resource = new ResourcePattern(type(word[4]), word[5], PatternType.LITERAL);
                var action = new Action(operation(word[3]), resource, 1, false, false);
                return allowed(AUTHORIZER.authorize(sender(word), List.of(action)).get(0));
            }
            case "any" -> {
                return allowed(AUTHORIZER.authorizeByResourceType(
                    sender(word), operation(word[3]), type(word[4])));
            }
            case "filter" -> {
                var filter = new AclBindingFilter(
                    new ResourcePatternFilter(type(word[1]), text(word[2]), pattern(word[3])),
                    new AccessControlEntryFilter(
                        text(word[4]), text(word[5]), operation(word[6]), permission(word[7])));
                int count = 0;
                for (var acl : AUTHORIZER.acls(filter)) count++;
                return String.valueOf(count);
            }
            default -> throw new IllegalArgumentException(word[0]);
        }
        return null;
    }

    private static Sender sender(String[] word) throws Exception {
        var principal = SecurityUtils.parseKafkaPrincipal(word[1]);
        return new Sender(principal, InetAddress.getByName(word[2]));
    }

    private static String allowed(AuthorizationResult result) {
        return String.valueOf(result == AuthorizationResult.ALLOWED);
    }

    private static String text(String word) {
        return word.equals("?") ? null : word;
    }

    private static ResourceType type(String code) {
        return ResourceType.fromCode(Byte.parseByte(code));
    }

    private static PatternType pattern(String code) {
        return PatternType.fromCode(Byte.parseByte(code));
    }

    private static AclOperation operation(String code) {
        return AclOperation.fromCode(Byte.parseByte(code));
    }

    private static AclPermissionType permission(String code) {
        return AclPermissionType.fromCode(Byte.parseByte(code));
    }
}
