import { EtcdMembers } from "../../harness/etcd-members";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { whereEtcdIsInstalled } from "./etcd-installed";

const WITHIN = { withinMs: 60_000 };
const base64 = (text: string): string => Buffer.from(text).toString("base64");

/** A caller of one server that can log in. */
class Users {
  readonly #http: HttpCaller;

  constructor(address: string) {
    this.#http = new HttpCaller(address);
  }

  async untilServing(): Promise<void> {
    await eventually("the server to be healthy", WITHIN, async () => {
      const { status } = await this.#http.get("/health").catch(() => ({ status: 0 }));
      return status === 200;
    });
  }

  /** @returns The token, or "" if the password is wrong. */
  async login(name: string, password: string): Promise<string> {
    const { json } = await this.#http.post("/v3/auth/authenticate", { name, password });
    return (json as { readonly token?: string }).token ?? "";
  }

  async post(path: string, body: object, authorization = ""): Promise<unknown> {
    const headers: Readonly<Record<string, string>> = authorization === "" ? {} : { authorization };
    const { json } = await this.#http.post(`/v3/${path}`, body, headers);
    const { header: _, ...rest } = json as { readonly header?: unknown; readonly message?: string };
    return rest.message ?? rest;
  }

  /** Everything that root can see of users, roles and the keys, and which passwords are right. */
  async everything(names: readonly string[]): Promise<object> {
    const root = await this.login("root", "root's");
    const { users } = (await this.post("auth/user/list", {}, root)) as { readonly users: string[] };
    const { roles } = (await this.post("auth/role/list", {}, root)) as { readonly roles: string[] };
    const logins: string[] = [];
    for (const name of names)
      for (const password of ["", "new", `${name}'s`])
        if ((await this.login(name, password)) !== "") logins.push(`${name}: ${password}`);
    return {
      users: await Promise.all(
        users.map(async (name) => [name, await this.post("auth/user/get", { name }, root)]),
      ),
      roles: await Promise.all(
        roles.map(async (role) => [role, await this.post("auth/role/get", { role }, root)]),
      ),
      logins,
      keys: await this.post("kv/range", { key: base64("\0"), range_end: base64("\0") }, root),
      withoutLogin: await this.post("kv/range", { key: base64("a/1") }),
    };
  }
}

// Goal: users log in as before after a takeover. Method: etcd shows its users and roles, is killed with half
// of them only in its log, and goes on as Quorate.
whereEtcdIsInstalled("the users and roles of an etcd", () => {
  it("are the same after it was replaced by Quorate", async () => {
    const later = ["--backend-batch-interval", "1h", "--backend-batch-limit", "1000000"];
    await using members = await MemberCluster.plan({ members: 1, flags: ["--bcrypt-cost", "4", ...later] });
    await using etcd = new EtcdMembers(members);
    const users = new Users(members.planOf("m1").address);
    const allowed = async (requests: readonly (readonly [string, object])[], token = ""): Promise<void> => {
      for (const [path, body] of requests)
        expect(await users.post(path, body, token)).toEqual(expect.any(Object));
    };
    etcd.start("m1");
    await users.untilServing();
    const readers = { permType: "READ", key: base64("a/"), range_end: base64("a0") };
    await allowed([
      ["auth/user/add", { name: "root", password: "root's" }],
      ["auth/user/grant", { user: "root", role: "root" }],
      ...["ann", "bob", "eve"].map((name) => ["auth/user/add", { name, password: `${name}'s` }] as const),
      ["auth/user/add", { name: "certificate", options: { no_password: true } }],
      ["auth/role/add", { name: "readers" }],
      ["auth/role/grant", { name: "readers", perm: readers }],
      ["auth/role/grant", { name: "readers", perm: { permType: "READWRITE", key: base64("own") } }],
      ["auth/role/add", { name: "unused" }],
      ["auth/user/grant", { user: "ann", role: "readers" }],
      ["auth/user/grant", { user: "bob", role: "readers" }],
      ["kv/put", { key: base64("a/1"), value: base64("one") }],
      ["auth/enable", {}],
    ]);

    // From here on the changes are only in the log.
    const root = await users.login("root", "root's");
    await allowed(
      [
        ["auth/user/add", { name: "dora", password: "dora's" }],
        ["auth/user/changepw", { name: "ann", password: "new" }],
        ["auth/user/delete", { name: "eve" }],
        ["auth/user/revoke", { name: "bob", role: "readers" }],
        ["auth/role/add", { name: "everything" }],
        [
          "auth/role/grant",
          { name: "everything", perm: { permType: "WRITE", key: base64("\0"), range_end: base64("\0") } },
        ],
        ["auth/role/revoke", { role: "readers", key: base64("own") }],
        ["auth/role/delete", { role: "unused" }],
        ["auth/user/grant", { user: "dora", role: "everything" }],
        ["kv/put", { key: base64("a/2"), value: base64("two") }],
      ],
      root,
    );
    const [ann, dora] = [await users.login("ann", "new"), await users.login("dora", "dora's")];
    const put = { key: base64("a/1"), value: base64("changed") };
    expect(await users.post("kv/put", put, ann)).toBe("etcdserver: permission denied");
    await allowed([["kv/put", { key: base64("b"), value: base64("dora's") }]], dora);

    const names = ["root", "ann", "bob", "eve", "dora", "certificate"];
    const expected = await users.everything(names);
    expect(expected).toMatchObject({
      logins: ["root: root's", "ann: new", "bob: bob's", "dora: dora's"],
      withoutLogin: "etcdserver: user name is empty",
    });
    await etcd.end("m1", "SIGKILL");

    members.start("m1");
    await users.untilServing();
    expect(await users.everything(names)).toEqual(expected);
    expect(await users.post("kv/range", { key: base64("a/1") }, ann)).toBe("etcdserver: invalid auth token");
  }, 120_000);
});
