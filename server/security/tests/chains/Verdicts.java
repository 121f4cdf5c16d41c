import java.io.ByteArrayInputStream;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.cert.*;
import java.util.HashSet;
import javax.net.ssl.*;
import sun.security.util.HostnameChecker;

/** Prints the verdict of Kafka's default trust manager on each case of make.sh. */
class Verdicts {
    public static void main(String[] arguments) throws Exception {
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            System.out.println(verdict(line.split(" ")));
        }
    }

    static InputStream read(String file) throws Exception {
        String text = Files.readString(Path.of(file)).replaceAll("(?s)^.*PRIVATE KEY-----\n", "");
        return new ByteArrayInputStream(text.getBytes());
    }

    static String verdict(String[] words) throws Exception {
        var parser = CertificateFactory.getInstance("X.509");
        var chain = parser.generateCertificates(read(words[2])).toArray(new X509Certificate[0]);
        var anchors = new HashSet<TrustAnchor>();
        for (var trusted : parser.generateCertificates(read(words[3]))) {
            anchors.add(new TrustAnchor((X509Certificate) trusted, null));
        }
        var parameters = new PKIXBuilderParameters(anchors, null);
        parameters.setRevocationEnabled(words.length > 4);
        if (words.length > 4) {
            var lists = new CollectionCertStoreParameters(parser.generateCRLs(read(words[4])));
            parameters.addCertStore(CertStore.getInstance("Collection", lists));
        }
        var factory = TrustManagerFactory.getInstance("PKIX");
        factory.init(new CertPathTrustManagerParameters(parameters));
        var manager = (X509TrustManager) factory.getTrustManagers()[0];
        try {
            if (words[1].equals("client")) {
                manager.checkClientTrusted(chain, "UNKNOWN");
                return "ok User:" + chain[0].getSubjectX500Principal().getName();
            }
            manager.checkServerTrusted(chain, "UNKNOWN");
            HostnameChecker.getInstance(HostnameChecker.TYPE_TLS).match(words[1], chain[0]);
            return "ok User:ANONYMOUS";
        } catch (CertificateException refusal) {
            return "refused " + refusal.toString().replace('\n', ' ');
        }
    }
}
