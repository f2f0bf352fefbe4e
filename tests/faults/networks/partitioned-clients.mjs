// Keeps clients of three kinds at one member, and prints a line for each step that they reach:   partitioned-clients.mjs URL CLUSTER
// A line of input says that the member is cut off. No client is told the addresses of the other members.
import { createInterface } from "node:readline";
import { QuorateClient } from "@quorate/client";
import { connect, headers } from "nats";

const [servers, cluster] = process.argv.slice(2);
const input = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const library = () => QuorateClient.connect({ servers, cluster });
const plain = () => connect({ servers, maxReconnectAttempts: -1, reconnectTimeWait: 100 });

async function call(connection, method, request) {
  const json = headers();
  json.set("Content-Type", "text/json");
  const options = { headers: json, timeout: 3000 };
  const response = await connection.request(`quorate.${cluster}.${method}`, JSON.stringify(request), options);
  if (response.headers?.has("Nats-Service-Error"))
    throw new Error(response.headers.get("Nats-Service-Error"));
  return response.json();
}

async function untilDone(name, attempt) {
  while (
    !(await attempt().then(
      () => true,
      () => false,
    ))
  )
    await new Promise((resolve) => setTimeout(resolve, 100));
  console.log(name);
}

const [writer, watcher, holder] = await Promise.all([library(), library(), library()]);
const [plainWriter, plainReader] = await Promise.all([plain(), plain()]);
const watch = watcher.watch("news");
await watch.started;
const lock = await holder.mutex("lock", { ttlSeconds: 15 }).lock();
const read = () => call(plainReader, "kv.range", { key: "before", serializable: true });
await call(plainWriter, "kv.put", { key: "before", value: "1" });
await read();
console.log("ready");

await input.next();
const lockedUntil = Date.now() + lock.lease.remainingMs;
await Promise.all([
  untilDone("the library writes", () => writer.put("news", "1")),
  untilDone("a plain client writes", () => call(plainWriter, "kv.put", { key: "after", value: "1" })),
  watch.next().then(() => console.log("the watch goes on")),
  untilDone("the lock is renewed", async () => {
    if (Date.now() + lock.lease.remainingMs < lockedUntil + 1000) throw new Error("not yet");
  }),
]);
const { kvs } = await read();
if (kvs.length === 1 && plainReader.getServer() === new URL(servers).host)
  console.log("a serializable reader stays");
await Promise.all([writer, watcher, holder, plainWriter, plainReader].map((client) => client.close()));
