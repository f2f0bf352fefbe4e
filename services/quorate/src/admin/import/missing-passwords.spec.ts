import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { withClient } from "../../connection/connection";
import { exportCommand } from "../export/export-command";
import { importCommand } from "./import-command";

jest.mock("../../connection/connection");

const directory = mkdtempSync(join(tmpdir(), "quorate-passwords-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
afterEach(() => jest.restoreAllMocks());

let storageVersion: string;
beforeEach(() => (storageVersion = "3.6.0"));

/** The hash of each user's password. etcd answers as if no user had one. */
type Users = Readonly<Record<string, string | undefined>>;

/** Runs `export` or `import` against a cluster without keys. */
async function run(
  command: "export" | "import",
  given: Users,
  ...flags: readonly string[]
): Promise<{ stderr: string; isEnabled: boolean }> {
  const users = new Map(Object.entries(given));
  const result = { stderr: "", isEnabled: command === "export" };
  const client = {
    status: () => ({ clusterId: 1n, revision: 1, storageVersion }),
    range: async () => ({ header: { clusterId: 1n }, revision: 1, count: 0, more: false, keyValues: [] }),
    quotas: { list: () => Promise.resolve([]) },
    auth: {
      status: () => ({ enabled: result.isEnabled }),
      enable: () => (result.isEnabled = true),
      users: () => [...users.keys()],
      roles: () => [],
      rolesOf: (name: string) => (name === "root" ? ["root"] : []),
      passwordHashOf: (name: string) => Promise.resolve(users.get(name)),
      addUser: (name: string, password?: { hash: string }) => users.set(name, password?.hash),
      grantRole: () => undefined,
    },
  };
  jest.mocked(withClient).mockImplementation((_flags, work) => work(client as never, {} as never));
  jest.spyOn(process.stdout, "write").mockReturnValue(true);
  jest.spyOn(process.stderr, "write").mockImplementation((text) => {
    result.stderr += Buffer.from(text as Uint8Array).toString();
    return true;
  });
  const file = join(directory, "export.jsonl");
  if (command === "export") await exportCommand().parseAsync(["--output", file, "--force"], { from: "user" });
  else await importCommand().parseAsync([file, ...flags], { from: "user" });
  return result;
}

describe("an export without passwords, such as that of an etcd", () => {
  const FROM_ETCD = { root: undefined, ann: undefined };

  it("gives a warning", async () => {
    expect((await run("export", FROM_ETCD)).stderr).toMatch(/warning: the export has no passwords/);
  });

  it("is refused by the import, which would lock everybody out", async () => {
    await run("export", FROM_ETCD);
    await expect(run("import", {})).rejects.toThrow("root would have no password. Nothing was imported");
  });

  it("is refused if other users than root would lose their passwords", async () => {
    await run("export", FROM_ETCD);
    await expect(run("import", { root: "hash" })).rejects.toThrow("no password: ann. Nothing was imported");
    expect((await run("import", { root: "hash", ann: "hash" })).isEnabled).toBe(true);
  });

  it("is imported if it is from Quorate, whose users had none", async () => {
    storageVersion = "3.6.0+quorate.12";
    expect((await run("export", { root: undefined, ann: undefined })).stderr).toBe("");
    expect((await run("import", { root: "hash" })).isEnabled).toBe(true);
  });

  it("is imported with --without-passwords, and never leaves the cluster open", async () => {
    await run("export", FROM_ETCD);
    const { stderr, isEnabled } = await run("import", { root: "hash" }, "--without-passwords");
    expect(isEnabled).toBe(true);
    expect(stderr).toMatch(/have no password.*: ann\.\nAuthentication is on now/);
  });
});

describe("an export with passwords", () => {
  it("turns authentication on", async () => {
    expect((await run("export", { root: "hash" })).stderr).toBe("");
    expect(await run("import", {})).toEqual({
      isEnabled: true,
      stderr: "Authentication is on now, as it was in the file.\n",
    });
  });

  it("needs a flag if root logs in by a certificate", async () => {
    expect((await run("export", { root: undefined, ann: "hash" })).stderr).toBe("");
    await expect(run("import", {})).rejects.toThrow("--without-passwords");
    expect((await run("import", {}, "--without-passwords")).isEnabled).toBe(true);
  });

  it("is refused if the cluster's own root has no password", async () => {
    await run("export", { root: "hash" });
    await expect(run("import", { root: undefined })).rejects.toThrow("root would have no password");
  });
});
