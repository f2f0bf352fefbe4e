import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { ManagedProcess } from "../../harness/managed-process";
import { MemberCluster } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";

const WITHIN_MS = 60_000;
/** An agent tries each of three brokers once a second. A restarted broker refuses its old credential. */
const REFUSALS_PER_SECOND_MAX = 3;

// Goal: an agent beside a member continues to make backups after a rolling restart of the members and their
// brokers. Each restarted broker has a new credential for it. The agent starts before the members, and before
// its target is usable.
describe("a backup agent beside a member", () => {
  let members: MemberCluster;
  let directory: TemporaryDirectory;
  let agent: ManagedProcess | undefined;
  let pages: HttpCaller;

  beforeAll(async () => {
    members = await MemberCluster.plan({ members: 3 });
    directory = await temporaryDirectory("agent-restarts");
  }, WITHIN_MS);

  afterAll(async () => {
    await agent?.kill();
    await members?.[Symbol.asyncDispose]();
    await directory?.[Symbol.asyncDispose]();
  }, 30_000);

  const logPath = (): string => join(directory.path, "agent.log");
  const target = (): string => join(directory.path, "store");
  const countBackups = (): number => {
    try {
      return readdirSync(join(target(), members.name)).length;
    } catch {
      return 0;
    }
  };

  /** Puts `value` and waits for a backup of it. */
  async function backedUp(value: string): Promise<void> {
    const before = countBackups();
    const client = new EtcdClient({ address: members.planOf("m1").address });
    await client.put({ key: Buffer.from("key"), value: Buffer.from(value) });
    client.close();
    await eventually(
      `a backup of "${value}"`,
      { withinMs: WITHIN_MS, everyMs: 100 },
      () => countBackups() > before,
    );
  }

  it("waits for its member and its target, and makes backups again after a rolling restart, with few refused connections", async () => {
    const { natsUrl, dataDir } = members.planOf("m1");
    const [port] = await freePorts(1);
    pages = new HttpCaller(`127.0.0.1:${port}`);
    agent = new ManagedProcess({
      command: [
        ...[nodeExecutable, serviceMain("backup-agent"), "--name", "beside-m1", "--cluster", members.name],
        ...["--nats-url", natsUrl, "--broker-credentials", join(dataDir, "broker/backup.nkey")],
        ...["--target", target(), "--incremental-schedule", "* * * * * *", "--verify-schedule", "off"],
        ...["--listen-metrics-urls", `http://127.0.0.1:${port}`, "--late-after", "2"],
      ],
      logPath: logPath(),
    });
    const startedAt = performance.now();
    const reported = (text: string): Promise<boolean> =>
      eventually(`the agent to report "${text}"`, { withinMs: WITHIN_MS }, async () => {
        return (await pages.get("/readyz")).text.includes(text) && (await pages.get("/livez")).status === 200;
      });
    writeFileSync(target(), "no directory");
    agent.start();
    await reported("backup.nkey");
    members.startInitialMembers();
    await members.leader();
    await reported("target failed: Cannot use");
    rmSync(target());
    await backedUp("before");
    for (const name of members.initialMembers) {
      await members.stop(name);
      if (name === "m1")
        await eventually("the agent to say that it makes no backups", { withinMs: WITHIN_MS }, async () => {
          const [ready, live] = [await pages.get("/readyz"), await pages.get("/livez")];
          return ready.status === 503 && ready.text.includes("no backup for") && live.status === 503;
        });
      members.start(name);
      await members.leader();
    }
    await backedUp("after");
    await eventually("the agent to be ready", { withinMs: WITHIN_MS }, async () => {
      return (await pages.get("/readyz")).status === 200 && (await pages.get("/livez")).status === 200;
    });
    expect(agent.unrequestedExits).toEqual([]);
    const log = readFileSync(logPath(), "utf8");
    const seconds = (performance.now() - startedAt) / 1000;
    expect(log.split("AUTHORIZATION_VIOLATION").length - 1).toBeLessThan(REFUSALS_PER_SECOND_MAX * seconds);
  }, 170_000);
});
