package dev.kraftlet.sasl;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.security.MessageDigest;
import java.util.List;
import java.util.Map;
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
    /** The same forms as in {@code is_placeholder} of src/cluster/password_references.rs. */
    private static final Pattern PLACEHOLDER =
            Pattern.compile("\\$(\\([\\w.-]+\\)|\\{[\\w.-]+(:[^}]*)?\\}|[A-Z_][A-Z0-9_]*)");

    private List<AppConfigurationEntry> entries;
    private String[] providers;

    @Override
    public void configure(Map<String, ?> configs, String mechanism, List<AppConfigurationEntry> jaasEntries) {
        entries = jaasEntries;
        // It is a text or a list, depending on the release.
        Object names = configs.get("config.providers");
        providers = names == null ? new String[0] : names.toString().split("[\\[\\], ]+");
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

    /** Never rejects the nodes' user. It leaves placeholders to {@code kraftlet init}, which keeps that of the agents. */
    public static final class BetweenNodes extends PlainHandler {
        @Override
        boolean isRejected(String user, String password) {
            return hasReference(password) && !user.equals(option("username"));
        }
    }
}
