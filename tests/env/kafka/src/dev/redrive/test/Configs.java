package dev.redrive.test;

import com.fasterxml.jackson.databind.JsonNode;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.TimeoutException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.Config;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.FeatureUpdate;
import org.apache.kafka.clients.admin.UpdateFeaturesOptions;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.ClientQuotaAlteration;
import org.apache.kafka.common.quota.ClientQuotaEntity;
import org.apache.kafka.common.quota.ClientQuotaFilter;
import org.apache.kafka.common.quota.ClientQuotaFilterComponent;

/** Manages the configs of topics, groups and brokers, and the cluster's feature levels. */
final class Configs {
    private final Admin admin;

    Configs(Admin admin) {
        this.admin = admin;
    }

    void register(Map<String, Cluster.Verb> verbs) {
        verbs.put("configs", this::get);
        verbs.put("alterConfigs", this::alter);
        verbs.put("updateFeature", this::updateFeature);
        verbs.put("featureLevel", this::featureLevel);
    }

    /** With {@code overrides}, returns only the configs that are set on the resource itself. */
    private Object get(JsonNode arguments) throws Exception {
        ConfigResource resource = resource(arguments);
        Config config = admin.describeConfigs(List.of(resource)).all().get().get(resource);
        return arguments.path("overrides").asBoolean() ? overrides(config) : values(config.entries());
    }

    static Map<String, String> overrides(Config config) {
        var dynamic = config.entries().stream().filter(entry -> switch (entry.source()) {
            case DYNAMIC_TOPIC_CONFIG, DYNAMIC_GROUP_CONFIG, DYNAMIC_BROKER_CONFIG, DYNAMIC_DEFAULT_BROKER_CONFIG -> true;
            default -> false;
        });
        return values(dynamic.toList());
    }

    private static Map<String, String> values(Collection<ConfigEntry> entries) {
        Map<String, String> values = new TreeMap<>();
        entries.forEach(entry -> values.put(entry.name(), entry.value()));
        return values;
    }

    private Object alter(JsonNode arguments) throws Exception {
        List<AlterConfigOp> changes = new ArrayList<>();
        Arguments.map(arguments, "set").forEach(
            (name, value) -> changes.add(new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET)));
        Arguments.texts(arguments, "delete").forEach(
            name -> changes.add(new AlterConfigOp(new ConfigEntry(name, null), AlterConfigOp.OpType.DELETE)));
        admin.incrementalAlterConfigs(Map.of(resource(arguments), changes)).all().get();
        awaitBroker();
        return null;
    }

    /**
     * Waits until a broker has applied the changes made so far. The controller acknowledges a change before that, and a broker
     * describes it just before applying it. A broker handles changes in order, so this makes two more, to a quota that nothing uses.
     * Polling the config itself would also hang if the operator reverts it.
     */
    private void awaitBroker() throws Exception {
        String clientId = "barrier-" + UUID.randomUUID();
        setQuotaAndWait(clientId, 1e9);
        setQuotaAndWait(clientId, null);
    }

    /** A null rate removes the quota. */
    private void setQuotaAndWait(String clientId, Double rate) throws Exception {
        var entity = new ClientQuotaEntity(Map.of(ClientQuotaEntity.CLIENT_ID, clientId));
        var change = new ClientQuotaAlteration.Op("controller_mutation_rate", rate);
        admin.alterClientQuotas(List.of(new ClientQuotaAlteration(entity, List.of(change)))).all().get();
        var filter = ClientQuotaFilter.containsOnly(List.of(ClientQuotaFilterComponent.ofEntity(ClientQuotaEntity.CLIENT_ID, clientId)));
        Instant deadline = Instant.now().plusSeconds(30);
        while (admin.describeClientQuotas(filter).entities().get().containsKey(entity) != (rate != null)) {
            if (Instant.now().isAfter(deadline)) {
                throw new TimeoutException("the broker did not apply the change");
            }
        }
    }

    /** A broker's name is its ID. An empty name selects the cluster-wide default. */
    private static ConfigResource resource(JsonNode arguments) {
        ConfigResource.Type type = ConfigResource.Type.valueOf(Arguments.text(arguments, "resource"));
        return new ConfigResource(type, Arguments.text(arguments, "name"));
    }

    private Object updateFeature(JsonNode arguments) throws Exception {
        short level = (short) arguments.get("level").asInt();
        String feature = Arguments.text(arguments, "feature");
        boolean isUpgrade = level >= level(feature);
        var kind = isUpgrade ? FeatureUpdate.UpgradeType.UPGRADE : FeatureUpdate.UpgradeType.SAFE_DOWNGRADE;
        admin.updateFeatures(Map.of(feature, new FeatureUpdate(level, kind)), new UpdateFeaturesOptions()).all().get();
        return null;
    }

    private Object featureLevel(JsonNode arguments) throws Exception {
        return level(Arguments.text(arguments, "feature"));
    }

    /** Returns the feature's level, or 0 if it is not finalized. */
    private short level(String feature) throws Exception {
        var finalized = admin.describeFeatures().featureMetadata().get().finalizedFeatures().get(feature);
        return finalized == null ? 0 : finalized.maxVersionLevel();
    }
}
