import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;

/** Connects Kafka's admin client to each address on standard input. The argument is a PEM trust store. */
public class Connect {
    public static void main(String[] args) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        String address = input.readLine();
        while (address != null) {
            Admin admin = Admin.create(Map.of(
                "bootstrap.servers", address,
                "security.protocol", "SSL",
                "ssl.truststore.type", "PEM",
                "ssl.truststore.location", args[0],
                "ssl.endpoint.identification.algorithm", ""));
            admin.describeCluster();
            address = input.readLine();
            admin.close(Duration.ZERO);
        }
    }
}
