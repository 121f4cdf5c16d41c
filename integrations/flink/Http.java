package corelog.flink;

import java.io.FileNotFoundException;
import java.io.IOException;
import java.io.InputStream;
import java.io.InterruptedIOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.List;
import javax.net.ssl.HttpsURLConnection;
import javax.net.ssl.SSLHandshakeException;
import org.apache.flink.configuration.Configuration;

/** Sends requests to the nodes of a registry, and repeats them while none answers. */
final class Http {
  private static final int TIMEOUT_MS = 30_000;
  private static final int[] PAUSES_MS = {0, 100, 400, 1500, 4000, 8000, 16_000};
  private static final int SHOWN_BYTES = 1000;

  private record Response(int status, byte[] body) {}

  private final List<String> urls;
  private final String login;
  private final Tls tls;

  Http(Configuration options) throws IOException {
    urls = List.of(options.get(RegistryFormat.URL).strip().split("/*\\s*,\\s*|/+$"));
    if (!urls.stream().allMatch(url -> url.matches("https?://[^@]+"))) {
      throw new IOException("'url' must be like https://HOST:PORT, without a login");
    }
    var settings = options.get(RegistryFormat.SSL);
    if (!settings.isEmpty() && !urls.stream().allMatch(url -> url.startsWith("https:"))) {
      throw new IOException("the options 'ssl.*' need a 'url' with https://");
    }
    tls = settings.isEmpty() ? null : new Tls(settings);
    String user = options.get(RegistryFormat.USER_INFO);
    String token = options.get(RegistryFormat.TOKEN);
    if (user != null && token != null) {
      throw new IOException("set either 'basic-auth.user-info' or 'bearer-auth.token'");
    }
    login = user != null ? "Basic " + Base64.getEncoder().encodeToString(Exact.bytes(user))
        : token != null ? "Bearer " + token : null;
  }

  /** Throws FileNotFoundException for the registry's own 404, but not for that of a proxy. */
  byte[] get(String path) throws IOException {
    String why = "";
    for (int pause : PAUSES_MS) {
      sleep(pause);
      for (String url : urls) {
        Response response;
        try {
          response = send(url + path);
        } catch (SSLHandshakeException error) {
          throw new IOException("TLS with the registry " + url + " failed: " + error.getMessage());
        } catch (IOException error) {
          why = "the registry " + url + " does not answer: " + error;
          continue;
        }
        if (response.status == 200) {
          return response.body;
        }
        why = "the registry answers " + url + path + " with " + response.status + " "
            + new String(response.body, StandardCharsets.UTF_8).replaceAll("\\p{Cc}", " ");
        boolean hasNoRoute = response.status == 404 && !why.contains("\"error_code\"");
        if (response.status < 500 && response.status != 429 && !hasNoRoute) {
          throw response.status == 404 ? new FileNotFoundException(why) : new IOException(why);
        }
      }
    }
    throw new IOException(why);
  }

  private Response send(String url) throws IOException {
    var connection = (HttpURLConnection) URI.create(url).toURL().openConnection();
    connection.setConnectTimeout(TIMEOUT_MS);
    connection.setReadTimeout(TIMEOUT_MS);
    connection.setInstanceFollowRedirects(false);
    connection.setRequestProperty("Accept", "application/vnd.schemaregistry.v1+json");
    if (login != null) {
      connection.setRequestProperty("Authorization", login);
    }
    if (tls != null) {
      tls.secure((HttpsURLConnection) connection);
    }
    int status = connection.getResponseCode();
    boolean isOk = status == 200;
    try (InputStream body = isOk ? connection.getInputStream() : connection.getErrorStream()) {
      int most = isOk ? Integer.MAX_VALUE : SHOWN_BYTES;
      return new Response(status, body == null ? new byte[0] : body.readNBytes(most));
    }
  }

  private static void sleep(int millis) throws InterruptedIOException {
    try {
      Thread.sleep(millis);
    } catch (InterruptedException cancelled) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("the job was cancelled");
    }
  }
}
