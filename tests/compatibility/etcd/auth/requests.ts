import type { etcdserverpb } from "@quorate/protocol";

/**
 * What a caller needs for a request, besides being logged in. `[access, keys]`: this access to these keys.
 */
export type Need = "nothing" | "login" | "root" | readonly (readonly [Access, Keys])[];
export type Access = "read" | "write";
/** Ranges of keys that roles allow or not. */
export type Keys = keyof typeof KEYS;

export interface AuthCase {
  readonly operation: string;
  /** What the request does, for failure messages. */
  readonly name: string;
  readonly request: object;
  readonly need: Need;
  /** Root may not send it, because later requests would then have other answers. */
  readonly isHarmful?: boolean;
  /** Answers differ between any two clusters. */
  readonly isUnique?: boolean;
}

type RequestOp = etcdserverpb.RequestOp.$Properties;
type Compare = etcdserverpb.Compare.$Properties;

const bytes = (text: string): Buffer => Buffer.from(text);
const range = (key: string, end?: string): { readonly key: Buffer; readonly rangeEnd?: Buffer } =>
  end === undefined ? { key: bytes(key) } : { key: bytes(key), rangeEnd: bytes(end) };

export const KEYS = {
  "one key": range("k/1"),
  "all keys of a prefix": range("k/", "k0"),
  "all keys from one on": range("k/1", "\0"),
  "another key": range("other"),
} as const;
const ALL_KEYS = Object.keys(KEYS) as Keys[];

/** An election that has a leader. */
export const ELECTED = "k/0/o";

/** Leases with the key `k/1`, with `attached`, which only root may write, and without keys. */
export const LEASES = { own: 101, others: 102, empty: 103 } as const;

/** A single operation, and what it needs. */
interface Leaf {
  readonly name: string;
  readonly need: Exclude<Need, string>;
  readonly op: RequestOp;
}

const put = (name: string, need: Leaf["need"], more: etcdserverpb.PutRequest.$Properties = {}): Leaf => ({
  name: `put ${name}`,
  need,
  op: { requestPut: { ...KEYS["one key"], value: bytes("v"), ...more } },
});
const WRITE_ONE = ["write", "one key"] as const;
const WRITE_OTHER = ["write", "another key"] as const;

const LEAVES: readonly Leaf[] = [
  ...ALL_KEYS.flatMap((keys): Leaf[] => [
    { name: `read ${keys}`, need: [["read", keys]], op: { requestRange: KEYS[keys] } },
    { name: `delete ${keys}`, need: [["write", keys]], op: { requestDeleteRange: KEYS[keys] } },
    {
      name: `delete ${keys} and return the values`,
      need: [
        ["write", keys],
        ["read", keys],
      ],
      op: { requestDeleteRange: { ...KEYS[keys], prevKv: true } },
    },
  ]),
  put("one key", [WRITE_ONE]),
  put("another key", [WRITE_OTHER], KEYS["another key"]),
  put("and return the old value", [WRITE_ONE, ["read", "one key"]], { prevKv: true }),
  put("with the own lease", [WRITE_ONE], { lease: LEASES.own }),
  put("with a lease without keys", [WRITE_ONE], { lease: LEASES.empty }),
  put("with a lease of others", [WRITE_ONE, WRITE_OTHER], { lease: LEASES.others }),
];

const COMPARES: readonly (Pick<Leaf, "name" | "need"> & { readonly compare: Compare })[] = ALL_KEYS.map(
  (keys) => ({
    name: `compare ${keys}`,
    need: [["read", keys]],
    compare: { ...KEYS[keys], target: 0, version: 0 },
  }),
);

type Txn = etcdserverpb.TxnRequest.$Properties;
const nested = (requestTxn: Txn): RequestOp => ({ requestTxn });
/** Every place of an operation in a transaction. Without compares, `success` runs. */
const PLACES: Readonly<Record<string, (op: RequestOp) => Txn>> = {
  "in a branch": (op) => ({ success: [op] }),
  "in a branch that doesn't run": (op) => ({ failure: [op] }),
  "in a nested transaction": (op) => ({ success: [nested({ success: [op] })] }),
  "in the other branch of a nested transaction": (op) => ({ success: [nested({ failure: [op] })] }),
  "in a nested transaction that doesn't run": (op) => ({ failure: [nested({ success: [op] })] }),
};
const COMPARE_PLACES: Readonly<Record<string, (compare: Compare) => Txn>> = {
  "in a transaction": (compare) => ({ compare: [compare] }),
  "in a nested transaction": (compare) => ({ success: [nested({ compare: [compare] })] }),
  "in a nested transaction that doesn't run": (compare) => ({ failure: [nested({ compare: [compare] })] }),
};

const TXN = "etcdserverpb.KV/Txn";

/** Each operation on keys alone and in each place, and each compare. */
const KEY_CASES: readonly AuthCase[] = [
  ...LEAVES.flatMap(({ name, need, op }): AuthCase[] => [
    { ...alone(op), name, need },
    ...Object.entries(PLACES).map(([place, txnOf]) => ({
      operation: TXN,
      name: `${name} ${place}`,
      need,
      request: txnOf(op),
    })),
  ]),
  ...COMPARES.flatMap(({ name, need, compare }) =>
    Object.entries(COMPARE_PLACES).map(([place, txnOf]) => ({
      operation: TXN,
      name: `${name} ${place}`,
      need,
      request: txnOf(compare),
    })),
  ),
  ...ALL_KEYS.flatMap((keys): AuthCase[] => [
    {
      operation: "etcdserverpb.KV/RangeStream",
      name: `stream ${keys}`,
      need: [["read", keys]],
      request: KEYS[keys],
    },
    {
      operation: "etcdserverpb.Watch/Watch",
      name: `watch ${keys}`,
      need: [["read", keys]],
      request: { createRequest: KEYS[keys] },
    },
  ]),
];

function alone(op: RequestOp): Pick<AuthCase, "operation" | "request"> {
  if (op.requestRange) return { operation: "etcdserverpb.KV/Range", request: op.requestRange };
  if (op.requestPut) return { operation: "etcdserverpb.KV/Put", request: op.requestPut };
  return { operation: "etcdserverpb.KV/DeleteRange", request: op.requestDeleteRange! };
}

const row = (
  operation: string,
  need: Need,
  request: object = {},
  more: Pick<AuthCase, "isHarmful" | "isUnique"> = {},
): AuthCase => ({ operation, name: JSON.stringify(request), request, need, ...more });
const harmful = { isHarmful: true } as const;
const unique = { isUnique: true } as const;
const READ_AND_WRITE = [
  ["write", "all keys of a prefix"],
  ["read", "all keys of a prefix"],
] as const;
const leader = { name: bytes("k/0/e"), key: bytes("k/0/e/65"), rev: 1, lease: LEASES.own };

/** Everything else. An operation that isn't here fails the test. */
const OTHER_CASES: readonly AuthCase[] = [
  row("etcdserverpb.Watch/Watch", [["read", "one key"]], {
    createRequest: { ...KEYS["one key"], prevKv: true },
  }),
  row("etcdserverpb.KV/Compact", "root", { revision: 1 }),
  row("etcdserverpb.Lease/LeaseGrant", "login", { TTL: 100 }, unique),
  row("etcdserverpb.Lease/LeaseGrant", "login", { ID: LEASES.others, TTL: 100 }),
  row("etcdserverpb.Lease/LeaseKeepAlive", [WRITE_ONE], { ID: LEASES.own }),
  row("etcdserverpb.Lease/LeaseKeepAlive", [WRITE_OTHER], { ID: LEASES.others }),
  row("etcdserverpb.Lease/LeaseTimeToLive", "login", { ID: LEASES.others }, unique),
  row("etcdserverpb.Lease/LeaseTimeToLive", [["read", "one key"]], { ID: LEASES.own, keys: true }, unique),
  row(
    "etcdserverpb.Lease/LeaseTimeToLive",
    [["read", "another key"]],
    { ID: LEASES.others, keys: true },
    unique,
  ),
  row("etcdserverpb.Lease/LeaseLeases", [["read", "another key"]], {}, unique),
  row("etcdserverpb.Cluster/MemberAdd", "root", { peerURLs: ["http://127.0.0.1:1"] }, harmful),
  row("etcdserverpb.Cluster/MemberRemove", "root", { ID: 1 }, harmful),
  row("etcdserverpb.Cluster/MemberUpdate", "root", { ID: 1, peerURLs: ["http://127.0.0.1:1"] }, harmful),
  row("etcdserverpb.Cluster/MemberPromote", "root", { ID: 1 }, harmful),
  row("etcdserverpb.Cluster/MemberList", "login", {}, unique),
  row("etcdserverpb.Maintenance/Alarm", "login", { action: 0 }),
  row("etcdserverpb.Maintenance/Alarm", "root", { action: 1, memberID: 1, alarm: 1 }, harmful),
  row("etcdserverpb.Maintenance/Alarm", "root", { action: 2, memberID: 1, alarm: 1 }),
  row("etcdserverpb.Maintenance/Status", "login", {}, unique),
  row("etcdserverpb.Maintenance/Defragment", "root"),
  row("etcdserverpb.Maintenance/Hash", "root", {}, unique),
  row("etcdserverpb.Maintenance/HashKV", "root", {}, unique),
  row("etcdserverpb.Maintenance/Snapshot", "root", {}, unique),
  row("etcdserverpb.Maintenance/MoveLeader", "root", { targetID: 1 }, harmful),
  row("etcdserverpb.Maintenance/Downgrade", "root", { action: 0, version: "3.5" }, unique),
  row("etcdserverpb.Auth/AuthEnable", "root"),
  row("etcdserverpb.Auth/AuthDisable", "root", {}, harmful),
  row("etcdserverpb.Auth/AuthStatus", "nothing", {}, unique),
  row("etcdserverpb.Auth/Authenticate", "nothing", { name: "only-reads", password: "wrong" }),
  row("etcdserverpb.Auth/UserAdd", "root", { name: "only-reads", password: "p" }),
  row("etcdserverpb.Auth/UserGet", "root", { name: "nobody" }),
  row("etcdserverpb.Auth/UserGet", "root", { name: "two-halves", withHashedPassword: true }, unique),
  row("etcdserverpb.Auth/UserList", "root"),
  row("etcdserverpb.Auth/UserDelete", "root", { name: "nobody" }),
  row("etcdserverpb.Auth/UserChangePassword", "root", { name: "nobody", password: "p" }),
  row("etcdserverpb.Auth/UserGrantRole", "root", { user: "nobody", role: "root" }),
  row("etcdserverpb.Auth/UserRevokeRole", "root", { name: "nobody", role: "root" }),
  row("etcdserverpb.Auth/RoleAdd", "root", { name: "only-reads" }),
  row("etcdserverpb.Auth/RoleGet", "root", { role: "nothing" }),
  row("etcdserverpb.Auth/RoleGet", "root", { role: "root" }),
  row("etcdserverpb.Auth/RoleList", "root"),
  row("etcdserverpb.Auth/RoleDelete", "root", { role: "nothing" }),
  row("etcdserverpb.Auth/RoleGrantPermission", "root", {
    name: "nothing",
    perm: { permType: 2, ...range("k/", "k0") },
  }),
  row("etcdserverpb.Auth/RoleRevokePermission", "root", { role: "nothing", ...range("k/", "k0") }),
  row("v3lockpb.Lock/Lock", READ_AND_WRITE, { name: bytes("k/0/l"), lease: LEASES.own }),
  row("v3lockpb.Lock/Unlock", [["write", "all keys of a prefix"]], { key: bytes("k/0/l/65") }),
  row("v3electionpb.Election/Campaign", READ_AND_WRITE, {
    name: bytes("k/0/e"),
    lease: LEASES.own,
    value: bytes("v"),
  }),
  row("v3electionpb.Election/Proclaim", READ_AND_WRITE, { leader, value: bytes("v") }),
  row("v3electionpb.Election/Leader", [["read", "all keys of a prefix"]], { name: bytes(ELECTED) }),
  row("v3electionpb.Election/Observe", [["read", "all keys of a prefix"]], { name: bytes(ELECTED) }),
  row("v3electionpb.Election/Resign", READ_AND_WRITE, { leader }),
  // The last ones, because others use these leases.
  row("etcdserverpb.Lease/LeaseRevoke", [WRITE_ONE], { ID: LEASES.own }),
  row("etcdserverpb.Lease/LeaseRevoke", [WRITE_OTHER], { ID: LEASES.others }),
  row("etcdserverpb.Lease/LeaseRevoke", "login", { ID: LEASES.empty }),
  row("grpc.health.v1.Health/Check", "nothing"),
  row("grpc.health.v1.Health/Watch", "nothing"),
];

export const FIRST_OTHER_CASE = OTHER_CASES[0]!;
export const CASES: readonly AuthCase[] = [...KEY_CASES, ...OTHER_CASES];
