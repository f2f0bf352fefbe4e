import { seededPrng, type Prng } from "@quorate/base";
import { EtcdClient } from "../../harness/etcd-client";
import { MemberCluster } from "../../harness/member-cluster";
import { peakMemoryMib } from "../../harness/process-memory";
import { http1Session } from "./protocol-sessions/http1-sessions";
import { http2Session } from "./protocol-sessions/http2-sessions";
import { natsSession } from "./protocol-sessions/nats-sessions";
import { play, type Session } from "./protocol-sessions/session";

const SEED = Number(process.env["FUZZ_SEED"] ?? 1);
/** For each protocol. A number and not a time, so that a slow machine sends the same. */
const SESSIONS = Number(process.env["FUZZ_SESSIONS"] ?? 400);
const MEMBERS = Number(process.env["FUZZ_MEMBERS"] ?? 1);
const CONNECTIONS = 4;
const LIMIT_MIB = 320;

const portOf = (address: string): number => Number(address.split(":").at(-1));

describe(`members whose clients send anything (FUZZ_SEED=${SEED})`, () => {
  it(
    "live, stay within their memory limit, and serve a bystander",
    async () => {
      await using cluster = await MemberCluster.plan({
        members: MEMBERS,
        flags: ["--memory-limit", `${LIMIT_MIB}MiB`],
      });
      cluster.startInitialMembers();
      const { address, natsUrl } = cluster.planOf(await cluster.leader());
      const doors: readonly (readonly [port: number, draw: (prng: Prng) => Session, success: string])[] = [
        [portOf(natsUrl), (prng) => natsSession(prng, cluster.name), "MSG _INBOX.f.1 1"],
        [portOf(address), http1Session, "HTTP/1.1 200"],
        [portOf(address), http2Session, "grpc-status"],
      ];
      const faults = (): string[] =>
        cluster.initialMembers.flatMap((name) => [
          ...(cluster.hasEnded(name) ? [`${name} has ended: ${cluster.logOf(name).slice(-2000)}`] : []),
          ...(cluster.logOf(name).match(/^.*(?:met a bug|"broker connection changed").*$/gm) ?? []),
        ]);

      const bystander = new EtcdClient({ address });
      let count = 0;
      /** One transaction, because the others may delete any key. */
      async function served(): Promise<void> {
        const [key, value] = [Buffer.from("bystander"), Buffer.from(`${(count += 1)}`)];
        const { responses } = await bystander.txn({
          success: [{ requestPut: { key, value } }, { requestRange: { key } }],
        });
        expect(Buffer.from(responses[1]!.responseRange!.kvs![0]!.value!)).toEqual(value);
      }

      const successes = doors.map(() => 0);
      const fuzzing = doors.flatMap(([port, draw, success], door) =>
        Array.from({ length: CONNECTIONS }, async (_, first) => {
          for (let number = first; number < SESSIONS; number += CONNECTIONS) {
            const prng = seededPrng(SEED * 2 ** 32 + number * doors.length + door);
            if ((await play(port, draw(prng), prng, served)).includes(success)) successes[door]! += 1;
          }
        }),
      );
      try {
        await Promise.all(fuzzing);
      } finally {
        bystander.close();
        await Promise.allSettled(fuzzing);
        expect(faults()).toEqual([]);
      }
      for (const name of cluster.initialMembers)
        expect(peakMemoryMib(cluster.pidOf(name)!)).toBeLessThan(LIMIT_MIB);
      // Sessions that fail at their first bytes would test little.
      expect(successes).toEqual(successes.map((count) => Math.max(count, SESSIONS / 50)));
    },
    120_000 + 200 * SESSIONS,
  );
});
