import { randomChance, randomInteger, randomPick, type Prng } from "@quorate/base";

import type { StoreRequest, StoreResult, TxnStep, Version } from "../checkers/history";
import { parseList, formatList } from "../checkers/list-append/list-transactions";

/** The kind of workload: requests for one key at a time, for several keys, or transactions on lists. */
export type Mix = "register" | "txn" | "list-append";

/** A client's knowledge of the store: the last response for each key. */
export type LastRead = ReadonlyMap<string, Version | undefined>;

/** The input for a random request: a name that makes its values unique, and what the client has last read. */
export interface RequestContext {
  readonly name: string;
  readonly seen: LastRead;
}

/** Returns a random next request for a client. */
export function randomRequest(
  prng: Prng,
  mix: Mix,
  keys: readonly string[],
  { name, seen }: RequestContext,
): StoreRequest {
  if (mix === "list-append") return listRequest(prng, keys, name, seen);
  const key = randomPick(prng, keys);
  const other = randomPick(prng, keys);
  if (mix === "txn" && key !== other && randomChance(prng, 0.4))
    return pairRequest(prng, key, other, name, seen);
  if (randomChance(prng, 0.4)) return { kind: "range", key };
  if (randomChance(prng, 0.4)) return { kind: "put", key, value: name };
  if (randomChance(prng, 0.25)) return { kind: "delete", key };
  return {
    kind: "txn",
    compare: [{ target: "mod", key, equals: seen.get(key)?.modRevision ?? 0 }],
    success: [{ kind: "put", key, value: name }],
    failure: [{ kind: "range", key }],
  };
}

/** Returns a random operation on two keys. */
function pairRequest(prng: Prng, key: string, other: string, name: string, seen: LastRead): StoreRequest {
  if (randomChance(prng, 0.4))
    return { kind: "range", key: key < other ? key : other, rangeEnd: `${key < other ? other : key}\0` };
  if (randomChance(prng, 0.1)) return { kind: "delete", key, rangeEnd: `${key}\0` };
  const lastRead = seen.get(key);
  return {
    kind: "txn",
    compare: [
      lastRead === undefined
        ? { target: "create", key, equals: 0 }
        : { target: "value", key, equals: lastRead.value },
    ],
    success: [
      { kind: "put", key: other, value: `${name}+` },
      randomChance(prng, 0.5) ? { kind: "put", key, value: name } : { kind: "delete", key },
    ],
    failure: [
      { kind: "range", key },
      { kind: "range", key: other },
    ],
  };
}

/** Returns a random transaction that reads some lists, and appends to some if they are unchanged. */
function listRequest(prng: Prng, keys: readonly string[], name: string, seen: LastRead): StoreRequest {
  const chosen = [...new Set([randomPick(prng, keys), randomPick(prng, keys)])];
  const reads = chosen.map((key): TxnStep => ({ kind: "range", key }));
  const written = randomChance(prng, 0.3) ? [] : chosen.filter(() => randomChance(prng, 0.7));
  const puts = written.map((key): TxnStep => {
    const added = Array.from({ length: randomInteger(prng, 1, 2) }, (_, index) => `${name}.${index}`);
    return { kind: "put", key, value: formatList([...parseList(seen.get(key)?.value ?? ""), ...added]) };
  });
  return {
    kind: "txn",
    compare: written.map((key) => ({ target: "mod", key, equals: seen.get(key)?.modRevision ?? 0 })),
    success: [...reads, ...puts],
    failure: puts.length === 0 ? [] : reads,
  };
}

/** Updates `seen` with the keys in `result`. */
export function recordReads(
  seen: Map<string, Version | undefined>,
  request: StoreRequest,
  result: StoreResult,
): void {
  let steps: readonly StoreRequest[] = [request];
  if (request.kind === "txn") {
    const succeeded = result.kind === "txn" && result.succeeded;
    steps = succeeded ? request.success : request.failure;
  }
  const results = result.kind === "txn" ? result.results : [result];
  steps.forEach((step, index) => {
    const response = results[index];
    if (step.kind !== "range" || response?.kind !== "range") return;
    if (step.rangeEnd === undefined) seen.set(step.key, undefined);
    for (const version of response.kvs) seen.set(version.key, version);
  });
}
