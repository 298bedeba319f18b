package dev.kraftlet.sasl;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Paths;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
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
    void placeholdersAreThoseOfKraftlet() throws Exception {
        List<String> rows = Files.readAllLines(Paths.get("../../tests/fixtures/passwords.txt"));
        for (String row : rows.subList(1, rows.size())) {
            String text = row.split(" ", 2)[1];
            assertEquals(row.startsWith("password "), admits(new PlainHandler(), "a", text, text), row);
            assertEquals(row.startsWith("password "), admits(new PlainHandler.BetweenNodes(), "a", text, text), row);
            assertTrue(admits(new PlainHandler.BetweenNodes(), "node", text, text), row);
            assertTrue(admits(new PlainHandler.BetweenNodes(), "agent", text, text), row);
        }
    }

    @Test
    void superUsersAreSparedOnlyIfTheUserOfNodesIsUnknown() throws Exception {
        assertFalse(admits(new PlainHandler.BetweenNodes(), "admin", "null", "null"));
        assertTrue(admits(new PlainHandler.BetweenNodes(), null, "admin", "null", "null"));
        assertFalse(admits(new PlainHandler.BetweenNodes(), null, "other", "null", "null"));
    }

    @Test
    void nodesAndAgentsAreNotLockedOut() throws Exception {
        assertTrue(admits(new PlainHandler.BetweenNodes(), "node", "${env:A}", "${env:A}"));
        assertTrue(admits(new PlainHandler.BetweenNodes(), "agent", "$A", "$A"));
        assertFalse(admits(new PlainHandler.BetweenNodes(), "other", "${env:A}", "${env:A}"));
    }

    private static boolean admits(PlainHandler handler, String user, String expected, String sent) throws Exception {
        return admits(handler, "node", user, expected, sent);
    }

    private static boolean admits(PlainHandler handler, String ofNodes, String user, String expected, String sent)
            throws Exception {
        Map<String, String> options = new HashMap<>();
        options.put("username", ofNodes);
        options.put("user_" + user, expected);
        AppConfigurationEntry entry =
                new AppConfigurationEntry(PlainLoginModule.class.getName(), LoginModuleControlFlag.REQUIRED, options);
        Map<String, Object> configs = new HashMap<>();
        configs.put("config.providers", Arrays.asList("env", "dir"));
        configs.put("super.users", "User:CN=demo-node;User:admin");
        configs.put("kraftlet.agent.username", "agent");
        handler.configure(configs, "PLAIN", Collections.singletonList(entry));

        PlainAuthenticateCallback login = new PlainAuthenticateCallback(sent.toCharArray());
        handler.handle(new Callback[] {new NameCallback("name", user), login});
        return login.authenticated();
    }
}
