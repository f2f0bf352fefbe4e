import { declaredRpcs, fieldsByMessage, type etcdserverpb } from "@quorate/protocol";
import { EtcdWatch } from "../../harness/etcd-watch";
import { AnyCaller } from "../../compatibility/etcd/auth/any-call";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";

const b = (text: string): string => Buffer.from(text).toString("base64");
const [A, B, C, Z] = [b("a"), b("b"), b("c"), b("z")];
const ALL = { key: A, range_end: Z };
const HASH = b("$2b$04$N9qo8uLOickgx2ZMRZoMyeIjZAgcfl7p92ldGxad68LJZdL17lhWy");
const LEADER = { key: b("z/7"), lease: 7 };

/**
 * A request, and what its response must say. `shown` names messages and their fields, without which the
 * response would be another. In a request, `$name` stands for what an earlier response had in the group of
 * that name.
 */
type Step = readonly [shown: string, path: string, request: object, answer: RegExp];

const range = (fields: string, request: object, response: RegExp): Step => [
  `RangeRequest ${fields}`,
  "kv/range",
  { ...ALL, ...request },
  response,
];
const compare = (fields: string, compared: object, response = /succeeded:true/): Step => [
  `Compare ${fields}`,
  "kv/txn",
  { compare: [{ key: A, ...compared }] },
  response,
];
const operation = (field: string, request: object, response: RegExp): Step => [
  `RequestOp ${field}`,
  "kv/txn",
  { success: [{ [field]: request }] },
  response,
];

/** They run in this order, in one store. */
const STEPS: readonly Step[] = [
  ["LeaseGrantRequest ID TTL", "lease/grant", { ID: 7, TTL: 600 }, /ID:7,TTL:600/],
  ["", "kv/put", { key: A, value: b("3"), lease: 7 }, /^{}$/],
  [
    "PutRequest key value lease prev_kv",
    "kv/put",
    { key: A, prev_kv: true, ignore_value: true, ignore_lease: true },
    /key:a,.*value:3,lease:7/,
  ],
  ["PutRequest ignore_value ignore_lease", "kv/range", { key: A }, /version:2,value:3,lease:7/],
  ["", "kv/put", { key: B, value: b("1") }, /^{}$/],
  ["", "kv/put", { key: C, value: b("2") }, /^{}$/],
  // Now a was created at revision 2 and changed at 3, b has revision 4, and c 5.
  range("key range_end", { key: B, range_end: b("d") }, /key:b.*key:c.*count:2/),
  range("limit", { limit: 1 }, /more:true/),
  range("revision", { revision: 2 }, /version:1.*count:1/),
  range("sort_order", { sort_order: "DESCEND" }, /key:c.*key:b.*key:a/),
  range("sort_target", { sort_order: "ASCEND", sort_target: "VALUE" }, /key:b.*key:c.*key:a/),
  range("keys_only", { keys_only: true }, /^(?!.*value:).*key:a/),
  range("count_only", { count_only: true }, /^{count:3}$/),
  range(
    "min_mod_revision max_mod_revision",
    { min_mod_revision: 4, max_mod_revision: 4 },
    /\[{key:b[^}]*}\]/,
  ),
  range(
    "min_create_revision max_create_revision",
    { min_create_revision: 3, max_create_revision: 4 },
    /\[{key:b[^}]*}\]/,
  ),
  compare("key version", { version: 2 }),
  compare("result", { result: "GREATER", version: 1 }),
  compare("target create_revision", { target: "CREATE", create_revision: 2 }),
  compare("mod_revision", { target: "MOD", mod_revision: 3 }),
  compare("value", { target: "VALUE", value: b("3") }),
  compare("lease", { target: "LEASE", lease: 7 }),
  compare("range_end", { range_end: Z, version: 2 }, /^{}$/),
  [
    "TxnRequest compare failure",
    "kv/txn",
    { compare: [{ key: A, version: 9 }], failure: [{ request_range: { key: B } }] },
    /key:b/,
  ],
  ["TxnRequest success", "kv/txn", { success: [{ request_range: { key: C } }] }, /key:c/],
  operation("request_range", { key: A }, /response_range.*key:a/),
  operation("request_put", { key: b("d") }, /response_put/),
  operation("request_txn", {}, /response_txn/),
  operation("request_delete_range", { key: b("d") }, /deleted:1/),
  [
    "DeleteRangeRequest key range_end prev_kv",
    "kv/deleterange",
    { key: B, range_end: Z, prev_kv: true },
    /deleted:2.*key:b.*key:c/,
  ],
  ["HashKVRequest revision", "maintenance/hashkv", { revision: 999 }, /future revision/],
  ["CompactionRequest revision", "kv/compaction", { revision: 999 }, /future revision/],

  ["LeaseKeepAliveRequest ID", "lease/keepalive", { ID: 7 }, /ID:7,TTL:600/],
  [
    "LeaseTimeToLiveRequest ID keys",
    "lease/timetolive",
    { ID: 7, keys: true },
    /grantedTTL:600,keys:\[YQ==\]/,
  ],
  ["LockRequest name lease", "lock/lock", { name: b("zl"), lease: 7 }, /key:zl\/7/],
  ["", "lock/unlock", { key: b("zl/7") }, /^{}$/],
  ["UnlockRequest key", "kv/range", { key: b("zl/7") }, /^{}$/],
  [
    "CampaignRequest name lease",
    "election/campaign",
    { name: Z, lease: 7, value: b("first") },
    /key:z\/7,rev:(?<rev>\d+)/,
  ],
  ["CampaignRequest value; LeaderRequest name", "election/leader", { name: Z }, /value:first/],
  ["LeaderKey rev", "election/proclaim", { leader: { ...LEADER, rev: 1 } }, /not leader/],
  ["", "lease/grant", { ID: 8, TTL: 600 }, /ID:8/],
  ["", "election/proclaim", { leader: { ...LEADER, rev: "$rev", lease: 8 }, value: b("second") }, /^{}$/],
  [
    "ProclaimRequest leader value; LeaderKey key lease",
    "election/leader",
    { name: Z },
    /value:second,lease:8/,
  ],
  ["", "election/resign", { leader: { ...LEADER, rev: "$rev" } }, /^{}$/],
  ["ResignRequest leader", "election/leader", { name: Z }, /no leader/],
  ["", "lease/revoke", { ID: 8 }, /^{}$/],
  ["LeaseRevokeRequest ID", "lease/leases", {}, /^{leases:\[{ID:7}\]}$/],

  [
    "MemberAddRequest peerURLs isLearner",
    "cluster/member/add",
    { peerURLs: ["http://127.0.0.1:1"], isLearner: true },
    /^{member:{ID:(?<id>\d+),peerURLs:\[http:..127.0.0.1:1\],isLearner:true/,
  ],
  [
    "MemberUpdateRequest ID peerURLs",
    "cluster/member/update",
    { ID: "$id", peerURLs: ["http://127.0.0.1:2"] },
    /127.0.0.1:2\],isLearner/,
  ],
  ["MemberPromoteRequest ID", "cluster/member/promote", { ID: "$id" }, /in sync with leader/],
  [
    "MemberRemoveRequest ID",
    "cluster/member/remove",
    { ID: "$id" },
    /^(?!.*isLearner){members:\[{ID:(?<self>\d+)/,
  ],
  ["MoveLeaderRequest targetID", "maintenance/transfer-leadership", { targetID: "$self" }, /^{}$/],
  ["DowngradeRequest version", "maintenance/downgrade", { version: "3.1" }, /invalid downgrade target/],
  ["DowngradeRequest action", "maintenance/downgrade", { action: "CANCEL" }, /^{version:/],
  [
    "AlarmRequest action memberID alarm",
    "maintenance/alarm",
    { action: "ACTIVATE", memberID: "$self", alarm: "NOSPACE" },
    /memberID:\d+,alarm:NOSPACE/,
  ],
  ["", "maintenance/alarm", { action: "DEACTIVATE", memberID: "$self", alarm: "NOSPACE" }, /^{(?!error)/],

  ["", "auth/role/add", { name: "r" }, /^{}$/],
  ["", "auth/role/grant", { name: "r", perm: { permType: "WRITE", ...ALL } }, /^{}$/],
  [
    "AuthRoleAddRequest name; AuthRoleGrantPermissionRequest name perm; Permission permType key range_end; AuthRoleGetRequest role",
    "auth/role/get",
    { role: "r" },
    /permType:WRITE,key:a,range_end:eg==/,
  ],
  ["AuthRoleRevokePermissionRequest role key range_end", "auth/role/revoke", { role: "r", ...ALL }, /^{}$/],
  ["", "auth/user/add", { name: "ann", hashedPassword: HASH }, /^{}$/],
  ["", "auth/user/grant", { user: "ann", role: "r" }, /^{}$/],
  [
    "AuthUserAddRequest name hashedPassword; AuthUserGrantRoleRequest user role; AuthUserGetRequest name with_hashed_password",
    "auth/user/get",
    { name: "ann", with_hashed_password: true },
    new RegExp(`roles:\\[r\\].*${HASH}`),
  ],
  ["AuthUserRevokeRoleRequest name role", "auth/user/revoke", { name: "ann", role: "r" }, /^{}$/],
  ["AuthRoleDeleteRequest role", "auth/role/delete", { role: "r" }, /^{}$/],
  ["", "auth/user/add", { name: "bob", password: "old" }, /^{}$/],
  ["", "auth/user/changepw", { name: "bob", hashedPassword: HASH }, /^{}$/],
  [
    "AuthUserChangePasswordRequest name hashedPassword",
    "auth/user/get",
    { name: "bob", with_hashed_password: true },
    new RegExp(HASH),
  ],
  ["AuthUserDeleteRequest name", "auth/user/delete", { name: "bob" }, /^{}$/],
  ["", "auth/user/changepw", { name: "ann", password: "new" }, /^{}$/],
  ["", "auth/user/add", { name: "certified", password: "p", options: { no_password: true } }, /^{}$/],
  ["", "auth/user/add", { name: "root", password: "root" }, /^{}$/],
  ["", "auth/user/grant", { user: "root", role: "root" }, /^{}$/],
  ["", "auth/enable", {}, /^{}$/],
  ["AuthUserChangePasswordRequest password", "auth/authenticate", { name: "ann", password: "new" }, /token:/],
  [
    "AuthUserAddRequest options; UserAddOptions no_password",
    "auth/authenticate",
    { name: "certified", password: "p" },
    /no password user/,
  ],
  ["", "auth/authenticate", { name: "root", password: "wrong" }, /authentication failed/],
  [
    "AuthUserAddRequest password; AuthenticateRequest name password",
    "auth/authenticate",
    { name: "root", password: "root" },
    /token:(?<token>[^}]+)/,
  ],
];

/** The fields that the tests with streams below show. */
const IN_STREAMS = [
  "WatchRequest create_request cancel_request progress_request",
  "WatchCreateRequest key range_end start_revision progress_notify filters prev_kv watch_id fragment",
  "WatchCancelRequest watch_id",
  "HealthCheckRequest service",
];

/** The fields that only say when a response comes. The last test shows them. */
const WITHOUT_MAJORITY = ["RangeRequest serializable", "MemberListRequest linearizable"];

/** The fields that no response shows, and why. */
const WITHOUT_EFFECT: Readonly<Record<string, string>> = {
  "LeaderKey name": "the key begins with the name, and only the key is compared",
  "CompactionRequest physical": "it only delays the answer until the space is free: see kv-api.spec.ts",
};

function fieldsIn(shown: string): string[] {
  return shown.split("; ").flatMap((part) => {
    const [message, ...fields] = part.split(" ");
    return fields.map((field) => `${message}.${field}`);
  });
}

/** Returns the response without headers and quotes, and with keys and values as text. */
function plain(text: string): string {
  const json: unknown = JSON.parse(text, (name, value: unknown) => {
    if (name === "header") return undefined;
    return name === "key" || name === "value" ? Buffer.from(value as string, "base64").toString() : value;
  });
  return JSON.stringify(json).replaceAll('"', "");
}

// Goal: no field of a request is left unread. Method: the proto files name the fields, and each needs a row.
describe("the fields of etcd's requests", () => {
  let members: MemberCluster;
  let http: HttpCaller;
  let root: Readonly<Record<string, string>> = {};

  beforeAll(async () => {
    const flags = [
      "--bcrypt-cost",
      "4",
      "--max-request-bytes",
      "600000",
      "--watch-progress-notify-interval",
      "100ms",
    ];
    members = await MemberCluster.plan({ members: 1, flags });
    members.start("m1");
    http = new HttpCaller(members.planOf("m1").address);
    await members.leader();
  }, 70_000);

  afterAll(() => members?.[Symbol.asyncDispose]());

  it("each have a row", () => {
    const requests = declaredRpcs().flatMap(({ name, request }) =>
      name.startsWith("quorate.") ? [] : [request],
    );
    const declared = Object.entries(fieldsByMessage(requests)).flatMap(([message, names]) =>
      names.map((name) => `${message}.${name}`),
    );
    const rows = [
      ...STEPS.map(([shown]) => shown),
      ...IN_STREAMS,
      ...WITHOUT_MAJORITY,
      ...Object.keys(WITHOUT_EFFECT),
    ];
    expect(rows.flatMap(fieldsIn).sort()).toEqual(declared.sort());
  });

  it("have their effect in calls", async () => {
    const known: Record<string, string> = {};
    const wrong: string[] = [];
    for (const [shown, path, request, expected] of STEPS) {
      const body = JSON.stringify(request).replace(/\$(\w+)/g, (_, name: string) => known[name] ?? "");
      const response = plain((await http.post(`/v3/${path}`, body)).text);
      const match = expected.exec(response);
      if (match === null) wrong.push(`${shown} at ${path}: ${response}`);
      Object.assign(known, match?.groups);
    }
    root = { authorization: known["token"]! };
    expect(wrong).toEqual([]);
  }, 60_000);

  it("have their effect in streams", async () => {
    const { address } = members.planOf("m1");
    const put = (key: string): Promise<unknown> =>
      http.post("/v3/kv/put", { key: b(key), value: b("v".repeat(590_000)) }, root);
    for (const key of ["w1", "w2", "w3"]) await put(key);
    await http.post("/v3/kv/deleterange", { key: b("w"), range_end: b("x") }, root);
    const watch = new EtcdWatch(address, root);
    const until = (what: string, has: (response: etcdserverpb.WatchResponse) => boolean): Promise<unknown> =>
      eventually(what, { withinMs: 20_000 }, () => watch.responses.some(has));
    try {
      const keys = { key: Buffer.from("w"), rangeEnd: Buffer.from("x"), startRevision: 1 };
      watch.create({ ...keys, watchId: 5, filters: [0], prevKv: true, fragment: true, progressNotify: true });
      await until(
        "a notification of progress",
        ({ watchId, created, events }) => `${watchId}` === "5" && !created && events.length === 0,
      );
      const events = watch.events.map(
        ({ type, kv, prevKv }) => `${type} ${Buffer.from(kv!.key!).toString()} ${prevKv?.value?.length}`,
      );
      expect(events).toEqual(["1 w1 590000", "1 w2 590000", "1 w3 590000"]);
      expect(watch.responses.some(({ fragment }) => fragment)).toBe(true);
      watch.send({ progressRequest: {} });
      await until("the requested progress", ({ watchId }) => `${watchId}` === "-1");
      watch.send({ cancelRequest: { watchId: 5 } });
      await until("the cancel", ({ watchId, canceled }) => `${watchId}` === "5" && canceled);
    } finally {
      watch.close();
    }
    const caller = new AnyCaller(address, "");
    const checks = await Promise.all(
      ["", "other"].map((service) => caller.call("grpc.health.v1.Health/Check", { service })),
    );
    caller.close();
    expect(checks.map(({ kind }) => kind === "error")).toEqual([false, true]);
  }, 60_000);

  it("say whether a read needs a majority", async () => {
    await http.post("/v3/auth/disable", {}, root);
    // The second voter never starts.
    expect((await http.post("/v3/cluster/member/add", { peerURLs: ["http://127.0.0.1:1"] })).status).toBe(
      200,
    );
    const hasResponse = async (path: string, request: object): Promise<boolean> =>
      (await http.post(`/v3/${path}`, request, { "Grpc-Timeout": "1S" })).status === 200;
    const responses = await Promise.all([
      hasResponse("kv/range", { key: A, serializable: true }),
      hasResponse("kv/range", { key: A }),
      hasResponse("cluster/member/list", {}),
      hasResponse("cluster/member/list", { linearizable: true }),
    ]);
    expect(responses).toEqual([true, false, true, false]);
  }, 60_000);
});
