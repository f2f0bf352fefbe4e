import { seededPrng } from "@quorate/base";

import { compareServers } from "../etcd/comparison";
import { whereEtcdIsInstalled } from "../etcd/etcd-installed";
import { knownDifferences } from "../etcd/known-differences";
import { subjectOver } from "../etcd/outcome";
import type { KvRequest } from "../etcd/request-generator";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { EtcdServer } from "../../harness/etcd-server";
import { differenceInShort } from "./abbreviate";
import { limitNamed } from "./product-limits";
import { simulatedSubject } from "./simulated-subject";
import { StepGenerator, type StepClass } from "./step-generator";

// LIMITS_SEED repeats the seed of a failure.
const given = process.env["LIMITS_SEED"];
const SEEDS = given === undefined ? [1, 2, 3, 4, 5, 6] : [Number(given)];
const ROUNDS = 2;
const BYTES_MAX = 2 * 1024 ** 2;
/** The classes that need neither watches nor concurrent calls. */
const CLASSES: readonly StepClass[] = [
  "one key",
  "few large puts at once",
  "a transaction with many operations",
  "a transaction with much data",
  "keys of a lease",
  "numbers at the end of their type",
  "everyday requests",
];

whereEtcdIsInstalled("requests around every limit, to simulated members", () => {
  it.each(SEEDS)(
    "get the responses of etcd: seed %i",
    async (seed) => {
      await using etcd = await EtcdServer.start(1);
      const client = new EtcdClient({ address: etcd.address });
      const servers = { reference: subjectOver(client), subject: simulatedSubject(seed) };
      const generator = new StepGenerator(seededPrng(seed), BYTES_MAX);
      try {
        for (const stepClass of Array.from({ length: ROUNDS }, () => CLASSES).flat())
          for (const step of generator.next(stepClass)) {
            const requests = step.requests.filter(isReceived);
            const found = await compareServers(requests, servers, knownDifferences, generator.learn);
            expect(found.unexplained.map(differenceInShort)).toEqual([]);
            expect(found.responded + found.refused).toBe(requests.length);
          }
      } finally {
        client.close();
      }
    },
    120_000,
  );
});

const MESSAGE_BYTES_MAX = limitNamed("DEFAULT_MAX_REQUEST_BYTES") + limitNamed("MESSAGE_OVERHEAD_BYTES");

/** A real gateway refuses larger messages before it reads them. Simulated gateways don't. */
function isReceived({ method, request }: KvRequest): boolean {
  return etcdMethods[method].encode(request).length <= MESSAGE_BYTES_MAX;
}
