import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.EnumMap;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.metadata.PartitionChangeRecord;
import org.apache.kafka.common.metadata.PartitionRecord;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.ObjectSerializationCache;
import org.apache.kafka.controller.PartitionChangeBuilder;
import org.apache.kafka.metadata.LeaderRecoveryState;
import org.apache.kafka.metadata.MetadataRecordSerde;
import org.apache.kafka.metadata.PartitionRegistration;
import org.apache.kafka.server.common.ApiMessageAndVersion;
import org.apache.kafka.server.common.MetadataVersion;

/**
 * Usage: sim --partition-changes --seeds CASES | PartitionChanges CASES. Puts each case through
 * Kafka's PartitionChangeBuilder, whose record must equal Corelog's byte for byte. Kafka's records
 * must also show every branch, so that the cases cannot become trivial unnoticed.
 */
public class PartitionChanges {
    private static final HexFormat HEX = HexFormat.of();
    private static final MetadataVersion VERSION = MetadataVersion.fromFeatureLevel((short) 30);
    private static final int SAME_LEADER = -2;
    private static final int PRINTED_DIFFERENCES = 5;

    private enum Branch {
        NO_CHANGE, ISR_ELECTION, PREFERRED_ELECTION, ELR_ELECTION, LAST_KNOWN_ELECTION,
        UNCLEAN_ELECTION, OFFLINE, LAST_ISR_MEMBER_KEPT, EPOCH_BUMP, ISR_CHANGE_IN_EPOCH,
        ELR_GROWN, ELR_CLEARED, UNCLEAN_SHUTDOWN, LAST_LEADER_SET, LAST_LEADER_CLEARED,
        REASSIGNMENT_STARTED, REASSIGNMENT_WAITING, REASSIGNMENT_COMPLETED, FACTOR_REDUCED,
        DIRECTORY_MOVED, DEFAULT_DIRECTORY, RECOVERED
    }

    private static final Map<Branch, Integer> REACHED = new EnumMap<>(Branch.class);

    private final Map<String, String> words = new HashMap<>();
    private final PartitionRecord partition;

    private PartitionChanges(String line) {
        for (String word : line.split(" ")) {
            int at = word.indexOf('=');
            words.put(word.substring(0, at), word.substring(at + 1));
        }
        partition = (PartitionRecord) decode(words.get("partition")).message();
    }

    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        int cases = 0;
        int different = 0;
        for (String line; (line = input.readLine()) != null; cases++) {
            var one = new PartitionChanges(line);
            ApiMessageAndVersion record = one.build();
            one.count(record == null ? null : (PartitionChangeRecord) record.message());
            String ours = one.words.get("record");
            if (!encode(record).equals(ours) && different++ < PRINTED_DIFFERENCES) {
                System.out.printf("FAILED %s%n  state:   %s%n  Kafka:   %s%n  Corelog: %s%n",
                        line, one.partition, record, decode(ours));
            }
        }
        var missed = new ArrayList<>(List.of(Branch.values()));
        missed.removeAll(REACHED.keySet());
        System.out.println("reached: " + REACHED);
        missed.forEach(branch -> System.out.println("FAILED no case reaches " + branch));
        System.out.printf("%d of %s partition changes compared, %d differ%n",
                cases, arguments[0], different);
        boolean isComplete = missed.isEmpty() && cases == Long.parseLong(arguments[0]);
        boolean passed = isComplete && different == 0;
        System.out.println(passed ? "1 passed, 0 failed" : "0 passed, 1 failed");
        System.exit(passed ? 0 : 1);
    }

    /** Kafka's record; null if the partition does not change. */
    private ApiMessageAndVersion build() {
        var builder = new PartitionChangeBuilder(new PartitionRegistration(partition),
                partition.topicId(), partition.partitionId(), list("live")::contains, VERSION,
                Integer.parseInt(words.get("minIsr")), Boolean.parseBoolean(words.get("elr")))
                .setElection(PartitionChangeBuilder.Election.valueOf(words.get("election")))
                .setTargetIsr(list("isr"))
                .setTargetReplicas(list("replicas"))
                .setTargetRemoving(list("removing"))
                .setTargetAdding(list("adding"))
                .setTargetLeaderRecoveryState(LeaderRecoveryState.valueOf(words.get("recovery")))
                .setUncleanShutdownReplicas(list("uncleanShutdown"))
                .setDefaultDirProvider(broker -> new Uuid(1, broker));
        for (int broker : list("moved")) {
            var id = ByteBuffer.wrap(HEX.parseHex(words.get("directory")));
            builder.setDirectory(broker, new Uuid(id.getLong(), id.getLong()));
        }
        return builder.build().orElse(null);
    }

    private void count(PartitionChangeRecord change) {
        reach(Branch.NO_CHANGE, change == null);
        if (change == null) {
            return;
        }
        countLeader(change);
        var before = new PartitionRegistration(partition);
        var after = before.merge(change);
        boolean hasElr = Boolean.parseBoolean(words.get("elr"));
        reach(Branch.LAST_ISR_MEMBER_KEPT,
                !hasElr && list("isr").isEmpty() && change.leader() == -1 && after.isr.length > 0);
        reach(Branch.ISR_CHANGE_IN_EPOCH, change.isr() != null && change.leader() == SAME_LEADER);
        reach(Branch.ELR_GROWN, after.elr.length > before.elr.length);
        reach(Branch.ELR_CLEARED, hasElr && before.elr.length > 0 && after.elr.length == 0);
        for (int broker : list("uncleanShutdown")) {
            var elr = change.eligibleLeaderReplicas();
            reach(Branch.UNCLEAN_SHUTDOWN, partition.eligibleLeaderReplicas().contains(broker)
                    && !list("isr").contains(broker) && change.leader() != broker
                    && elr != null && !elr.isEmpty() && !elr.contains(broker));
        }
        reach(Branch.LAST_LEADER_SET, after.lastKnownElr.length > before.lastKnownElr.length);
        reach(Branch.LAST_LEADER_CLEARED, after.lastKnownElr.length < before.lastKnownElr.length);
        boolean isRequested = !list("adding").isEmpty() || !list("removing").isEmpty();
        reach(Branch.REASSIGNMENT_STARTED, !isReassigning(before) && isReassigning(after));
        reach(Branch.REASSIGNMENT_WAITING, isReassigning(before) && isReassigning(after));
        reach(Branch.REASSIGNMENT_COMPLETED, isRequested && !isReassigning(after));
        reach(Branch.FACTOR_REDUCED,
                list("removing").size() > list("adding").size() && !isReassigning(after));
        reach(Branch.DIRECTORY_MOVED, change.directories() != null && change.replicas() == null);
        reach(Branch.DEFAULT_DIRECTORY, after.replicas.length > before.replicas.length);
        reach(Branch.RECOVERED, change.leaderRecoveryState() == 0);
    }

    private void countLeader(PartitionChangeRecord change) {
        int leader = change.leader();
        reach(Branch.EPOCH_BUMP, leader == partition.leader());
        if (leader == SAME_LEADER || leader == partition.leader()) {
            return;
        }
        List<Integer> isr = list("isr");
        boolean isUnclean = change.leaderRecoveryState() == 1
                && words.get("recovery").equals("RECOVERED");
        boolean allowsUnclean = words.get("election").equals("UNCLEAN");
        boolean isLastKnown = partition.lastKnownElr().equals(List.of(leader));
        reach(Branch.OFFLINE, leader == -1);
        reach(Branch.ISR_ELECTION, isr.contains(leader));
        reach(Branch.PREFERRED_ELECTION, words.get("election").equals("PREFERRED")
                && isr.contains(partition.leader()) && list("live").contains(partition.leader())
                && list("removing").isEmpty());
        reach(Branch.ELR_ELECTION, isr.isEmpty() && !allowsUnclean && !isLastKnown && leader >= 0);
        reach(Branch.LAST_KNOWN_ELECTION, isUnclean && !allowsUnclean && isLastKnown);
        reach(Branch.UNCLEAN_ELECTION, isUnclean && allowsUnclean && !isLastKnown);
    }

    private static boolean isReassigning(PartitionRegistration state) {
        return state.addingReplicas.length + state.removingReplicas.length > 0;
    }

    private static void reach(Branch branch, boolean isReached) {
        if (isReached) {
            REACHED.merge(branch, 1, Integer::sum);
        }
    }

    private List<Integer> list(String name) {
        var brokers = new ArrayList<Integer>();
        for (String id : words.get(name).split(",")) {
            if (!id.isEmpty()) {
                brokers.add(Integer.valueOf(id));
            }
        }
        return brokers;
    }

    private static ApiMessageAndVersion decode(String hex) {
        var bytes = new ByteBufferAccessor(ByteBuffer.wrap(HEX.parseHex(hex)));
        return hex.isEmpty() ? null : MetadataRecordSerde.INSTANCE.read(bytes, hex.length() / 2);
    }

    private static String encode(ApiMessageAndVersion record) {
        if (record == null) {
            return "";
        }
        var cache = new ObjectSerializationCache();
        var bytes = ByteBuffer.allocate(MetadataRecordSerde.INSTANCE.recordSize(record, cache));
        MetadataRecordSerde.INSTANCE.write(record, cache, new ByteBufferAccessor(bytes));
        return HEX.formatHex(bytes.array());
    }
}
