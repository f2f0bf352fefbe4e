import { CallError, type EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";

/** The responses of a cluster about its data, as JSON. They must be equal before and after an upgrade. */
export interface Observation {
  readonly revision: number;
  readonly compactRevision: number;
  /** All keys at some revisions, including the last one. */
  readonly states: readonly { readonly revision: number; readonly keys: readonly string[] }[];
  /** All events since the compaction. */
  readonly events: readonly string[];
  readonly leases: readonly { readonly id: string; readonly ttl: number; readonly keys: readonly string[] }[];
  readonly members: readonly string[];
  readonly hash: number;
  /** Users with their roles and hashes, and roles with their permissions. Missing if there are none. */
  readonly access?: readonly unknown[];
}

const everything = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };
const leaseTtlSeconds = 100_000_000;

/** Adds users and a role. Authentication is on for a moment, so that the state has a key for tokens. */
export async function addUsers(address: string): Promise<void> {
  for (const name of ["root", "ann"])
    await auth(address, "user/add", { name, password: `password of ${name}` });
  await auth(address, "role/add", { name: "reader" });
  await auth(address, "role/grant", {
    name: "reader",
    perm: { key: btoa("scene/"), range_end: btoa("scene0") },
  });
  await auth(address, "user/grant", { user: "root", role: "root" });
  await auth(address, "user/grant", { user: "ann", role: "reader" });
  await auth(address, "disable", {}, await enableUsers(address));
}

/**
 * Turns authentication on for the users of `addUsers`.
 *
 * @returns A token of root.
 */
export async function enableUsers(address: string): Promise<string> {
  await auth(address, "enable", {});
  return rootToken(address);
}

export async function rootToken(address: string): Promise<string> {
  const { token } = await auth(address, "authenticate", { name: "root", password: "password of root" });
  return token as string;
}

/**
 * Calls an operation below `/v3/auth/`.
 *
 * @returns Its response without the header.
 */
export async function auth(
  address: string,
  path: string,
  body: object,
  token = "",
): Promise<Record<string, unknown>> {
  const { status, text, json } = await new HttpCaller(address).post(`/v3/auth/${path}`, body, {
    Authorization: token,
  });
  if (status !== 200) throw new Error(`${path}: ${text}`);
  return Object.fromEntries(Object.entries(json as object).filter(([field]) => field !== "header"));
}

/**
 * Writes data of every kind: new, changed, deleted and recreated keys, leases, and a compaction in the
 * middle.
 */
export async function playScene(client: EtcdClient): Promise<void> {
  const put = (key: string, value: string, lease = 0) =>
    client.put({ key: Buffer.from(key), value: Buffer.from(value), lease });
  for (let round = 0; round < 3; round += 1)
    for (let at = 0; at < 20; at += 1) await put(`scene/${at}`, `round ${round}`);
  // Of each size that was ever stored in a way of its own. Some versions are compacted below.
  for (const letter of "abc")
    for (const bytes of [600, 3000, 5000])
      for (const key of letter === "a" ? ["updated", "deleted", "kept"] : ["updated"])
        await put(`sizes/${bytes}/${key}`, letter.repeat(bytes));
  for (const bytes of [600, 3000, 5000])
    await client.deleteRange({ key: Buffer.from(`sizes/${bytes}/deleted`) });
  await client.deleteRange({ key: Buffer.from("scene/1"), rangeEnd: Buffer.from("scene/15") });
  const { header } = await put("scene/10", "came back");
  await client.compact({ revision: Number(header?.revision) - 3 });
  for (const id of [71, 72]) {
    await client.leaseGrant({ ID: id, TTL: leaseTtlSeconds });
    await put(`leased/${id}/a`, "a", id);
    await put(`leased/${id}/b`, "b", id);
  }
  await put("leased/71/b", "let go");
  await client.leaseRevoke({ ID: 72 });
  await client.txn({
    compare: [{ key: Buffer.from("scene/10"), target: 2, modRevision: 1 }],
    failure: [
      { requestPut: { key: Buffer.from([0, 255, 1]), value: Buffer.from([0, 200, 255]) } },
      { requestPut: { key: Buffer.from("scene/2"), value: Buffer.alloc(0) } },
    ],
  });
  await put("scene/large", "x".repeat(100_000));
  for (const letter of "ab")
    for (const key of ["updated", "deleted", "kept"]) await put(`large/${key}`, letter.repeat(5000));
  await client.deleteRange({ key: Buffer.from("large/deleted") });
}

/**
 * Reads all data up to a revision, so that later writes don't show.
 *
 * @param at The last revision to read, and the compact revision. Default: the current ones.
 */
export async function observe(
  client: EtcdClient,
  address: string,
  at?: Pick<Observation, "revision" | "compactRevision">,
): Promise<Observation> {
  const now = await client.range({ key: Buffer.from("none") });
  const revision = at?.revision ?? Number(now.header?.revision);
  const compactRevision = at?.compactRevision ?? (await compactedTo(client));
  const states = [];
  for (let seen = compactRevision; seen <= revision; seen += 1) states.push(await stateAt(client, seen));
  const hash = await client.call(etcdMethods.hashKv, { revision });
  const access = await accessOf(address);
  return {
    ...(access.length > 0 && { access }),
    revision,
    compactRevision,
    states,
    events: await eventsBetween(address, compactRevision + 1, revision),
    leases: await leasesOf(client),
    members: (await client.memberList()).members.map(
      ({ ID, name, isLearner }) => `${ID} ${name} ${isLearner}`,
    ),
    hash: hash.hash,
  };
}

/** The error of a client that reads a compacted revision. */
export async function errorOfPast(client: EtcdClient, revision: number): Promise<string> {
  try {
    await client.range({ ...everything, revision });
    return "";
  } catch (error) {
    if (error instanceof CallError) return error.text;
    throw error;
  }
}

async function compactedTo(client: EtcdClient): Promise<number> {
  const { compactRevision } = await client.call(etcdMethods.hashKv, {});
  return Number(compactRevision);
}

async function stateAt(client: EtcdClient, revision: number): Promise<Observation["states"][number]> {
  const { kvs } = await client.range({ ...everything, revision });
  return { revision, keys: kvs.map(described) };
}

async function eventsBetween(address: string, from: number, to: number): Promise<string[]> {
  const watch = new EtcdWatch(address);
  watch.create({ ...everything, startRevision: from, prevKv: true });
  const upTo = () => watch.events.filter(({ kv }) => Number(kv?.modRevision) <= to);
  await eventually(
    `the events up to revision ${to}`,
    { withinMs: 20_000 },
    () => Number(upTo().at(-1)?.kv?.modRevision) === to,
  );
  watch.close();
  return upTo().map(
    ({ type, kv, prevKv }) => `${type} ${described(kv ?? {})} after ${described(prevKv ?? {})}`,
  );
}

async function accessOf(address: string): Promise<unknown[]> {
  const found = [];
  for (const name of ((await auth(address, "user/list", {})).users ?? []) as string[])
    found.push({ name, ...(await auth(address, "user/get", { name, with_hashed_password: true })) });
  for (const role of ((await auth(address, "role/list", {})).roles ?? []) as string[])
    found.push({ role, ...(await auth(address, "role/get", { role })) });
  return found;
}

async function leasesOf(client: EtcdClient): Promise<Observation["leases"]> {
  const { leases } = await client.call(etcdMethods.leases, {});
  const found = [];
  for (const { ID } of leases) {
    const lease = await client.call(etcdMethods.leaseTimeToLive, { ID: ID ?? 0, keys: true });
    const keys = lease.keys.map((key) => Buffer.from(key).toString()).sort();
    found.push({ id: `${ID}`, ttl: Number(lease.grantedTTL), keys });
  }
  return found.sort((a, b) => Number(a.id) - Number(b.id));
}

type KeyValue = Awaited<ReturnType<EtcdClient["range"]>>["kvs"][number];

function described({ key, value, createRevision, modRevision, version, lease }: Partial<KeyValue>): string {
  const [keyText, valueText] = [key, value].map((bytes) => Buffer.from(bytes ?? []).toString("latin1"));
  const short = valueText!.length > 100 ? `${valueText!.length} bytes` : valueText;
  return `${keyText}=${short} ${createRevision}-${modRevision} v${version} l${lease}`;
}
