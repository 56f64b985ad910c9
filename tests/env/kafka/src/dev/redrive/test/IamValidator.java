package dev.redrive.test;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.List;
import java.util.Map;
import java.util.Set;
import javax.security.auth.callback.Callback;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerToken;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallback;

/** Has the server in the JAAS option "verifier" check an MSK IAM token. It responds with the time at which the session ends. */
public final class IamValidator implements AuthenticateCallbackHandler {
    private final HttpClient client = HttpClient.newHttpClient();
    private URI verifier;

    private record Token(String value, long lifetimeMs, String principalName, Long startTimeMs, Set<String> scope)
            implements OAuthBearerToken {}

    @Override
    public void configure(Map<String, ?> configs, String mechanism, List<AppConfigurationEntry> jaas) {
        verifier = URI.create((String) jaas.get(0).getOptions().get("verifier"));
    }

    @Override
    public void handle(Callback[] callbacks) throws IOException {
        for (Callback callback : callbacks) {
            if (callback instanceof OAuthBearerValidatorCallback login) {
                HttpResponse<String> response = verify(login.tokenValue());
                if (response.statusCode() == 200) {
                    login.token(new Token(login.tokenValue(), Long.parseLong(response.body()), "iam", null, Set.of()));
                } else {
                    login.error(response.body(), null, null);
                }
            }
        }
    }

    private HttpResponse<String> verify(String token) throws IOException {
        try {
            HttpRequest request = HttpRequest.newBuilder(verifier).POST(HttpRequest.BodyPublishers.ofString(token)).build();
            return client.send(request, HttpResponse.BodyHandlers.ofString());
        } catch (InterruptedException interrupted) {
            throw new IOException(interrupted);
        }
    }

    @Override
    public void close() {}
}
