package dev.redrive.test;

import java.nio.charset.StandardCharsets;
import java.util.Map;
import org.apache.kafka.common.header.Header;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.kafka.listener.adapter.RecordFilterStrategy;

/** A {@link Recoverer} that skips the records that were replayed for other groups, as docs/reference/targets.md shows. */
@Import(Recoverer.class)
class Skipping {
    static Class<?> configure(Map<String, String> properties) {
        Recoverer.configure(properties);
        return Skipping.class;
    }

    @Bean
    RecordFilterStrategy<Object, Object> skipOtherGroups(@Value("${group}") String group) {
        return record -> {
            Header header = record.headers().lastHeader("redrive.group");
            return header != null && !group.equals(new String(header.value(), StandardCharsets.UTF_8));
        };
    }
}
