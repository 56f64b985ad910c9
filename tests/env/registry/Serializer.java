import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.DescriptorProtos.FileDescriptorProto;
import com.google.protobuf.DescriptorProtos.FileDescriptorSet;
import com.google.protobuf.Descriptors.FileDescriptor;
import com.google.protobuf.DynamicMessage;
import io.apicurio.registry.serde.avro.AvroKafkaSerializer;
import io.apicurio.registry.serde.protobuf.ProtobufKafkaSerializer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.io.DecoderFactory;
import org.apache.kafka.common.header.internals.RecordHeaders;

/**
 * Writes records with Apicurio's serializers. It reads a request from stdin and prints the records, both as JSON.
 *
 * <p>The request has the serializer's {@code config}, the {@code topic}, the {@code values} in plain Avro or Protobuf encoding,
 * and either the {@code avro} schema or a {@code descriptorSet} with the {@code message} name. Bytes are base64.
 */
public final class Serializer {
    private static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] arguments) throws Exception {
        JsonNode request = JSON.readTree(System.in);
        List<Object> records = request.has("avro") ? avro(request) : protobuf(request);
        System.out.println(JSON.writeValueAsString(records));
        // The registry client's threads would keep the JVM alive.
        System.exit(0);
    }

    private static List<Object> avro(JsonNode request) throws Exception {
        var reader = new GenericDatumReader<Object>(new Schema.Parser().parse(request.get("avro").asText()));
        List<Object> values = new ArrayList<>();
        for (JsonNode value : request.get("values")) {
            values.add(reader.read(null, DecoderFactory.get().binaryDecoder(value.binaryValue(), null)));
        }
        return serialize(new AvroKafkaSerializer<>(), request, values);
    }

    private static List<Object> protobuf(JsonNode request) throws Exception {
        // protoc lists each file after its imports, so the main file comes last.
        Map<String, FileDescriptor> files = new HashMap<>();
        FileDescriptor main = null;
        for (FileDescriptorProto file : FileDescriptorSet.parseFrom(request.get("descriptorSet").binaryValue()).getFileList()) {
            main = FileDescriptor.buildFrom(file, file.getDependencyList().stream().map(files::get).toArray(FileDescriptor[]::new));
            files.put(file.getName(), main);
        }
        String name = request.get("message").asText();
        var type = main.findMessageTypeByName(name.substring(name.lastIndexOf('.') + 1));
        List<DynamicMessage> values = new ArrayList<>();
        for (JsonNode value : request.get("values")) {
            values.add(DynamicMessage.parseFrom(type, value.binaryValue()));
        }
        return serialize(new ProtobufKafkaSerializer<>(), request, values);
    }

    private static <T> List<Object> serialize(
        org.apache.kafka.common.serialization.Serializer<T> serializer, JsonNode request, List<T> values) {
        Map<String, String> config = new HashMap<>();
        request.get("config").fields().forEachRemaining(entry -> config.put(entry.getKey(), entry.getValue().asText()));
        serializer.configure(config, false);
        List<Object> records = new ArrayList<>();
        for (T value : values) {
            var headers = new RecordHeaders();
            byte[] bytes = serializer.serialize(request.get("topic").asText(), headers, value);
            List<Object> pairs = new ArrayList<>();
            headers.forEach(header -> pairs.add(List.of(header.key(), header.value())));
            records.add(Map.of("value", bytes, "headers", pairs));
        }
        return records;
    }
}
