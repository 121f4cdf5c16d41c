package corelog.connect;

import jakarta.servlet.http.HttpServletRequest;
import jakarta.ws.rs.container.ContainerRequestContext;
import jakarta.ws.rs.container.ContainerRequestFilter;
import jakarta.ws.rs.container.PreMatching;
import jakarta.ws.rs.core.Context;
import jakarta.ws.rs.core.MediaType;
import jakarta.ws.rs.core.Response;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.kafka.connect.rest.ConnectRestExtension;
import org.apache.kafka.connect.rest.ConnectRestExtensionContext;

/**
 * Keeps the machine's other users from a worker's REST API on loopback, which gives out the
 * connectors' passwords. The kernel's table of sockets says whose connection a request came on.
 */
public final class OwnerOnly implements ConnectRestExtension {
  private static final String REFUSAL = "this worker serves only root and the user who runs it; "
      + "for other users, give it a login with rest.extension.classes or client certificates";
  /** The kernel may skip a row while other sockets come and go. */
  private static final int TRIES = 3;
  private static final int LOCAL = 1;
  private static final int REMOTE = 2;
  private static final int USER = 7;
  private static final int INODE = 9;

  @Override
  public void register(ConnectRestExtensionContext context) {
    context.configurable().register(new Filter());
  }

  @Override
  public void configure(Map<String, ?> settings) {}

  @Override
  public void close() {}

  @Override
  public String version() {
    return "1";
  }

  @PreMatching
  public static final class Filter implements ContainerRequestFilter {
    @Context
    private HttpServletRequest connection;

    @Override
    public void filter(ContainerRequestContext request) throws IOException {
      var client = new InetSocketAddress(connection.getRemoteAddr(), connection.getRemotePort());
      var server = new InetSocketAddress(connection.getLocalAddr(), connection.getLocalPort());
      int user = -1;
      for (int tries = 0; tries < TRIES && user == -1; tries++) {
        user = ownerOf(client, server);
      }
      if (user != 0 && !Files.getAttribute(Path.of("/proc/self"), "unix:uid").equals(user)) {
        request.abortWith(Response.status(Response.Status.FORBIDDEN)
            .type(MediaType.APPLICATION_JSON)
            .entity(Map.of("error_code", 403, "message", REFUSAL)).build());
      }
    }
  }

  /** The user of the client's socket, or -1. A closed socket has no inode, and shows as root's. */
  private static int ownerOf(InetSocketAddress client, InetSocketAddress server)
      throws IOException {
    for (Path table : List.of(Path.of("/proc/net/tcp"), Path.of("/proc/net/tcp6"))) {
      List<String> rows = Files.exists(table) ? Files.readAllLines(table) : List.of("");
      for (String row : rows.subList(1, rows.size())) {
        String[] cells = row.trim().split(" +");
        if (address(cells[LOCAL]).equals(client) && address(cells[REMOTE]).equals(server)
            && !cells[INODE].equals("0")) {
          return Integer.parseUnsignedInt(cells[USER]);
        }
      }
    }
    return -1;
  }

  /** Words of 32 bits in the machine's byte order, a colon, and the port, all in hexadecimal. */
  private static InetSocketAddress address(String text) throws IOException {
    int colon = text.indexOf(':');
    ByteBuffer bytes = ByteBuffer.allocate(colon / 2).order(ByteOrder.nativeOrder());
    for (int at = 0; at < colon; at += 8) {
      bytes.putInt(Integer.parseUnsignedInt(text, at, at + 8, 16));
    }
    return new InetSocketAddress(
        InetAddress.getByAddress(bytes.array()), Integer.parseInt(text.substring(colon + 1), 16));
  }
}
