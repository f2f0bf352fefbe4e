import { run } from "../../harness/child-process";
import { EtcdServer } from "../../harness/etcd-server";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { whereEtcdIsInstalled } from "./etcd-installed";
import { etcdctl, type EtcdctlCommand } from "./etcdctl-script";

const command = (line: string, input?: string): EtcdctlCommand => ({
  args: line.split(" ").map((word) => (word === "''" ? "" : word)),
  ...(input !== undefined && { input }),
});
const AS_ROOT = "--user root:r";

const script: readonly EtcdctlCommand[] = [
  "user add ann:a",
  "user add ann:a",
  "user add bob --new-user-password b",
  "user add cn --no-password",
  "user add json:j -w json",
  "user add fields:f -w fields",
  "user list",
  "user list -w json",
  "user get ann",
  "user get nobody",
  "role add jobs",
  "role add jobs",
  "role add other",
  "role grant-permission jobs read a",
  "role grant-permission jobs WRITE b c",
  "role grant-permission jobs readwrite jobs/ --prefix",
  "role grant-permission jobs readwrite x --from-key=true",
  "role grant-permission jobs sometimes x",
  "role grant-permission other readwrite '' --prefix",
  "role grant-permission other read z -w fields",
  "role get jobs",
  "role get jobs -w json",
  "role get jobs -w fields",
  "role get other",
  "role get nothing",
  "role list",
  "role list -w fields",
  "user grant-role ann jobs",
  "user grant-role ann other",
  "user grant-role ann nothing",
  "user get ann",
  "user get ann -w json",
  "user get ann --detail",
  "user get ann --detail -w json",
  "user revoke-role ann other",
  "user revoke-role ann other",
  "role revoke-permission jobs a",
  "role revoke-permission jobs a",
  "role revoke-permission jobs b c",
  "role revoke-permission jobs jobs/ --prefix",
  "role revoke-permission jobs x --from-key",
  "role revoke-permission other '' --from-key",
  "role delete other",
  "user delete bob",
  "auth enable",
]
  .map((line) => command(line))
  .concat([
    command("user add piped --interactive=false", "p\n"),
    command("user passwd ann --interactive=false", "new\n"),
    command("user add root:r"),
    command("auth enable"),
    command("user list"),
    command("user list --user root:wrong"),
    command(`${AS_ROOT} user list`),
    command("--user root --password r role list"),
    command("--user ann:new user get ann"),
    command("--user piped:p user list"),
    command(`auth enable ${AS_ROOT}`),
    command(`auth disable ${AS_ROOT}`),
    command("user list"),
  ]);

whereEtcdIsInstalled("quorate user, role and auth", () => {
  let etcd: EtcdServer;
  let cluster: QuorateCluster;

  beforeAll(async () => {
    [etcd, cluster] = await Promise.all([
      EtcdServer.start(1, ["--bcrypt-cost", "4"]),
      QuorateCluster.start({ members: 1 }),
    ]);
  }, 60_000);

  afterAll(async () => {
    await etcd?.[Symbol.asyncDispose]();
    await cluster?.[Symbol.asyncDispose]();
  });

  it("print what etcdctl prints", async () => {
    const printed: string[][] = [[], []];
    for (const { args, input = "" } of script) {
      const place = ["--endpoints", cluster.address()];
      const confirmed = args.includes("grant-permission") && args.includes("") ? ["--all"] : [];
      const [expected, own] = await Promise.all([
        etcdctl(etcd.address, { args, input }),
        run(nodeExecutable, [serviceMain("quorate"), ...place, ...args, ...confirmed], {
          input,
          timeoutMs: 20_000,
        }),
      ]);
      [expected, own].forEach(({ stdout, exitCode }, at) =>
        printed[at]!.push(`$ ${args.join(" ")}\n${comparable(stdout)}${exitCode === 0 ? "" : "failed"}`),
      );
    }
    expect(printed[1]).toEqual(printed[0]);
  }, 180_000);
});

/** Ids and revisions differ between any two clusters. */
function comparable(text: string): string {
  return text
    .replace(/"(cluster_id|member_id|revision|raft_term)":\d+/g, '"$1":0')
    .replace(/"(ClusterID|MemberID|Revision|RaftTerm)" : \d+/g, '"$1" : 0');
}
