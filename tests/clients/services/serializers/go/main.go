// Confluent's serializers for Go. test_serializers.py describes the requests.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/avrov2"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/jsonschema"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// Order is the value from which the serializers derive an Avro schema or a JSON Schema.
type Order struct {
	ID       int64             `avro:"id" json:"id"`
	Name     string            `avro:"name" json:"name"`
	Customer Customer          `avro:"customer" json:"customer"`
	Lines    []Line            `avro:"lines" json:"lines"`
	Tags     map[string]string `avro:"tags" json:"tags"`
}

type Customer struct {
	City string `avro:"city" json:"city"`
	Zip  int32  `avro:"zip" json:"zip"`
}

type Line struct {
	Sku   string `avro:"sku" json:"sku"`
	Count int32  `avro:"count" json:"count"`
}

type record struct {
	Payload []byte `json:"payload"`
	Header  []byte `json:"header"`
}

type request struct {
	record
	Op, URL, Login, Format, Topic, Message, Mode string
	ID                                           int
	Typed                                        bool
	Value                                        json.RawMessage
}

var files *protoregistry.Files

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func newMessage(name string) proto.Message {
	found := must(files.FindDescriptorByName(protoreflect.FullName(name)))
	return dynamicpb.NewMessage(found.(protoreflect.MessageDescriptor))
}

func write(client schemaregistry.Client, r request) (any, error) {
	config := *serde.NewSerializerConfig()
	config.AutoRegisterSchemas = r.Mode == "register" || r.Mode == "normalize" || r.Mode == "header"
	config.NormalizeSchemas = r.Mode == "normalize"
	config.UseLatestVersion = r.Mode == "latest"
	if r.Mode == "id" {
		config.UseSchemaID = r.ID
	}
	var serializer serde.Serializer
	var base *serde.BaseSerializer
	switch r.Format {
	case "AVRO":
		own := avrov2.SerializerConfig{SerializerConfig: config}
		one := must(avrov2.NewSerializer(client, serde.ValueSerde, &own))
		serializer, base = one, &one.BaseSerializer
	case "JSON":
		own := jsonschema.SerializerConfig{SerializerConfig: config, EnableValidation: true}
		one := must(jsonschema.NewSerializer(client, serde.ValueSerde, &own))
		serializer, base = one, &one.BaseSerializer
	default:
		own := protobuf.SerializerConfig{SerializerConfig: config}
		one := must(protobuf.NewSerializer(client, serde.ValueSerde, &own))
		serializer, base = one, &one.BaseSerializer
	}
	if r.Mode == "header" {
		base.SchemaIDSerializer = serde.HeaderSchemaIDSerializer
	}
	value, err := parse(r)
	if err != nil {
		return nil, err
	}
	headers, payload, err := serializer.SerializeWithHeaders(r.Topic, value)
	written := record{payload, []byte{}}
	for _, header := range headers {
		written.Header = header.Value
	}
	return written, err
}

func parse(r request) (any, error) {
	if r.Format == "PROTOBUF" {
		message := newMessage(r.Message)
		return message, protojson.Unmarshal(r.Value, message)
	}
	order := &Order{}
	return order, json.Unmarshal(r.Value, order)
}

func read(client schemaregistry.Client, r request) (any, error) {
	headers := []kafka.Header{{Key: serde.ValueSchemaIDHeader, Value: r.Header}}
	var value map[string]any
	switch r.Format {
	case "AVRO":
		one := must(avrov2.NewDeserializer(client, serde.ValueSerde, avrov2.NewDeserializerConfig()))
		return &value, one.DeserializeWithHeadersInto(r.Topic, headers, r.Payload, &value)
	case "JSON":
		config := jsonschema.NewDeserializerConfig()
		config.EnableValidation = true
		one := must(jsonschema.NewDeserializer(client, serde.ValueSerde, config))
		return &value, one.DeserializeWithHeadersInto(r.Topic, headers, r.Payload, &value)
	}
	one := must(protobuf.NewDeserializer(client, serde.ValueSerde, protobuf.NewDeserializerConfig()))
	one.MessageFactory = func(_, name string) (any, error) {
		if name != r.Message && !r.Typed {
			return nil, fmt.Errorf("the record is a %s", name)
		}
		return newMessage(r.Message), nil
	}
	message, err := one.DeserializeWithHeaders(r.Topic, headers, r.Payload)
	if err != nil {
		return nil, err
	}
	text, err := protojson.Marshal(message.(proto.Message))
	return json.RawMessage(text), err
}

func respond(r request) map[string]any {
	user, password, _ := strings.Cut(r.Login, ":")
	config := schemaregistry.NewConfigWithBasicAuthentication(r.URL, user, password)
	client := must(schemaregistry.NewClient(config))
	defer client.Close()
	operation := read
	if r.Op == "write" {
		operation = write
	}
	result, err := operation(client, r)
	if err != nil {
		return map[string]any{"error": err.Error()}
	}
	return map[string]any{"ok": result}
}

func main() {
	var set descriptorpb.FileDescriptorSet
	must(0, proto.Unmarshal(must(os.ReadFile(os.Args[1])), &set))
	files = must(protodesc.NewFiles(&set))
	requests, replies := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for requests.More() {
		var r request
		must(0, requests.Decode(&r))
		must(0, replies.Encode(respond(r)))
	}
}
