import { equal, notEqual } from "node:assert/strict";
import { createRequire } from "node:module";
import { join } from "node:path";

import type * as Library from "@quorate/client";

import type { Client } from "./client";
import { LEASE_SECONDS } from "./grpc-calls";
import type { Run } from "./run";

/** Returns the client library of the store's own checkout. */
function loadLibrary({ store }: Run): typeof Library {
  const path = join(store.checkout!, "libs/client/dist/package/index.js");
  return createRequire(path)(path) as typeof Library;
}

/** The client ends with the run. */
export async function connectLibrary(run: Run, member = 0): Promise<Library.QuorateClient> {
  const options = { servers: run.members[member]!.natsUrl, cluster: run.store.clusterName };
  const client = run.cleanUp.use(await loadLibrary(run).QuorateClient.connect(options));
  await client.get(run.prefix);
  return client;
}

export async function libraryClient(run: Run): Promise<Client> {
  const { compare, operation, prefix: withPrefix } = loadLibrary(run);
  const clients = await Promise.all(run.members.map((_, member) => connectLibrary(run, member)));
  const clientOf = (caller: number): Library.QuorateClient => clients[caller % clients.length]!;
  return {
    get: async (key, caller) => notEqual(await clientOf(caller).get(key), undefined),
    put: (key, value, caller) => clientOf(caller).put(key, value),
    list: async (prefix) => {
      let keys = 0;
      for await (const _ of clientOf(0).list(withPrefix(prefix))) keys += 1;
      return keys;
    },
    watch: (prefix, fromRevision, events) => {
      const follow = async (): Promise<void> => {
        for await (const _ of clientOf(0).watch(withPrefix(prefix), { fromRevision })) events.add(1);
      };
      follow().catch((error: Error) => events.fail(error));
    },
    update: async (key, value, caller) => {
      const txn = clientOf(caller)
        .txn()
        .if(compare.modRevision(key, ">", 0))
        .then(operation.put(key, value));
      equal((await txn.commit()).succeeded, true);
    },
    lease: async (caller) =>
      clientOf(caller).revokeLease((await clientOf(caller).grantLease(LEASE_SECONDS)).id),
    contender: async (name, caller) => {
      const mutex = run.cleanUp.use(await clientOf(caller).session()).mutex(name);
      return async () => (await mutex.lock())[Symbol.asyncDispose]();
    },
  };
}
