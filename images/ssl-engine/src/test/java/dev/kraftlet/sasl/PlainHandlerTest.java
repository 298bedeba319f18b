package dev.kraftlet.sasl;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.NameCallback;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.login.AppConfigurationEntry.LoginModuleControlFlag;
import org.apache.kafka.common.security.plain.PlainAuthenticateCallback;
import org.apache.kafka.common.security.plain.PlainLoginModule;
import org.junit.jupiter.api.Test;

class PlainHandlerTest {
    @Test
    void textOfAReferenceIsNoPassword() throws Exception {
        for (String text : new String[] {"${env:A}", "a${dir:/b:c}", "${vault:a}", "${A}", "$(A)", "$ADMIN_2"}) {
            assertFalse(admits(new PlainHandler(), "node", text, text), text);
        }
    }

    @Test
    void realPasswordsWork() throws Exception {
        for (String password : new String[] {"a", "$ecret7x", "pa$(ss)w0rd", "Tr0ub${a:b}4", "$1A", "\u00fc"}) {
            assertTrue(admits(new PlainHandler(), "a", password, password), password);
            assertFalse(admits(new PlainHandler(), "a", password, password + "x"), password);
        }
        assertFalse(admits(new PlainHandler(), "a", null, "a"));
    }

    @Test
    void nodesAndAgentsAreNotLockedOut() throws Exception {
        assertTrue(admits(new PlainHandler.BetweenNodes(), "node", "${env:A}", "${env:A}"));
        assertTrue(admits(new PlainHandler.BetweenNodes(), "agent", "$A", "$A"));
        assertFalse(admits(new PlainHandler.BetweenNodes(), "other", "${env:A}", "${env:A}"));
    }

    private static boolean admits(PlainHandler handler, String user, String expected, String sent) throws Exception {
        Map<String, String> options = new HashMap<>();
        options.put("username", "node");
        options.put("user_" + user, expected);
        AppConfigurationEntry entry =
                new AppConfigurationEntry(PlainLoginModule.class.getName(), LoginModuleControlFlag.REQUIRED, options);
        handler.configure(
                Collections.singletonMap("config.providers", Arrays.asList("env", "dir")),
                "PLAIN",
                Collections.singletonList(entry));

        PlainAuthenticateCallback login = new PlainAuthenticateCallback(sent.toCharArray());
        handler.handle(new Callback[] {new NameCallback("name", user), login});
        return login.authenticated();
    }
}
