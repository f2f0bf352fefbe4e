import { connect } from "node:http2";
import { isDeepStrictEqual } from "node:util";
import { declaredRpcs, etcdserverpb } from "@quorate/protocol";
import { EtcdServer } from "../../harness/etcd-server";
import { HttpCaller } from "../../harness/http-caller";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { missingFields } from "./auth/fields";
import { compareAccess, type MatrixResult } from "./auth/matrix";
import { CASES } from "./auth/requests";
import { isIntended, STRICTER } from "./auth/stricter";
import { whereEtcdIsInstalled } from "./etcd-installed";

type Json = Readonly<Record<string, unknown>>;
/** A request by its path behind `/v3/`. */
type Request = readonly [path: string, body: Json];

const base64 = (text: string): string => Buffer.from(text).toString("base64");
const prefixOf = (text: string): Json => ({ key: base64(text), range_end: base64(`${text.slice(0, -1)}0`) });
const grant = (name: string, permType: string, range: Json): Request => [
  "auth/role/grant",
  { name, perm: { permType, ...range } },
];

/** Sent by nobody before authentication is on, and by root afterwards. Most of them are refused. */
const management: readonly Request[] = [
  ["auth/authenticate", { name: "root", password: "r" }],
  ["auth/enable", {}],
  ["auth/user/add", { name: "root", password: "r" }],
  ["auth/user/add", { name: "root", password: "r" }],
  ["auth/user/add", { password: "r" }],
  ["auth/enable", {}],
  ["auth/user/grant", { user: "root", role: "root" }],
  ["auth/user/grant", { user: "root", role: "root" }],
  ["auth/user/grant", { user: "nobody", role: "root" }],
  ["auth/user/grant", { user: "root", role: "nothing" }],
  ["auth/role/add", {}],
  ["auth/role/get", { role: "nothing" }],
  ["auth/role/delete", { role: "nothing" }],
  ...["reader", "writer", "both", "halves"].flatMap((name): Request[] => [
    ["auth/role/add", { name }],
    ["auth/user/add", { name, password: name }],
    ["auth/user/grant", { user: name, role: name }],
  ]),
  ["auth/role/add", { name: "reader" }],
  grant("reader", "READ", prefixOf("a/")),
  grant("writer", "WRITE", prefixOf("a/")),
  grant("both", "READ", prefixOf("a/")),
  grant("both", "READWRITE", prefixOf("a/")),
  // Together these cover the keys of a/ without a hole.
  grant("halves", "READWRITE", { key: base64("a/"), range_end: base64("a/m") }),
  grant("halves", "READWRITE", { key: base64("a/m"), range_end: base64("a0") }),
  grant("halves", "READ", { key: base64("single") }),
  grant("nothing", "READ", { key: base64("a") }),
  ["auth/role/revoke", { role: "reader", key: base64("a/") }],
  ["auth/role/revoke", { role: "nothing", key: base64("a/") }],
  ["auth/role/get", { role: "both" }],
  ["auth/role/get", { role: "halves" }],
  ["auth/role/list", {}],
  ["auth/user/get", { name: "both" }],
  ["auth/user/get", { name: "nobody" }],
  ["auth/user/list", {}],
  ["auth/user/revoke", { name: "reader", role: "writer" }],
  ["auth/user/revoke", { name: "nobody", role: "writer" }],
  ["auth/user/changepw", { name: "nobody", password: "x" }],
  ["auth/user/delete", { name: "nobody" }],
];

/** Sent by every user while authentication is on. */
const operations: readonly Request[] = [
  ["kv/range", { key: base64("a/1") }],
  ["kv/range", { key: base64("b") }],
  ["kv/range", { key: base64("single") }],
  ["kv/range", prefixOf("a/")],
  ["kv/range", { key: base64("a/1"), range_end: base64("\0") }],
  ["kv/range", { key: base64("\0"), range_end: base64("\0") }],
  ["kv/range", { ...prefixOf("a/"), serializable: true, count_only: true }],
  ["kv/put", { key: base64("a/1"), value: base64("v") }],
  ["kv/put", { key: base64("a/1"), value: base64("v"), prev_kv: true }],
  ["kv/put", { key: base64("b"), value: base64("v") }],
  ["kv/deleterange", { key: base64("a/2") }],
  ["kv/deleterange", { ...prefixOf("a/"), prev_kv: true }],
  ["kv/deleterange", { key: base64("a/2"), range_end: base64("\0") }],
  ["kv/txn", { compare: [{ key: base64("a/1"), target: "VERSION", version: "9" }] }],
  ["kv/txn", { compare: [{ key: base64("b"), target: "VERSION", version: "9" }] }],
  ["kv/txn", { success: [{ request_put: { key: base64("a/3") } }] }],
  ["kv/txn", { success: [{ request_range: { key: base64("a/3") } }] }],
  ["kv/txn", { failure: [{ request_put: { key: base64("b") } }] }],
  ["kv/txn", { failure: [{ request_delete_range: prefixOf("a/") }] }],
  ["kv/txn", { success: [{ request_delete_range: { ...prefixOf("a/"), prev_kv: true } }] }],
  ["auth/user/get", { name: "reader" }],
  ["auth/role/get", { role: "reader" }],
  ["auth/user/list", {}],
  ["auth/role/list", {}],
  ["auth/user/add", { name: "another", password: "x" }],
  ["auth/role/add", { name: "another" }],
  ["auth/disable", {}],
  ["auth/user/delete", { name: "root" }],
  ["auth/user/revoke", { name: "root", role: "root" }],
  ["auth/role/delete", { role: "root" }],
  ["maintenance/hash", {}],
  ["maintenance/defragment", {}],
  ["maintenance/snapshot", {}],
];

/** Root does these after everybody else, because they change who may do what. */
const changes: readonly Request[] = [
  ["auth/user/changepw", { name: "reader", password: "new" }],
  ["auth/user/delete", { name: "writer" }],
  ["auth/role/delete", { role: "both" }],
  ["auth/user/get", { name: "both" }],
];

whereEtcdIsInstalled("users and roles", () => {
  let etcd: EtcdServer;
  let quorate: QuorateCluster;
  let servers: readonly HttpCaller[];

  beforeAll(async () => {
    [etcd, quorate] = await Promise.all([
      EtcdServer.start(1, ["--bcrypt-cost", "4"]),
      QuorateCluster.start({ members: 1 }),
    ]);
    servers = [etcd.address, quorate.address()].map((address) => new HttpCaller(address));
  }, 60_000);

  afterAll(async () => {
    await etcd?.[Symbol.asyncDispose]();
    await quorate?.[Symbol.asyncDispose]();
  });

  async function send(
    [path, body]: Request,
    tokens: readonly string[] = ["", ""],
  ): Promise<readonly unknown[]> {
    return Promise.all(
      servers.map(async (server, at) => {
        const authorization = tokens[at]!;
        const { json } = await server.post(`/v3/${path}`, body, authorization ? { authorization } : {});
        return comparable(path, json);
      }),
    );
  }

  async function tokensOf(name: string, password = name): Promise<readonly string[]> {
    return Promise.all(
      servers.map(async (server) => {
        const { json } = await server.post("/v3/auth/authenticate", { name, password });
        return (json as { readonly token?: string }).token ?? "";
      }),
    );
  }

  it("answer as etcd's", async () => {
    const differences: unknown[] = [];
    const refused = new Map<string, number>();
    const compare = async (user: string, request: Request, tokens?: readonly string[]): Promise<void> => {
      const [expected, found] = await send(request, tokens);
      if (!isDeepStrictEqual(expected, found)) differences.push({ user, request, expected, found });
      if ("text" in (expected as object)) refused.set(user, (refused.get(user) ?? 0) + 1);
    };
    // The harness has written this key to the one store only.
    await send(["kv/deleterange", { key: base64("harness/probe") }]);
    for (const request of management) await compare("before", request);
    await compare("before", ["auth/enable", {}]);
    const callers = new Map<string, readonly string[]>([
      ["nobody", ["", ""]],
      ["a false token", ["false.1", "false.1"]],
    ]);
    for (const name of ["reader", "writer", "both", "halves"]) callers.set(name, await tokensOf(name));
    callers.set("root", await tokensOf("root", "r"));
    for (const [name, tokens] of callers) {
      for (const request of operations) {
        if (name === "root" && request[0] === "auth/disable") continue;
        await compare(name, request, tokens);
      }
    }
    // Otherwise the comparison proves little.
    expect(refused.get("nobody")).toBeGreaterThan(refused.get("reader")!);
    expect(refused.get("reader")).toBeGreaterThan(refused.get("root")!);

    for (const request of changes) await compare("root", request, callers.get("root"));
    for (const name of ["reader", "writer", "both"])
      await compare(`${name} afterwards`, ["kv/range", { key: base64("a/1") }], callers.get(name));
    expect(differences).toEqual([]);
    expect(await tokensOf("reader", "new")).toEqual([expect.stringMatching(/./), expect.stringMatching(/./)]);
  }, 60_000);

  describe("on each operation, for each kind of user,", () => {
    let result: MatrixResult;

    beforeAll(async () => {
      result = await compareAccess([etcd.address, quorate.address()], "r");
    }, 240_000);

    it("have a rule for each operation and each field", () => {
      const declared = declaredRpcs().flatMap(({ name }) => (/^(?:etcd|v3|grpc)/.test(name) ? [name] : []));
      expect([...new Set(CASES.map(({ operation }) => operation))].sort()).toEqual(declared.sort());
      expect(missingFields()).toEqual([]);
    });

    it("allow exactly what the rules say", () => {
      expect(result.mistakes).toEqual([]);
    });

    it("answer as etcd's, or are stricter on purpose", () => {
      expect(result.differences.filter((difference) => !isIntended(difference))).toEqual([]);
    });

    it.each(STRICTER)("are strict: $name", ({ covers }) => {
      expect(result.refused.filter(covers)).not.toEqual([]);
      expect(result.mistakes.filter(({ sent }) => covers(sent))).toEqual([]);
    });

    it("don't tell whether a key or a user exists", async () => {
      const [, token] = await tokensOf("one-key");
      const responds = async (key: string): Promise<unknown> => {
        const name = { key: base64(key) };
        const requests: readonly Request[] = [
          ["kv/range", name],
          ["kv/put", { ...name, ignore_value: true }],
          ["kv/put", { ...name, prev_kv: true }],
          ["kv/deleterange", name],
          ["kv/txn", { compare: [{ ...name, target: "VERSION", version: "0" }] }],
          ["lock/unlock", name],
        ];
        const sent = requests.map(([path, body]) =>
          servers[1]!.post(`/v3/${path}`, body, { authorization: token! }),
        );
        return (await Promise.all(sent)).map(({ text }) => text);
      };
      expect(await responds("other")).toEqual(await responds("missing"));
      const login = (name: string): Promise<unknown> =>
        send(["auth/authenticate", { name, password: "wrong" }]);
      expect(await login("one-key")).toEqual(await login("missing"));
    });

    it("keep the changes of two administrators to one role", async () => {
      const roots = [await tokensOf("root", "r"), await tokensOf("second-root")];
      const keys = Array.from({ length: 10 }, (_, at) => base64(`shared/${at}`));
      await send(["auth/role/add", { name: "shared" }], roots[0]);
      await Promise.all(
        keys.map((key, at) => send(grant("shared", "READ", { key }), roots[at % roots.length])),
      );
      const [expected, found] = await send(["auth/role/get", { role: "shared" }], roots[1]);
      expect(found).toEqual(expected);
      expect(found).toMatchObject({ perm: keys.map((key) => ({ key })) });
    });

    it("count for a path without its slash", async () => {
      const everything = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
      const sent = etcdserverpb.RangeRequest.encode(everything).finish();
      for (const path of ["/etcdserverpb.KV/Range", "etcdserverpb.KV/Range", "//etcdserverpb.KV/Range"]) {
        const { status, bytes } = await rawCall(quorate.address(), path, sent);
        expect([path, status]).toEqual([path, expect.stringMatching(/[^0]/)]);
        expect([path, bytes]).toEqual([path, 0]);
      }
    });

    it("leave no password and no token in a log", async () => {
      const [, token] = await tokensOf("only-reads");
      expect(token).not.toBe("");
      await send(["kv/range", { key: base64("other") }], ["", token!]);
      await send(["kv/range", { key: base64("other") }], ["", `${token!}x`]);
      const logs = quorate.processes.map(({ name }) => quorate.logOf(name)).join();
      expect(logs).toContain("message");
      expect(logs).not.toContain(token!.slice(0, 20));
      expect(logs).not.toContain("second-root");
    });
  });
});

/**
 * Sends a gRPC request with any path.
 *
 * @returns gRPC's status or the error of the stream, and the size of the response.
 */
async function rawCall(
  address: string,
  path: string,
  message: Uint8Array,
): Promise<{ readonly status: string | undefined; readonly bytes: number }> {
  const session = connect(`http://${address}`);
  try {
    const headers = { ":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers" };
    const stream = session.request(headers);
    let status: string | undefined;
    const note = (received: Readonly<Record<string, unknown>>): void => {
      status ??= received["grpc-status"] as string | undefined;
    };
    stream.on("response", note);
    stream.on("trailers", note);
    const frame = Buffer.alloc(5 + message.length);
    frame.writeUInt32BE(message.length, 1);
    frame.set(message, 5);
    stream.end(frame);
    let bytes = 0;
    stream.on("data", (chunk: Buffer) => (bytes += chunk.length));
    await new Promise<void>((resolve) => {
      stream.on("error", ({ message }: Error) => (status ??= message));
      stream.on("close", () => resolve());
    });
    return { status, bytes };
  } finally {
    session.close();
  }
}

/**
 * The response without what differs between any two clusters, or the code and the text of its error. The
 * gateway of this etcd has its own form of errors, and it forgets the status of those for maintenance.
 */
function comparable(path: string, json: unknown): unknown {
  const { error, code, message } = (json ?? {}) as {
    error?: { message: string };
    code?: number;
    message?: string;
  };
  const text = message ?? error?.message;
  if (path.startsWith("maintenance/") && text !== undefined)
    return { text: text.replace("auth:", "etcdserver:") };
  if (text !== undefined) return { code, text };
  return JSON.parse(
    JSON.stringify(json ?? { kind: "a stream" }, (name, value: unknown) =>
      ["header", "token", "hash", "result", "revision", "mod_revision", "create_revision"].includes(name)
        ? typeof value
        : value,
    ),
  ) as unknown;
}
