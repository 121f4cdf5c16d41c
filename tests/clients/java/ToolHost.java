import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiConsumer;
import java.util.stream.Stream;
import org.slf4j.LoggerFactory;

/**
 * Runs Kafka's tools one after the other in one JVM, whose start costs more than most of them.
 * Reads lines of {"main", "arguments", "input"} and answers
 * {"ok": [exit status, standard output and error, standard output]}.
 */
public final class ToolHost {
    private static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] none) throws Exception {
        BufferedReader requests = new BufferedReader(new InputStreamReader(System.in));
        PrintStream replies = new PrintStream(System.out, true, UTF_8);
        System.setProperty("org.slf4j.simpleLogger.cacheOutputStream", "true");
        LoggerFactory.getLogger(ToolHost.class); // the log stays on the real standard error
        ByteArrayOutputStream output = new ByteArrayOutputStream();
        ByteArrayOutputStream standard = new ByteArrayOutputStream();
        System.setOut(new PrintStream(new OutputStream() {
            @Override
            public void write(int oneByte) {
                output.write(oneByte);
                standard.write(oneByte);
            }
        }, true, UTF_8));
        System.setErr(new PrintStream(output, true, UTF_8));
        for (String line = requests.readLine(); line != null; line = requests.readLine()) {
            output.reset();
            standard.reset();
            int status = run(JSON.readTree(line));
            Object reply = Map.of(
                "ok", List.of(status, output.toString(UTF_8), standard.toString(UTF_8)));
            replies.println(JSON.writeValueAsString(reply));
        }
        Runtime.getRuntime().halt(0);
    }

    /** Calls a setter of Kafka's Exit, which is in another package since 4.4. */
    private static void intercept(String setter, BiConsumer<Object, Object> with) throws Exception {
        Class<?> exit;
        try {
            exit = Class.forName("org.apache.kafka.common.utils.internals.Exit");
        } catch (ClassNotFoundException older) {
            exit = Class.forName("org.apache.kafka.common.utils.Exit");
        }
        Method method = Stream.of(exit.getMethods())
            .filter(one -> one.getName().equals(setter)).findAny().orElseThrow();
        method.invoke(null, Proxy.newProxyInstance(
            exit.getClassLoader(), method.getParameterTypes(), (proxy, called, arguments) -> {
                with.accept(arguments[0], arguments[1]);
                return null;
            }));
    }

    private static int run(JsonNode request) throws Exception {
        Method main = Class.forName(request.get("main").asText()).getMethod("main", String[].class);
        Object arguments = JSON.treeToValue(request.get("arguments"), String[].class);
        System.setIn(new ByteArrayInputStream(request.get("input").asText().getBytes(UTF_8)));
        CompletableFuture<Integer> status = new CompletableFuture<>();
        intercept("setExitProcedure", (code, message) -> {
            status.complete((Integer) code);
            new CompletableFuture<Void>().join(); // for ever: a tool would catch what is thrown
        });
        List<Runnable> hooks = new ArrayList<>();
        intercept("setShutdownHookAdder", (name, hook) -> hooks.add((Runnable) hook));
        new Thread(() -> {
            try {
                main.invoke(null, arguments);
                status.complete(0);
            } catch (InvocationTargetException | IllegalAccessException error) {
                System.out.println(error.getCause());
                status.complete(1);
            }
        }).start();
        int code = status.get();
        hooks.forEach(Runnable::run);
        return code;
    }
}
