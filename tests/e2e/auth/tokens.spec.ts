import { join } from "node:path";
import { QuorateClient } from "@quorate/client";
import { run, type ProcessResult } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { HttpCaller, type HttpResponse } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";

const WITHIN = { withinMs: 60_000 };
const COPY_TTL_MS = 3000;
/** bcrypt of "newpw", in base64. */
const HASH = Buffer.from("$2b$04$pFMez7gyh.dibV8wBzoNsuPPOfChGs0G3Kh2ypaSDgz7C6Z1ByyY2").toString("base64");

const quorate = (...args: readonly string[]): Promise<ProcessResult> =>
  run(nodeExecutable, [serviceMain("quorate"), ...args], { timeoutMs: 60_000 });

function post(address: string, path: string, body: object, token?: string): Promise<HttpResponse> {
  return new HttpCaller(address).post(
    `/v3/${path}`,
    body,
    token === undefined ? {} : { Authorization: token },
  );
}

async function login(address: string, name: string, password: string): Promise<string | undefined> {
  const { json } = await post(address, "auth/authenticate", { name, password });
  return (json as { readonly token?: string }).token;
}

const rootAt = (address: string): Promise<string> =>
  eventually("root to log in", WITHIN, () => login(address, "root", "pw"));

/** 200: the token holds. 401: it is refused. */
async function statusOf(address: string, token: string): Promise<number> {
  return (await post(address, "kv/range", { key: "aw==" }, token)).status;
}

describe("passwords and tokens", () => {
  let members: MemberCluster;
  let address: string;
  let root: string;

  beforeAll(async () => {
    members = await MemberCluster.plan({ members: 1, flags: ["--bcrypt-cost", "4"] });
    members.start("m1");
    await members.leader();
    ({ address } = members.planOf("m1"));
    for (const name of ["root", "ann"]) await post(address, "auth/user/add", { name, password: "pw" });
    await post(address, "auth/user/grant", { user: "root", role: "root" });
    await post(address, "auth/enable", {});
    root = await rootAt(address);
  }, 90_000);

  afterAll(() => members?.[Symbol.asyncDispose]());

  it.each([
    ["a hash", { hashedPassword: HASH }, 200, ["newpw"]],
    ["a password and a hash", { password: "other", hashedPassword: HASH }, 200, ["other"]],
    ["the empty password", { password: "" }, 200, []],
    ["something that is no hash", { hashedPassword: "bm8=" }, 400, ["pw"]],
  ])("a change to %s lets only that password in", async (what, fields, status, accepted) => {
    // Each row has its own user, because wrong passwords are limited.
    const name = `user of ${what}`;
    await post(address, "auth/user/add", { name, password: "pw" }, root);
    expect((await post(address, "auth/user/changepw", { name, ...fields }, root)).status).toBe(status);
    const tried = ["", "pw", "newpw", "other"];
    const tokens = await Promise.all(tried.map((password) => login(address, name, password)));
    expect(tried.filter((_, at) => tokens[at] !== undefined)).toEqual(accepted);
  });

  it("only root replaces the key, which ends all tokens", async () => {
    const ann = await login(address, "ann", "pw");
    expect((await post(address, "auth/replace-token-key", {}, ann)).status).toBe(403);
    expect(await statusOf(address, root)).toBe(200);
    const replaced = await quorate("auth", "replace-token-key", "--endpoints", address, "--user", "root:pw");
    expect(replaced).toMatchObject({ exitCode: 0, stdout: "Token key replaced\n" });
    expect(await statusOf(address, root)).toBe(401);
    root = await rootAt(address);
    expect(await statusOf(address, root)).toBe(200);
  }, 60_000);

  describe("in a restored copy with the same name, of which two of three members run", () => {
    let directory: TemporaryDirectory;
    let copy: MemberCluster;
    let addresses: readonly [string, string];

    beforeAll(async () => {
      directory = await temporaryDirectory("tokens");
      copy = await MemberCluster.plan({ members: 3, flags: ["--auth-token-ttl", `${COPY_TTL_MS / 1000}`] });
      const target = join(directory.path, "backups");
      const { dataDir } = members.planOf("m1");
      expect(await quorate("backup", "now", "--target", target, "--data-dir", dataDir)).toMatchObject({
        exitCode: 0,
      });
      const all = copy.plans.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join();
      for (const { name, peerUrl, dataDir: directory } of copy.plans.slice(0, 2)) {
        const restored = await quorate(
          ...["restore", "--from", target, "--name", name, "--data-dir", directory, "--initial-cluster", all],
          ...["--initial-cluster-token", copy.name, "--initial-advertise-peer-urls", peerUrl],
        );
        expect(restored).toMatchObject({ exitCode: 0 });
        copy.start(name);
      }
      addresses = [copy.planOf("m1").address, copy.planOf("m2").address];
      for (const at of addresses)
        await eventually(
          "the copy to be ready",
          WITHIN,
          async () => (await new HttpCaller(at).get("/readyz")).status === 200,
        );
    }, 120_000);

    afterAll(async () => {
      await copy?.[Symbol.asyncDispose]();
      await directory?.[Symbol.asyncDispose]();
    });

    it("the members agree on a new key, and tokens hold only in their own cluster", async () => {
      const [first, second] = await Promise.all([rootAt(addresses[0]), rootAt(addresses[1])]);
      const statuses = await Promise.all([
        ...[statusOf(addresses[1], first), statusOf(addresses[0], second)],
        ...[statusOf(address, first), statusOf(addresses[0], await rootAt(address))],
      ]);
      expect(statuses).toEqual([200, 200, 401, 401]);
    }, 90_000);

    it("a token in steady use at one member holds at the other after its first TTL, also for a watch", async () => {
      const [unused, token] = [await rootAt(addresses[0]), await rootAt(addresses[0])];
      const servers = copy.planOf("m2").natsUrl;
      await using client = await QuorateClient.connect({
        servers,
        cluster: copy.name,
        credentials: { token },
      });
      const endsAt = Date.now() + COPY_TTL_MS + 500;
      await eventually("the first TTL to pass", { ...WITHIN, everyMs: 200 }, async () => {
        await statusOf(addresses[0], token);
        return Date.now() > endsAt;
      });
      await client.watch("k").started;
      expect([await statusOf(addresses[1], token), await statusOf(addresses[1], unused)]).toEqual([200, 401]);
    }, 90_000);
  });

  it("--force-new-cluster makes a new key", async () => {
    const revisionNow = async (): Promise<number> =>
      Number(
        ((await post(address, "auth/status", {})).json as { readonly authRevision: string }).authRevision,
      );
    const before = await revisionNow();
    await members.stop("m1");
    members.start("m1", "--force-new-cluster", "--initial-cluster-token", "forced");
    expect(await statusOf(address, await rootAt(address))).toBe(200);
    expect([await statusOf(address, root), await revisionNow()]).toEqual([401, before + 1]);
  }, 90_000);
});
