import { utf8 } from "@quorate/base";
import { withClient } from "../../connection/connection";
import { openImportSource } from "./file-contents";
import { importCommand } from "./import-command";

jest.mock("../../connection/connection");
jest.mock("./file-contents");

afterEach(() => jest.restoreAllMocks());

/** The permissions of each role as `ACCESS,START[,END]`, and the roles of each user. */
interface Grants {
  readonly roles?: Readonly<Record<string, readonly string[]>>;
  readonly users?: Readonly<Record<string, readonly string[]>>;
}

function parsePermission(text: string) {
  const [access, start, end] = text.split(",");
  return { access, start: utf8(start!), end: end === undefined ? undefined : utf8(end) };
}

/** Imports users and roles. Returns the first line of the error, if any, and the number of writes. */
async function importInto(cluster: Grants, file: Grants): Promise<[string | undefined, number]> {
  const write = jest.fn();
  const client = {
    range: () => ({ count: 0 }),
    quotas: { list: () => Promise.resolve([]) },
    auth: {
      users: () => Object.keys(cluster.users ?? {}),
      roles: () => Object.keys(cluster.roles ?? {}),
      rolesOf: (name: string) => cluster.users![name],
      permissionsOf: (name: string) =>
        cluster.roles![name]!.map(parsePermission).map(({ access, ...range }) => ({ access, range })),
      ...{ addRole: write, addUser: write, grantRole: write, grantPermission: write },
    },
  };
  const users = {
    authentication: false,
    users: Object.entries(file.users ?? {}).map(([name, roles]) => ({ name, roles })),
    roles: Object.entries(file.roles ?? {}).map(([name, texts]) => ({
      name,
      permissions: texts.map(parsePermission),
    })),
  };
  jest
    .mocked(openImportSource)
    .mockReturnValue({ keyCount: 0, revision: 0, leases: [], keys: () => [], users } as never);
  jest.mocked(withClient).mockImplementation((_flags, work) => work(client as never, {} as never));
  for (const output of [process.stdout, process.stderr]) jest.spyOn(output, "write").mockReturnValue(true);
  const refusal = await importCommand()
    .parseAsync([__filename], { from: "user" })
    .then(
      () => undefined,
      (error: Error) => error.message.split("\n")[0],
    );
  return [refusal, write.mock.calls.length];
}

describe("an import into a cluster with users or roles of the same name", () => {
  const FILE = { roles: { app: ["read,a/,a0", "write,b"], ops: [] }, users: { ann: ["app", "ops"] } };
  const OTHER =
    "The cluster's role app has other permissions than in the file, and the user ann would get them.";

  it.each<[string, Grants, string]>([
    ["a role with other keys", { roles: { app: ["readwrite,secret/,secret0"] } }, OTHER],
    ["a role with another access", { roles: { app: ["readwrite,a/,a0", "write,b"] } }, OTHER],
    ["a role with more keys", { roles: { app: [...FILE.roles.app, "read,c"] } }, OTHER],
    [
      "a half-made role",
      { roles: { app: ["read,a/,a0"] } },
      "The cluster's role app lacks permissions that it has in the file.",
    ],
    [
      "a half-made user",
      { ...FILE, users: { ann: ["app"] } },
      "The cluster's user ann lacks roles that it has in the file: ops.",
    ],
  ])("writes nothing if there is %s", async (_title, cluster, refusal) => {
    expect(await importInto(cluster, FILE)).toEqual([refusal, 0]);
  });

  it.each<[string, Grants, Grants, number]>([
    ["the same grants", FILE, FILE, 0],
    ["the same roles, and no user yet", { roles: FILE.roles }, FILE, 3],
    ["another role that no new user gets", { ...FILE, roles: { app: ["read,c"], ops: [] } }, FILE, 0],
    ["a user with the role root", { users: { root: ["root"] } }, { users: { root: ["root", "app"] } }, 0],
    [
      "another role root",
      { roles: { root: [] } },
      { roles: { root: ["read,a"] }, users: { ann: ["root"] } },
      2,
    ],
    [
      "the same range in another form",
      { roles: { app: ["read,\0,\0"] } },
      { roles: { app: ["read,,", "read,b,a"] }, users: { ann: ["app"] } },
      2,
    ],
  ])("goes ahead with %s", async (_title, cluster, file, writeCount) => {
    expect(await importInto(cluster, file)).toEqual([undefined, writeCount]);
  });
});
