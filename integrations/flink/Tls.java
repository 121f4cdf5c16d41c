package corelog.flink;

import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.util.HashMap;
import java.util.Map;
import javax.net.ssl.HttpsURLConnection;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.SSLSocketFactory;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.config.ConfigDef;
import org.apache.flink.kafka.shaded.org.apache.kafka.common.security.ssl.DefaultSslEngineFactory;

/** TLS to the registry from Kafka's `ssl.*` settings, which the connector's Kafka client reads. */
final class Tls extends SSLSocketFactory {
  private final SSLSocketFactory sockets;
  private final SSLParameters parameters;
  private final boolean checksName;

  /** The names of `settings` lack the `ssl.`. */
  Tls(Map<String, String> settings) throws IOException {
    ConfigDef known = new ConfigDef().withClientSslSupport();
    var given = new HashMap<String, String>();
    settings.forEach((name, value) -> given.put("ssl." + name, value));
    for (String name : given.keySet()) {
      if (!known.names().contains(name) || name.equals("ssl.engine.factory.class")) {
        throw new IOException("the format has no option '" + name + "'");
      }
    }
    Map<String, Object> parsed = known.parse(given);
    var algorithm = (String) parsed.get("ssl.endpoint.identification.algorithm");
    checksName = !algorithm.isEmpty();
    try (var factory = new DefaultSslEngineFactory()) {
      factory.configure(parsed);
      sockets = factory.sslContext().getSocketFactory();
      parameters = factory.createClientSslEngine(null, -1, algorithm).getSSLParameters();
    }
  }

  void secure(HttpsURLConnection connection) {
    connection.setSSLSocketFactory(this);
    if (!checksName) {
      connection.setHostnameVerifier((host, session) -> true);
    }
  }

  private Socket restricted(Socket socket) {
    ((SSLSocket) socket).setEnabledProtocols(parameters.getProtocols());
    ((SSLSocket) socket).setEnabledCipherSuites(parameters.getCipherSuites());
    return socket;
  }

  @Override
  public String[] getDefaultCipherSuites() {
    return parameters.getCipherSuites();
  }

  @Override
  public String[] getSupportedCipherSuites() {
    return sockets.getSupportedCipherSuites();
  }

  @Override
  public Socket createSocket(Socket plain, String host, int port, boolean owns) throws IOException {
    return restricted(sockets.createSocket(plain, host, port, owns));
  }

  @Override
  public Socket createSocket(String host, int port) throws IOException {
    return restricted(sockets.createSocket(host, port));
  }

  @Override
  public Socket createSocket(InetAddress host, int port) throws IOException {
    return restricted(sockets.createSocket(host, port));
  }

  @Override
  public Socket createSocket(String host, int port, InetAddress own, int at) throws IOException {
    return restricted(sockets.createSocket(host, port, own, at));
  }

  @Override
  public Socket createSocket(InetAddress to, int port, InetAddress own, int at) throws IOException {
    return restricted(sockets.createSocket(to, port, own, at));
  }
}
