// An application at the far end of a slow link:   node slow-client.mjs NATS_URL CLUSTER [NKEY_FILE]
import { readFileSync } from "node:fs";
import { QuorateClient } from "@quorate/client";
import { connect, nkeyAuthenticator } from "nats";

const [servers, cluster, credentialsFile] = process.argv.slice(2);
const authenticator = credentialsFile && nkeyAuthenticator(readFileSync(credentialsFile).subarray(0, -1));
const plain = await connect({ servers, authenticator, reconnect: false });
const client = await QuorateClient.connect({ servers, cluster, credentialsFile, timeoutMs: 60_000 });

const { revision } = await client.put("large", Buffer.alloc(1_000_000, "v"));
const { value } = await client.get("large");
for await (const { keyValue } of client.watch("large", { fromRevision: revision }))
  if (keyValue.value.length === value.length) break;

// It is busy, and answers no ping.
Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10_000);
await plain.flush();

console.log(`read ${value.length} bytes, and is still connected`);
await Promise.all([client.close(), plain.close()]);
