import { join } from "node:path";
import { testCertificate, testKey } from "@quorate/testing";
import { run, type ProcessResult } from "../../harness/child-process";
import { findProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { ControlPlane, missingPrograms } from "./kubernetes/control-plane";
import { hasPythonModule, PYTHON } from "./python/installed";
import { CLIENT } from "./users";

jest.setTimeout(180_000);

const AUTHORITY = testCertificate("authority");
const FLAGS = [
  ...["--cert-file", testCertificate("server"), "--key-file", testKey("server"), "--bcrypt-cost", "4"],
  ...["--trusted-ca-file", AUTHORITY, "--client-cert-auth=true"],
  ...["--client-crl-file", testCertificate("revocations")],
  ...["--peer-cert-file", testCertificate("server"), "--peer-key-file", testKey("server")],
  ...["--peer-trusted-ca-file", AUTHORITY, "--peer-client-cert-auth=true"],
];
const has = (isThere: boolean): typeof it => (isThere ? it : it.skip);

// Clients that log in by the name in their certificate, which is "root". The tests build on each other.
(findProgram("etcdctl") === undefined ? describe.skip : describe)("users with certificates", () => {
  let members: MemberCluster;
  let urls: readonly string[];

  beforeAll(async () => {
    members = await MemberCluster.plan({ members: 1, isEncrypted: true, flags: FLAGS });
    const [port] = await freePorts(1);
    urls = [`https://${members.planOf("m1").address}`, `https://127.0.0.1:${port}`];
    members.start("m1", "--listen-client-urls", urls.join());
    await eventually("the member to serve", { withinMs: 90_000 }, async () => {
      return (await etcdctl("client", urls[0]!, "put", "a", "1")).exitCode === 0;
    });
  });

  afterAll(() => members?.[Symbol.asyncDispose]());

  function etcdctl(
    name: "client" | "revoked",
    url: string,
    ...args: readonly string[]
  ): Promise<ProcessResult> {
    const identity = ["--cacert", AUTHORITY, "--cert", testCertificate(name), "--key", testKey(name)];
    return run("etcdctl", [`--endpoints=${url}`, "--command-timeout=3s", ...identity, ...args], {
      environment: { ETCDCTL_API: "3" },
      timeoutMs: 30_000,
    });
  }

  it("are refused at every address if the certificate is revoked", async () => {
    for (const url of urls) {
      expect([url, (await etcdctl("client", url, "get", "a")).stdout]).toEqual([url, "a\n1\n"]);
      expect([url, (await etcdctl("revoked", url, "get", "a")).exitCode]).not.toEqual([url, 0]);
    }
  });

  it("need no password", async () => {
    const { username, password } = CLIENT;
    for (const command of [
      ["user", "add", "root", "--no-password"],
      ["user", "grant-role", "root", "root"],
      ["role", "add", "own"],
      ["role", "grant-permission", "own", "readwrite", "own/", "--prefix"],
      ["user", "add", `${username}:${password}`],
      ["user", "grant-role", username, "own"],
      ["auth", "enable"],
      ["put", "a", "2"],
    ]) {
      const { exitCode, stderr } = await etcdctl("client", urls[0]!, ...command);
      expect([command, exitCode, stderr]).toEqual([command, 0, ""]);
    }
    // A password counts more than the certificate.
    const login = ["--user", `${username}:${password}`];
    expect((await etcdctl("client", urls[0]!, ...login, "get", "a")).stderr).toContain("permission denied");
    expect((await etcdctl("client", urls[1]!, ...login, "put", "own/a", "1")).stdout).toBe("OK\n");
  });

  has(hasPythonModule("etcd3"))("may be programs with Debian's python3-etcd3 and a password", async () => {
    const script = join(__dirname, "python", "users.py");
    const [host, port] = members.planOf("m1").address.split(":");
    const args = [script, host!, port!, CLIENT.username, CLIENT.password, "etcd3"];
    const environment = { CA: AUTHORITY, CERT: testCertificate("client"), KEY: testKey("client") };
    const { stdout, stderr } = await run(PYTHON, args, { timeoutMs: 60_000, environment });
    expect(`${stdout}${stderr}`).toBe("ok\n");
  });

  has(missingPrograms().length === 0)("may be API servers of Kubernetes", async () => {
    await using plane = await ControlPlane.start({
      endpoints: [urls],
      flags: [
        ...["--etcd-cafile", AUTHORITY],
        ...["--etcd-certfile", testCertificate("client"), "--etcd-keyfile", testKey("client")],
      ],
      hasControllers: false,
    });
    await plane.kubectl(0, ["create", "namespace", "shop"]);
    const stored = await etcdctl("client", urls[0]!, "get", "/registry/namespaces/shop", "--keys-only");
    expect(stored.stdout).toContain("/registry/namespaces/shop");
  });
});
