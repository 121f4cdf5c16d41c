// The adapter of tests/clients/security, whose logins.py describes the request.

const fs = require('fs')
const readline = require('readline')
const { setTimeout: sleep } = require('timers/promises')
const { Kafka, logLevel } = require('kafkajs')

function settings(request) {
  const keystore = request.keystore ? fs.readFileSync(request.keystore) : undefined
  const ssl = request.ca && { ca: fs.readFileSync(request.ca), key: keystore, cert: keystore }
  const sasl = request.mechanism && {
    mechanism: request.mechanism.toLowerCase(),
    username: request.user,
    password: request.password,
    oauthBearerProvider: async () => ({ value: request.token }),
  }
  const rest = { logLevel: logLevel.NOTHING, retry: { retries: 1 }, connectionTimeout: 30000 }
  // The default of 10 s is above the test's session lifetime.
  return { brokers: [request.bootstrap], ssl, sasl, reauthenticationThreshold: 1000, ...rest }
}

async function read(kafka, topic, offset) {
  const consumer = kafka.consumer({ groupId: `${topic}-${offset}`, maxWaitTimeInMs: 10 })
  try {
    await consumer.connect()
    await consumer.subscribe({ topic })
    return await new Promise((resolve, reject) => {
      const eachMessage = async ({ message }) => resolve(message.value.toString())
      consumer.run({ eachMessage }).catch(reject)
      consumer.seek({ topic, partition: 0, offset })
    })
  } finally {
    await consumer.disconnect()
  }
}

async function login(request) {
  const { topic, value } = request
  const kafka = new Kafka(settings(request))
  const producer = kafka.producer()
  let offset
  try {
    await producer.connect()
    for (let sent = 0; sent < request.records; sent++) {
      await sleep(request.pause_ms)
      offset = (await producer.send({ topic, messages: [{ value }] }))[0].baseOffset
    }
  } finally {
    await producer.disconnect()
  }
  if ((await read(kafka, topic, offset)) !== value) {
    throw new Error('another record was read than was written')
  }
  return Number(offset)
}

async function main() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const reply = await login(JSON.parse(line).login).then(
      (ok) => ({ ok }),
      (error) => ({ error: `${error.name}: ${error.message}` }))
    process.stdout.write(`${JSON.stringify(reply)}\n`)
  }
  process.exit(0)
}

main()
