package dev.redrive.test;

import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.sink.SinkConnector;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;

/** A sink that hands failed records to Connect's ErrantRecordReporter, as the JDBC and S3 sinks do. */
public final class OrderSink extends SinkConnector {
    /** Connect instantiates the tasks, so they look up their deployment by connector name. */
    static final Map<String, Deployment> DEPLOYMENTS = new ConcurrentHashMap<>();

    private Map<String, String> config;

    @Override
    public String version() {
        return "1";
    }

    @Override
    public ConfigDef config() {
        return new ConfigDef();
    }

    @Override
    public void start(Map<String, String> config) {
        this.config = config;
    }

    @Override
    public Class<? extends Task> taskClass() {
        return OrderTask.class;
    }

    @Override
    public List<Map<String, String>> taskConfigs(int maxTasks) {
        return List.of(config);
    }

    @Override
    public void stop() {}

    public static final class OrderTask extends SinkTask {
        private Deployment deployment;

        @Override
        public String version() {
            return "1";
        }

        @Override
        public void start(Map<String, String> config) {
            deployment = DEPLOYMENTS.get(config.get("name"));
        }

        @Override
        public void put(Collection<SinkRecord> records) {
            for (SinkRecord record : records) {
                try {
                    // Like a JDBC sink, it has a table only for its first topic.
                    if (!deployment.get("topic").split(",")[0].equals(record.topic())) {
                        throw new IllegalArgumentException("no table " + record.topic());
                    }
                    deployment.charge(Order.parse((String) record.value()));
                } catch (RuntimeException failure) {
                    context.errantRecordReporter().report(record, failure);
                }
            }
        }

        @Override
        public void stop() {}
    }
}
