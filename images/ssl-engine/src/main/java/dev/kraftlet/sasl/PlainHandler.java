package dev.kraftlet.sasl;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.security.MessageDigest;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.regex.Pattern;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.NameCallback;
import javax.security.auth.callback.UnsupportedCallbackException;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.common.security.JaasContext;
import org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.kafka.common.security.plain.PlainAuthenticateCallback;
import org.apache.kafka.common.security.plain.PlainLoginModule;

/**
 * Checks SASL/PLAIN passwords as Kafka does, but admits no user whose password is a placeholder or an unresolved reference.
 * Kafka keeps the text of a reference that it cannot resolve (ConfigTransformer), and that text is no secret.
 */
public class PlainHandler implements AuthenticateCallbackHandler {
    /** The same forms as in {@code is_placeholder} of Rust. Both are tested with tests/fixtures/passwords.txt. */
    private static final Pattern PLACEHOLDER = Pattern.compile(
            "(?s)null|<.*>|ENC\\[.*\\]|\\{\\{.*\\}\\}|\\$\\{.*\\}|#\\{.*\\}#|(vault:|ref\\+|op://).*"
                    + "|\\$\\([\\w.-]+\\)|\\$[A-Z_][A-Z0-9_]*");

    private List<AppConfigurationEntry> entries;
    private String[] providers;
    private List<String> superUsers;
    private Object agentUser;

    @Override
    public void configure(Map<String, ?> configs, String mechanism, List<AppConfigurationEntry> jaasEntries) {
        entries = jaasEntries;
        // It is a text or a list, depending on the release.
        Object names = configs.get("config.providers");
        providers = names == null ? new String[0] : names.toString().split("[\\[\\], ]+");
        superUsers = principals(configs, "super.users");
        agentUser = configs.get("kraftlet.agent.username");
    }

    @Override
    public void handle(Callback[] callbacks) throws UnsupportedCallbackException {
        String user = null;
        for (Callback callback : callbacks) {
            if (callback instanceof NameCallback) {
                user = ((NameCallback) callback).getDefaultName();
            } else if (callback instanceof PlainAuthenticateCallback) {
                PlainAuthenticateCallback login = (PlainAuthenticateCallback) callback;
                login.authenticated(user != null && admits(user, new String(login.password())));
            } else {
                throw new UnsupportedCallbackException(callback);
            }
        }
    }

    @Override
    public void close() {}

    private boolean admits(String user, String password) {
        String expected = option("user_" + user);
        return expected != null
                && MessageDigest.isEqual(password.getBytes(UTF_8), expected.getBytes(UTF_8))
                && !isRejected(user, expected);
    }

    boolean isRejected(String user, String password) {
        return hasReference(password) || PLACEHOLDER.matcher(password).matches();
    }

    /** If the line does not show the user of the nodes, each super user may be theirs. */
    final boolean mayBeOfCluster(String user) {
        return user.equals(agentUser) || (option("username") == null && superUsers.contains("User:" + user));
    }

    static List<String> principals(Map<String, ?> configs, String key) {
        return Arrays.asList(Objects.toString(configs.get(key), "").split(";"));
    }

    /** Without such a provider, the same characters may be a part of a real password. */
    final boolean hasReference(String password) {
        for (String provider : providers) {
            if (!provider.isEmpty() && password.contains("${" + provider + ":")) {
                return true;
            }
        }
        return false;
    }

    final String option(String name) {
        return JaasContext.configEntryOption(entries, name, PlainLoginModule.class.getName());
    }

    /** Never rejects the nodes' user. The agents keep a placeholder too, because they send the same text. */
    public static final class BetweenNodes extends PlainHandler {
        @Override
        boolean isRejected(String user, String password) {
            if (user.equals(option("username"))) {
                return false;
            }
            return mayBeOfCluster(user) ? hasReference(password) : super.isRejected(user, password);
        }
    }
}
