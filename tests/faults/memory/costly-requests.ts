import { join } from "node:path";
import { loadSync, type ServiceDefinition } from "@grpc/proto-loader";
import { randomChance, randomPick, type Prng } from "@quorate/base";

import { keyOf } from "../../harness/memory-load";
import { repositoryRoot } from "../../harness/repository";

const PROTOS = loadSync("etcd/rpc.proto", { includeDirs: [join(repositoryRoot, "proto")] });
/** These change the cluster, and touch no keys. So do the services Cluster and Auth. */
const LEFT_OUT = ["Alarm", "MoveLeader", "Downgrade"];
const OPERATIONS_MAX = 120;

export const METHODS = new Map(
  ["KV", "Watch", "Lease", "Maintenance"]
    .flatMap((service) => Object.entries(PROTOS[`etcdserverpb.${service}`] as ServiceDefinition))
    .filter(([name]) => !LEFT_OUT.includes(name)),
);

/** The stored keys that a request works on. */
export interface Target {
  readonly prefix: string;
  readonly keys: number;
  /** The lease of all of them. */
  readonly lease: number;
  /** The oldest and the newest revision that can be read. */
  readonly revisions: readonly [number, number];
}

interface MessageType {
  readonly name: string;
  readonly field: readonly { readonly name: string; readonly type: string }[];
}

/**
 * Draws a value for every field that the proto file declares. A new field fails the test until it has its
 * line here.
 */
export function drawRequest(method: string, target: Target, prng: Prng): object {
  const { prefix, keys, lease, revisions } = target;
  const pick = <T>(...values: T[]): T => randomPick(prng, values);
  const sometimes = () => randomChance(prng, 0.3);
  const branch = (): object[] => {
    const read = () => ({ requestRange: draw("RangeRequest") });
    const put = draw("PutRequest");
    const puts = Array.from({ length: Math.min(keys, OPERATIONS_MAX) }, (_, at) => ({
      requestPut: { ...put, key: keyOf(prefix, at) },
    }));
    const deletion = draw("DeleteRangeRequest");
    // A deletion without an upper end may include keys that the transaction puts.
    const both = [...puts, { requestDeleteRange: { ...deletion, rangeEnd: Buffer.of(0) } }];
    const writes = pick<object[]>([], [{ requestDeleteRange: deletion }], puts, both);
    const operations = [read(), ...writes, ...(sometimes() ? [read()] : [])];
    return sometimes() ? [{ requestTxn: { success: operations } }] : operations;
  };
  const fields: Record<string, (drawn: Record<string, unknown>) => unknown> = {
    key: () => keyOf(prefix, 0),
    rangeEnd: () => keyOf(prefix, keys),
    limit: () => pick(0, 0, 1, keys >> 1),
    revision: () => pick(...revisions, revisions[1]),
    "RangeRequest.revision": () => pick(0, revisions[1]),
    sortOrder: () => pick(0, 0, 1, 2),
    sortTarget: () => pick(0, 0, 0, 1, 2, 3, 4),
    minModRevision: () => pick(0, 0, 0, 1),
    maxModRevision: () => pick(0, 0, 0, 2 * revisions[1]),
    minCreateRevision: () => pick(0, 0, 0, 1),
    maxCreateRevision: () => pick(0, 0, 0, revisions[1]),
    countOnly: () => randomChance(prng, 0.1),
    // A put has a large effect only if it keeps the stored value.
    value: () => undefined,
    ignoreValue: () => true,
    lease: () => pick(0, lease),
    ignoreLease: (drawn) => drawn["lease"] === 0,
    prevKv: () => !sometimes(),
    compare: () => (sometimes() ? [draw("Compare")] : []),
    success: branch,
    failure: (drawn) => drawn["success"],
    result: () => pick(0, 1, 2, 3),
    target: () => pick(0, 1, 2, 3, 4),
    version: () => pick(0, 1),
    createRevision: () => pick(...revisions),
    modRevision: () => pick(...revisions),
    createRequest: () => draw("WatchCreateRequest"),
    // A message holds one of the three. These two do nothing on a new stream.
    cancelRequest: () => undefined,
    progressRequest: () => undefined,
    startRevision: () => pick(0, revisions[0], revisions[0]),
    filters: () => pick([], [], [0], [1]),
    watchId: () => pick(0, 7),
    "LeaseGrantRequest.ID": () => 0,
    ID: () => lease,
    TTL: () => pick(2, 3600),
    keys: () => true,
  };
  const draw = (name: string): object => {
    const drawn: Record<string, unknown> = {};
    for (const field of (PROTOS[`etcdserverpb.${name}`]!.type as MessageType).field) {
      const value = fields[`${name}.${field.name}`] ?? fields[field.name];
      if (value === undefined && field.type !== "TYPE_BOOL")
        throw new Error(`${name}.${field.name} has no values`);
      drawn[field.name] = (value ?? sometimes)(drawn);
    }
    return drawn;
  };
  return draw((METHODS.get(method)!.requestType.type as MessageType).name);
}
