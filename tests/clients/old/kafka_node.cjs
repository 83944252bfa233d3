// kafka_node.cjs ADDRESS TOPIC: writes three records without compression and three with gzip, and prints the end offset.
const { promisify } = require("node:util");
const { once } = require("node:events");
const { argv, stdout } = require("node:process");
const kafka = require("kafka-node");

const CODECS = { none: 0, gzip: 1 };

async function main(kafkaHost, topic) {
  const client = new kafka.KafkaClient({ kafkaHost });
  const producer = new kafka.Producer(client, { requireAcks: -1 });
  await once(producer, "ready");
  for (const [codec, attributes] of Object.entries(CODECS)) {
    const messages = ["a", "b", "c"].map((value) => new kafka.KeyedMessage(codec, value));
    await promisify(producer.send).call(producer, [{ topic, messages, attributes }]);
  }

  const offset = new kafka.Offset(client);
  const latest = await promisify(offset.fetchLatestOffsets).call(offset, [topic]);
  stdout.write(`${latest[topic][0]}\n`);
  client.close();
}

main(...argv.slice(2));
