import { join } from "node:path";
import { etcdserverpb as pb } from "@quorate/protocol";

import { run } from "../../harness/child-process";
import { etcdMethods, type CallError, type UnaryMethod } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { MemoryLoad, takeTreeMemory, treeMemory } from "../../harness/memory-load";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { SmallRequests } from "../../harness/small-requests";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";
import { TestAuthority, writePair } from "../../harness/test-authority";

const KIB = 1024;
const LIMIT_MIB = 384;
const SAMPLE_MS = 250;
const WITHIN_MS = 120_000;

// Goal: a member and its broker stay within --memory-limit, and serve every call. Method: one member with TLS
// and users gets loads with which a member without a limit takes more than twice as much. The kernel notes
// the peak.
describe("a member with a memory limit", () => {
  const authority = new TestAuthority("memory");
  let directory: TemporaryDirectory;
  let cluster: MemberCluster;
  let load: MemoryLoad;
  let ca: { readonly cert: string; readonly key: string };
  const memory = () => takeTreeMemory(cluster.pidOf("m1")!);

  beforeAll(async () => {
    directory = await temporaryDirectory("memory");
    const files = (name: string) => ({
      cert: join(directory.path, `${name}.crt`),
      key: join(directory.path, `${name}.key`),
    });
    const own = files("member");
    writePair(own, authority.issue());
    writePair((ca = files("ca")), authority.pair);
    const flags = ["--cert-file", own.cert, "--key-file", own.key, "--peer-auto-tls", "--bcrypt-cost=4"];
    const environment = { QUORATE_MEMORY_LIMIT: `${LIMIT_MIB}MiB` };
    cluster = await MemberCluster.plan({ members: 1, isEncrypted: true, flags, environment });
    cluster.startInitialMembers();
    await eventually("the member to serve", { withinMs: WITHIN_MS }, () =>
      cluster.logOf("m1").includes("serving client requests"),
    );
    load = new MemoryLoad(`https://${cluster.planOf("m1").address}`, Buffer.from(authority.pair.cert));
    const root = { name: "root", password: "secret" };
    await load.call(auth("UserAdd"), pb.AuthUserAddRequest.encode(root).finish());
    await load.call(
      auth("UserGrantRole"),
      pb.AuthUserGrantRoleRequest.encode({ user: "root", role: "root" }).finish(),
    );
    await load.call(auth("AuthEnable"), new Uint8Array(0));
    const login = await load.call(auth("Authenticate"), pb.AuthenticateRequest.encode(root).finish());
    load.token = pb.AuthenticateResponse.decode(login).token;
  }, WITHIN_MS);

  afterAll(async () => {
    load?.[Symbol.dispose]();
    await cluster?.[Symbol.asyncDispose]();
    await directory?.[Symbol.asyncDispose]();
  }, WITHIN_MS);

  it(
    "serves many callers with large puts and lists within it, and gives the memory back",
    async () => {
      // The memory rises and falls during the load, and may be low just at its end. So the return counts from
      // the median.
      const samples: number[] = [];
      const sampler = setInterval(() => samples.push(treeMemory(cluster.pidOf("m1")!).anonymous), SAMPLE_MS);
      try {
        await load.write("data/", 150, 1024 * KIB, 150);
        await load.list("data/", { keys: 150, limit: 5, pages: 60, callers: 60 });
      } finally {
        clearInterval(sampler);
      }
      expect(memory().peak).toBeLessThan(LIMIT_MIB);
      const anonymous = samples.sort((a, b) => a - b)[samples.length >> 1]!;
      expect(
        (
          await load.call(etcdMethods.range, {
            key: Buffer.from("data/"),
            rangeEnd: Buffer.from("data0"),
            countOnly: true,
          })
        ).count.toString(),
      ).toBe("150");
      // The member returns free pages for the last time a minute after it has become idle. The manual allows
      // two minutes.
      await eventually(
        "memory to be returned",
        { withinMs: WITHIN_MS },
        () => memory().anonymous < anonymous - 20,
      );
    },
    2 * WITHIN_MS,
  );

  it(
    "answers transactions and deletions that return more than its free memory",
    async () => {
      const keys = { key: Buffer.from("data/"), rangeEnd: Buffer.from("data0") };
      const put = { requestPut: { key: Buffer.from("data/last"), value: Buffer.from("yes") } };
      const returned = async (success: object[]) =>
        (await load.call(etcdMethods.txn, { success })).responses.at(-1)!.responseRange!.kvs!.length;
      expect(await returned([{ requestRange: keys }])).toBe(150);
      expect(await returned([put, { requestRange: keys }])).toBe(151);
      expect((await load.call(etcdMethods.deleteRange, { ...keys, prevKv: true })).prevKvs.length).toBe(151);
      expect(memory().peak).toBeLessThan(LIMIT_MIB);
    },
    WITHIN_MS,
  );

  it(
    "serves small requests with large effects within it",
    async () => {
      const small = new SmallRequests(load);
      await small.writeLargeKeys();
      expect(await small.createElseGet()).toEqual(Array(250).fill(1_000_000));
      expect((await small.listLargeKeys()).kvs.length).toBe(120);
      // On a busy machine the response may come too late. The read that follows waits until the transaction
      // is applied.
      await small.changeLease().catch((error: CallError) => expect(error.text).toContain("timed out"));
      const keys = { key: Buffer.from("costly/"), rangeEnd: Buffer.from("costly0"), keysOnly: true };
      const { kvs } = await eventually("the keys", { withinMs: WITHIN_MS }, () =>
        load.call(etcdMethods.range, keys),
      );
      expect(kvs.map(({ version }) => Number(version))).toEqual(Array(120).fill(2));
      expect(memory().peak).toBeLessThan(LIMIT_MIB);
    },
    2 * WITHIN_MS,
  );

  it(
    "stores and hashes many of the longest keys within it, which differ only at their end",
    async () => {
      const keyOf = (at: number) => Buffer.from(`${at}`.padStart(8192, "k"));
      for (let from = 0; from < 20_000; from += 100) {
        const success = Array.from({ length: 100 }, (_, at) => ({ requestPut: { key: keyOf(from + at) } }));
        await load.call(etcdMethods.txn, { success });
      }
      await load.call(etcdMethods.hashKv, {});
      expect(memory().peak).toBeLessThan(LIMIT_MIB);
    },
    4 * WITHIN_MS,
  );

  it(
    "tells doctor what its memory is used for",
    async () => {
      const flags = [
        "--endpoints",
        `https://${cluster.planOf("m1").address}`,
        "--cacert",
        ca.cert,
        "--user",
        "root:secret",
      ];
      const { stdout } = await run(
        nodeExecutable,
        [serviceMain("quorate"), "doctor", "-w", "json", ...flags],
        {
          timeoutMs: WITHIN_MS,
        },
      );
      expect(stdout).toMatch(/takes \S+ MiB of 384.0 MiB \(heaps \S+ MiB, buffers .*broker \S+ MiB\)/);
    },
    WITHIN_MS,
  );

  it(
    "refuses a limit that is too small, and names the least one",
    async () => {
      const { stderr } = await cluster.runToEnd(["--memory-limit", "100MiB"]);
      expect(stderr).toMatch(/--memory-limit.*at least 320MiB/);
    },
    WITHIN_MS,
  );
});

function auth(name: string): UnaryMethod<Uint8Array, Uint8Array> {
  return {
    path: `/etcdserverpb.Auth/${name}`,
    encode: (bytes) => Buffer.from(bytes),
    decode: (bytes) => bytes,
  };
}
