// Confluent's serializers for JavaScript. test_serializers.py describes the requests.
'use strict';

const fs = require('node:fs');
const readline = require('node:readline');
const protobuf = require('@bufbuild/protobuf');
const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt');
const confluent = require('@confluentinc/schemaregistry');

const HEADER = confluent.VALUE_SCHEMA_ID_HEADER;
const NAMES = { AVRO: 'Avro', JSON: 'Json', PROTOBUF: 'Protobuf' };
const files = protobuf.fromBinary(FileDescriptorSetSchema, fs.readFileSync(process.argv[2]));
const types = protobuf.createFileRegistry(files);

function serde(kind, { url, login, format }, config) {
  const client = new confluent.SchemaRegistryClient({
    baseURLs: [url],
    basicAuthCredentials: { credentialsSource: 'USER_INFO', userInfo: login },
  });
  const validation = format === 'JSON' ? { validate: true } : {};
  const Serde = confluent[NAMES[format] + kind];
  return new Serde(client, confluent.SerdeType.VALUE, { ...validation, ...config });
}

async function write(request) {
  const { format, topic, message, mode, id } = request;
  const serializer = serde('Serializer', request, {
    autoRegisterSchemas: ['register', 'normalize', 'header'].includes(mode),
    normalizeSchemas: mode === 'normalize',
    useLatestVersion: mode === 'latest',
    ...(mode === 'id' && { useSchemaId: id }),
    ...(mode === 'header' && { schemaIdSerializer: confluent.HeaderSchemaIdSerializer }),
  });
  let { value } = request;
  if (format === 'PROTOBUF') {
    serializer.registry.add(types.getMessage(message));
    value = protobuf.fromJson(types.getMessage(message), value);
  }
  const headers = {};
  const payload = await serializer.serialize(topic, value, headers);
  return { payload: payload.toString('base64'), header: headers[HEADER]?.toString('base64') ?? '' };
}

async function read(request) {
  const { format, topic, message, payload, header } = request;
  const headers = header ? { [HEADER]: Buffer.from(header, 'base64') } : {};
  const deserializer = serde('Deserializer', request, {});
  const value = await deserializer.deserialize(topic, Buffer.from(payload, 'base64'), headers);
  if (format !== 'PROTOBUF') return value;
  if (value.$typeName !== message) throw new Error(`the record is a ${value.$typeName}`);
  return protobuf.toJson(types.getMessage(message), value);
}

async function main() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const request = JSON.parse(line);
    const reply = await { write, read }[request.op](request).then(
      (ok) => ({ ok }),
      (error) => ({ error: `${error.message} (${error.errorCode ?? error.status})` }),
    );
    console.log(JSON.stringify(reply));
  }
}

main();
