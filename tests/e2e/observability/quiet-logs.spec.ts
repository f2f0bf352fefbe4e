import { join } from "node:path";
import { QuorateClient } from "@quorate/client";

import { clientFlags, clientPaths } from "../../harness/certificate-directory";
import { run } from "../../harness/child-process";
import { MemberCluster } from "../../harness/member-cluster";
import { certificatesDirectory } from "../../harness/operator";
import { nodeExecutable, serviceMain } from "../../harness/repository";

jest.setTimeout(120_000);

// Goal: a warning in a member's log means a problem. Method: a member that demands client certificates serves
// one healthy run, and is stopped, so that its log is complete.
describe("a member logs no warning", () => {
  let cleanUp: AsyncDisposableStack;
  let members: MemberCluster;
  let certificates: string;
  let environment: Record<string, string>;

  const adminKey = (): string => join(members.planOf("m1").dataDir, "broker", "admin.nkey");
  const doctor = async (...flags: readonly string[]): Promise<string> => {
    const words = [serviceMain("quorate"), "doctor", ...flags];
    const { exitCode, stdout, stderr } = await run(nodeExecutable, words, { environment, timeoutMs: 60_000 });
    expect({ exitCode, stderr }).toEqual({ exitCode: 0, stderr: "" });
    return stdout;
  };
  const warningsOf = async (work: () => Promise<void>): Promise<string[]> => {
    const before = members.logOf("m1").length;
    await work();
    await members.stop("m1");
    const lines = members.logOf("m1").slice(before).split("\n");
    return lines.filter((line) => /"level":"(?:warn|error)"/.test(line));
  };

  beforeEach(async () => {
    environment = {};
    cleanUp = new AsyncDisposableStack();
    certificates = cleanUp.use(await certificatesDirectory()).path;
    members = cleanUp.use(await MemberCluster.plan({ members: 1, certificates }));
    members.startInitialMembers();
    await members.leader();
  });

  afterEach(() => cleanUp.disposeAsync());

  it("for doctor at its client address", async () => {
    const warnings = await warningsOf(async () => {
      const report = await doctor(...clientFlags([members.planOf("m1").address], certificates));
      expect(report).toMatch(/certificate of https:.*CN=server/);
    });

    expect(warnings).toEqual([]);
  });

  it("for doctor at its broker, without a client certificate", async () => {
    const flags = ["--nats-url", members.planOf("m1").natsUrl, "--broker-credentials", adminKey()];

    expect(await warningsOf(async () => void (await doctor(...flags)))).toEqual([]);
  });

  it("for doctor at its broker, with a client certificate but without the CA", async () => {
    const { certFile, keyFile } = clientPaths(certificates);
    environment = { ETCDCTL_CERT: certFile, ETCDCTL_KEY: keyFile };
    const flags = ["--nats-url", members.planOf("m1").natsUrl, "--broker-credentials", adminKey()];

    expect(await warningsOf(async () => void (await doctor(...flags)))).toEqual([]);
  });

  it("for a client with a login that doesn't name the cluster", async () => {
    const warnings = await warningsOf(async () => {
      const servers = members.planOf("m1").natsUrl;
      await using client = await QuorateClient.connect({ servers, credentialsFile: adminKey() });
      await client.put("k", "v");
    });

    expect(warnings).toEqual([]);
  });
});
