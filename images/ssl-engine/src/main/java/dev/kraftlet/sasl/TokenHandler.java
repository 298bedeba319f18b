package dev.kraftlet.sasl;

import java.io.IOException;
import java.util.List;
import java.util.Map;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.UnsupportedCallbackException;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallback;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler;
import org.slf4j.LoggerFactory;

/** Validates OAuth tokens as Kafka does, but rejects those with the name of the nodes. */
public final class TokenHandler extends OAuthBearerValidatorCallbackHandler {
    private List<String> reserved;

    @Override
    public void configure(Map<String, ?> configs, String mechanism, List<AppConfigurationEntry> jaasEntries) {
        super.configure(configs, mechanism, jaasEntries);
        reserved = PlainHandler.principals(configs, "kraftlet.reserved.principals");
    }

    @Override
    public void handle(Callback[] callbacks) throws IOException, UnsupportedCallbackException {
        super.handle(callbacks);
        for (Callback callback : callbacks) {
            if (callback instanceof OAuthBearerValidatorCallback) {
                checkName((OAuthBearerValidatorCallback) callback);
            }
        }
    }

    private void checkName(OAuthBearerValidatorCallback login) {
        if (login.token() != null && reserved.contains("User:" + login.token().principalName())) {
            LoggerFactory.getLogger(TokenHandler.class).warn("rejected a token for User:{}, which is the name of the "
                + "nodes: rename the client, or add it to superUsers", login.token().principalName());
            // This also removes the token.
            login.error("invalid_token", null, null);
        }
    }
}
