/**
 * Uses the main features of the library, and prints what it has seen. The first argument has the options of
 * `connect` as JSON.
 */
module.exports = async function useStore(QuorateClient, QuorateError) {
  const client = await QuorateClient.connect(JSON.parse(process.argv[2]));
  const { revision } = await client.put("key", "value");
  const { text } = await client.get("key");
  // A value that is larger than a message of the broker goes in parts with a checksum.
  await client.put("large", new Uint8Array(1_400_000));
  const { length } = (await client.get("large")).value;
  const error = await client.put("", "no key").catch((error) => error);

  let watched;
  for await (const { keyValue } of client.watch("key", { fromRevision: revision })) {
    watched = keyValue.text;
    break;
  }

  const lock = await client.mutex("lock").lock();
  const { isHeld } = lock;
  await lock[Symbol.asyncDispose]();

  const queue = client.queue("mails");
  await queue.add("welcome");
  const job = await queue.take();
  await job.finish();

  await client.close();
  const failure = error instanceof QuorateError && error.name;
  console.log(JSON.stringify({ text, length, failure, watched, isHeld, job: job.text }));
};
