import java.util.HashSet;
import java.util.Map;
import java.util.Random;
import java.util.Set;

import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.common.metadata.RemoveUserScramCredentialRecord;
import org.apache.kafka.common.metadata.UserScramCredentialRecord;
import org.apache.kafka.image.ScramDelta;
import org.apache.kafka.image.ScramImage;

/**
 * Replays random histories of SCRAM users as a node does that starts without a snapshot, and prints how many of them lose
 * a user. Each history begins with the user in the argument, which is never deleted.
 */
public final class ScramOrder {
    private static final ScramMechanism MECHANISM = ScramMechanism.SCRAM_SHA_512;

    private ScramOrder() {
    }

    public static void main(String[] arguments) {
        Random random = new Random(1);
        int losses = 0;
        // The last size needs a table of 65,536 buckets.
        for (int size = 2; size <= 32_768; size *= 2) {
            for (int history = 0; history < 10 + 20_000 / size; history++) {
                losses += losesUser(arguments[0], size, random) ? 1 : 0;
            }
        }
        System.out.println(losses);
    }

    private static boolean losesUser(String permanentUser, int size, Random random) {
        ScramDelta delta = new ScramDelta(ScramImage.EMPTY);
        Set<String> expected = new HashSet<>(Set.of(permanentUser));
        delta.replay(credential(permanentUser));
        for (int count = 0; count < size; count++) {
            String user = Long.toHexString(random.nextLong());
            delta.replay(credential(user));
            if (random.nextBoolean()) {
                delta.replay(new RemoveUserScramCredentialRecord().setName(user).setMechanism(MECHANISM.type()));
            } else {
                expected.add(user);
            }
        }
        return !delta.apply().mechanisms().getOrDefault(MECHANISM, Map.of()).keySet().equals(expected);
    }

    private static UserScramCredentialRecord credential(String user) {
        return new UserScramCredentialRecord().setName(user).setMechanism(MECHANISM.type()).setIterations(4096);
    }
}
