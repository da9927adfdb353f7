package leasekeeper;

import com.zaxxer.hikari.HikariDataSource;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Gives each running pool of a secret its own consumer ID, because pools that share an ID acknowledge for each other. */
final class ConsumerIds {
    /** The key is the secret and the ID. It leaves out the socket, because different paths can lead to the same agent. */
    private static final Map<List<String>, HikariDataSource> OWNERS = new HashMap<>();

    private ConsumerIds() {
    }

    /** Returns the agent with the first free ID of NAME, NAME.1, NAME.2 and so on. The pool owns that ID until it is closed. */
    static synchronized Agent claim(Agent agent, HikariDataSource pool) {
        forgetClosedPools();
        String id = agent.consumer();
        for (int slot = 1; OWNERS.putIfAbsent(List.of(agent.secret(), id), pool) != null; slot++) {
            id = String.format("%.58s.", agent.consumer()) + slot; // An ID has at most 64 characters.
        }
        return new Agent(agent.socket(), agent.secret(), id);
    }

    static synchronized void forgetClosedPools() {
        OWNERS.values().removeIf(HikariDataSource::isClosed);
    }
}
