import { randomBytes } from "node:crypto";
import { join } from "node:path";

import { type ProxyFault, startFaultyProxy } from "../../../libs/backup/testing/faulty-proxy";
import { run, type ProcessResult } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { findProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { ManagedProcess } from "../../harness/managed-process";
import { MemberCluster } from "../../harness/member-cluster";
import { MINIO, S3_CREDENTIALS, startObjectStorage } from "../../harness/object-storage";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

const WITHIN_MS = 60_000;
/** Far below the time for which an agent waits for a server that hangs. */
const END_MS = 20_000;
/** A hanging request costs the agent 30 seconds, so here none hangs until the end. */
const TROUBLES: readonly ProxyFault[] = ["reset", "busy", "failing", "lost", "cut"];
/** With 1 MB each they take two parts of an upload. */
const VALUES = Array.from({ length: 18 }, () => randomBytes(1_000_000));

function quorate(...args: readonly string[]): Promise<ProcessResult> {
  return run(nodeExecutable, [serviceMain("quorate"), ...args], {
    timeoutMs: WITHIN_MS,
    // A command that misses the endpoint of its target must not go to Amazon.
    environment: { ...S3_CREDENTIALS, AWS_ENDPOINT_URL: "http://127.0.0.1:1" },
  });
}

const whereMinioIs = findProgram(MINIO.program) === undefined ? it.skip : it;

// Goal: an agent backs up a member to a real S3 server through a bad connection. Then the server hangs, and
// the member is lost.
describe("a backup agent whose object storage is in trouble", () => {
  whereMinioIs(
    "makes whole backups, ends in seconds, and leaves enough to restore the cluster",
    async () => {
      await using directory = await temporaryDirectory("object-storage");
      await using storage = await startObjectStorage(MINIO);
      await using proxy = await startFaultyProxy(storage.endpoint, TROUBLES);
      await using members = await MemberCluster.plan({ members: 1 });
      members.startInitialMembers();
      await members.leader();
      const { address, dataDir, natsUrl } = members.planOf("m1");
      const client = new EtcdClient({ address });
      for (const [at, value] of VALUES.entries()) await client.put({ key: Buffer.from(`${at}`), value });

      const agent = new ManagedProcess({
        command: [
          ...[nodeExecutable, serviceMain("quorate"), "backup", "agent", "--target"],
          ...[`s3://backups/here?endpoint=${proxy.url}`, "--cluster", members.name, "--nats-url", natsUrl],
          ...[
            "--broker-credentials",
            join(dataDir, "broker/backup.nkey"),
            "--bytes-per-second",
            "1000000000",
          ],
          ...["--incremental-schedule", "@every 1s", "--unencrypted"],
        ],
        logPath: join(directory.path, "agent.log"),
        environment: S3_CREDENTIALS,
      });
      await using _agent = { [Symbol.asyncDispose]: () => agent.kill() };
      agent.start();
      const from = ["--from", `s3://backups/here?endpoint=${storage.endpoint}`];
      await eventually("a whole backup", { withinMs: WITHIN_MS, everyMs: 500 }, async () => {
        const { stdout } = await quorate("backup", "list", ...from, "-w", "json");
        return stdout.startsWith("[{");
      });

      const ofAgent = await quorate("backup", "list", "--data-dir", dataDir, "-w", "json");
      expect(ofAgent).toMatchObject({ stderr: "", stdout: expect.stringMatching(/^\[\{/) as unknown });

      proxy.hang();
      const before = proxy.faultCounts.get("hang") ?? 0;
      await client.put({ key: Buffer.from("later"), value: Buffer.from("lost") });
      client.close();
      await eventually(
        "a request to hang",
        { withinMs: WITHIN_MS },
        () => (proxy.faultCounts.get("hang") ?? 0) > before,
      );
      const ended = agent.kill("SIGTERM").then(() => "ended");
      const late = new Promise((resolve) => void setTimeout(resolve, END_MS, "still runs").unref());
      expect(await Promise.race([ended, late])).toBe("ended");

      await members.kill("m1");
      await members.wipe("m1");
      const token = ["--initial-cluster-token", "again"];
      const restored = await quorate("restore", ...from, "--same-members", ...token, "--data-dir", dataDir);
      expect(restored).toMatchObject({ exitCode: 0, stderr: "" });
      members.start("m1", ...token);
      await members.leader();
      const reader = new EtcdClient({ address });
      for (const [at, value] of VALUES.entries()) {
        const { kvs } = await reader.range({ key: Buffer.from(`${at}`) });
        expect(value.equals(kvs![0]!.value as Uint8Array)).toBe(true);
      }
      reader.close();
    },
    4 * WITHIN_MS,
  );
});
