import { join } from "node:path";
import { run } from "../../harness/child-process";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { hasPythonModule, PYTHON } from "./python/installed";
import { CLIENT, enableUsers } from "./users";

jest.setTimeout(180_000);

const clients = [
  { module: "etcd3", debianPackage: "python3-etcd3", script: "etcd3_client.py" },
  { module: "etcd3gw", debianPackage: "python3-etcd3gw", script: "etcd3gw_client.py" },
];
const installed = clients.filter(({ module }) => hasPythonModule(module));
for (const { module, debianPackage } of clients) {
  if (!hasPythonModule(module)) console.warn(`Skipped: ${debianPackage} is not installed.`);
}

// Unmodified public Python clients, used by python/*.py.
(installed.length > 0 ? describe : describe.skip)("Debian's Python clients", () => {
  let cluster: QuorateCluster;

  beforeAll(async () => {
    cluster = await QuorateCluster.start({ members: 3 });
  });

  afterAll(() => cluster?.[Symbol.asyncDispose]());

  it.each(installed)("$debianPackage works", async ({ script }) => {
    const [host, port] = cluster.address().split(":");
    const finished = await run(PYTHON, [join(__dirname, "python", script), host!, port!], {
      timeoutMs: 90_000,
    });
    expect(finished).toMatchObject({ exitCode: 0, stdout: "ok\n" });
  });

  it("log in with a password", async () => {
    await enableUsers(cluster.address(), "own/");
    const [host, port] = cluster.address().split(":");
    // The other one sends passwords only over TLS.
    const modules = installed.flatMap(({ module }) => (module === "etcd3gw" ? [module] : []));
    const args = [
      join(__dirname, "python", "users.py"),
      host!,
      port!,
      CLIENT.username,
      CLIENT.password,
      ...modules,
    ];
    const { stdout, stderr } = await run(PYTHON, args, { timeoutMs: 60_000 });
    expect(`${stdout}${stderr}`).toBe("ok\n");
  });
});
