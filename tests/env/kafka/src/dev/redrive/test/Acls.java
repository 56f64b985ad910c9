package dev.redrive.test;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;

/** Manages ACLs and SCRAM credentials. */
final class Acls {
    private final Admin admin;

    Acls(Admin admin) {
        this.admin = admin;
    }

    void register(Map<String, Cluster.Verb> verbs) {
        verbs.put("allow", arguments -> createAcl(arguments, AclPermissionType.ALLOW));
        verbs.put("deny", arguments -> createAcl(arguments, AclPermissionType.DENY));
        verbs.put("withdraw", this::deleteAcls);
        verbs.put("setPassword", this::setPassword);
    }

    private Object createAcl(JsonNode arguments, AclPermissionType type) throws Exception {
        admin.createAcls(List.of(binding(arguments, type))).all().get();
        return null;
    }

    /** Sets a user's password for both SCRAM mechanisms. */
    private Object setPassword(JsonNode arguments) throws Exception {
        String user = Arguments.text(arguments, "user");
        String password = Arguments.text(arguments, "password");
        // Brokers accept only one change per user in a request.
        for (ScramMechanism mechanism : List.of(ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512)) {
            var change = new UserScramCredentialUpsertion(user, new ScramCredentialInfo(mechanism, 4096), password);
            admin.alterUserScramCredentials(List.of(change)).all().get();
        }
        return null;
    }

    /** Deletes both the ALLOW and the DENY binding. */
    private Object deleteAcls(JsonNode arguments) throws Exception {
        var allowed = binding(arguments, AclPermissionType.ALLOW).toFilter();
        var denied = binding(arguments, AclPermissionType.DENY).toFilter();
        admin.deleteAcls(List.of(allowed, denied)).all().get();
        return null;
    }

    /**
     * {@code principal} defaults to User:ANONYMOUS, the principal of every client on a plaintext listener. {@code pattern} is
     * LITERAL or PREFIXED.
     */
    private static AclBinding binding(JsonNode arguments, AclPermissionType type) {
        var resource = ResourceType.valueOf(Arguments.text(arguments, "resource"));
        var patternType = PatternType.valueOf(Arguments.text(arguments, "pattern", "LITERAL"));
        var pattern = new ResourcePattern(resource, Arguments.text(arguments, "name"), patternType);
        var operation = AclOperation.valueOf(Arguments.text(arguments, "operation"));
        String principal = Arguments.text(arguments, "principal", "User:ANONYMOUS");
        return new AclBinding(pattern, new AccessControlEntry(principal, "*", operation, type));
    }
}
