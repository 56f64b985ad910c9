package dev.redrive.test;

import javax.security.auth.callback.Callback;
import javax.security.auth.callback.UnsupportedCallbackException;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerExtensionsValidatorCallback;
import org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler;

/** Accepts unsigned tokens, and rejects a SASL extension logicalCluster other than "lkc-1". */
public final class TokenValidator extends OAuthBearerUnsecuredValidatorCallbackHandler {
    @Override
    public void handle(Callback[] callbacks) throws UnsupportedCallbackException {
        super.handle(callbacks);
        for (Callback callback : callbacks) {
            if (callback instanceof OAuthBearerExtensionsValidatorCallback extensions) {
                String cluster = extensions.inputExtensions().map().getOrDefault("logicalCluster", "lkc-1");
                if (!cluster.equals("lkc-1")) {
                    extensions.error("logicalCluster", "there is no cluster " + cluster);
                }
            }
        }
    }
}
