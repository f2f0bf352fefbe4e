import { randomPick, type Prng } from "@quorate/base";

import { isOk, type OkOperation, type Operation, type StepResult, type Version } from "./history";
import { parseList, formatList } from "./list-append/list-transactions";
import { withResult, replaceOperation, type RandomHistory } from "./random-history";

/**
 * Adds an anomaly to a history, one that no correct store can produce. Returns `undefined` if the history has
 * no suitable operation.
 */
export type Corruption = (prng: Prng, history: RandomHistory) => readonly Operation[] | undefined;

type Get = OkOperation & { readonly request: { readonly kind: "range"; readonly key: string } };
type Put = OkOperation & {
  readonly request: { readonly kind: "put"; readonly key: string; readonly value: string };
};

/**
 * Anomalies that every checker must find. They affect single keys, in histories where no two puts write the
 * same value.
 */
export const CORRUPTIONS: Readonly<Record<string, Corruption>> = {
  "a value that nobody wrote": (prng, { operations }) => {
    const read = pick(
      prng,
      gets(operations).filter((get) => versionReadBy(get) !== undefined),
    );
    if (read === undefined) return undefined;
    const kvs = [{ ...versionReadBy(read)!, value: "phantom" }];
    return replaceOperation(operations, read, withResult(read, { kind: "range", kvs }));
  },

  "a read of a value that was overwritten before its call": (prng, { operations }) => {
    const writes = puts(operations);
    const candidates = uncomparedGets(operations).flatMap((read) => {
      const writesOfKey = writes.filter(({ request }) => request.key === read.request.key);
      const newer = writesOfKey.filter(({ returnedAt }) => returnedAt < read.calledAt);
      const older = writesOfKey.filter((write) => newer.some((other) => write.returnedAt < other.calledAt));
      return older.map((write) => ({ read, write }));
    });
    const chosen = pick(prng, candidates);
    if (chosen === undefined) return undefined;
    const { key, value } = chosen.write.request;
    const { revision } = chosen.write.outcome;
    const old: Version = { key, value, createRevision: revision, modRevision: revision, version: 1 };
    return replaceOperation(
      operations,
      chosen.read,
      withResult(chosen.read, { kind: "range", kvs: [old] }, revision),
    );
  },

  "a refused write that was read": (prng, { operations }) => {
    const pair = pick(prng, observedPuts(operations));
    if (pair === undefined) return undefined;
    return replaceOperation(operations, pair.write, { outcome: { kind: "refused", code: "no-space" } });
  },

  "a write that was called after it was read": (prng, { operations }) => {
    const pair = pick(prng, observedPuts(operations));
    if (pair === undefined) return undefined;
    const calledAt = pair.read.returnedAt + 1;
    return replaceOperation(operations, pair.write, { calledAt, returnedAt: calledAt + 1 });
  },

  "a read without a result, although the key was never deleted": (prng, { operations }) => {
    const candidates = uncomparedGets(operations).filter(
      (read) =>
        !operations.some(({ request }) => mayDelete(request, read.request.key)) &&
        puts(operations).some(
          (put) => put.request.key === read.request.key && put.returnedAt < read.calledAt,
        ),
    );
    const read = pick(prng, candidates);
    return read && replaceOperation(operations, read, withResult(read, { kind: "range", kvs: [] }));
  },
};

/** Anomalies in revisions and counts. Only checkers that look at these fields can find them. */
export const REVISION_CORRUPTIONS: Readonly<Record<string, Corruption>> = {
  "a write with the revision of another one": (prng, { operations }) => {
    const write = pick(prng, puts(operations));
    return (
      write &&
      replaceOperation(operations, write, withResult(write, { kind: "put" }, write.outcome.revision + 1))
    );
  },
  "a version with a wrong count": (prng, { operations }) => {
    const read = pick(
      prng,
      gets(operations).filter((get) => versionReadBy(get) !== undefined),
    );
    if (read === undefined) return undefined;
    const stored = versionReadBy(read)!;
    return replaceOperation(
      operations,
      read,
      withResult(read, { kind: "range", kvs: [{ ...stored, version: stored.version + 1 }] }),
    );
  },
  "a delete that counts wrongly": (prng, { operations }) => {
    const deletes = operations.filter(isOk).filter(({ request }) => request.kind === "delete");
    const deletion = pick(prng, deletes);
    if (deletion?.outcome.result.kind !== "delete") return undefined;
    return replaceOperation(
      operations,
      deletion,
      withResult(deletion, { kind: "delete", deleted: 1 - deletion.outcome.result.deleted }),
    );
  },
  "a conditional write that failed, with the answer of a successful one": (prng, { operations }) => {
    const failedTxn = pick(
      prng,
      operations.filter(isOk).filter(({ outcome }) => isFailedTxn(outcome.result)),
    );
    if (failedTxn === undefined || failedTxn.request.kind !== "txn") return undefined;
    const results = failedTxn.request.success.map((): StepResult => ({ kind: "put" }));
    return replaceOperation(
      operations,
      failedTxn,
      withResult(failedTxn, { kind: "txn", succeeded: true, results }),
    );
  },
};

/** Anomalies that the list-append checker must find. */
export const LIST_CORRUPTIONS: Readonly<Record<string, Corruption>> = {
  "a list without an element that was acknowledged before": (prng, { operations }) =>
    corruptListRead(prng, operations, (read, elements) => {
      const author = elements.at(-1)!.split(".")[0]!;
      const writer = operations
        .filter(isOk)
        .find(({ request }) => JSON.stringify(request).includes(`${author}.0"`));
      if (writer === undefined || writer.returnedAt >= read.calledAt) return undefined;
      return elements.filter((element) => element.split(".")[0] !== author);
    }),
  "a list in another order": (prng, { operations }) =>
    corruptListRead(prng, operations, (_read, elements) =>
      elements.length < 3 ? undefined : elements.toReversed(),
    ),
  "an element that nobody appended": (prng, { operations }) =>
    corruptListRead(prng, operations, (_read, elements) => [...elements, "phantom.0"]),
  "an element twice": (prng, { operations }) =>
    corruptListRead(prng, operations, (_read, elements) => [...elements, elements[0]!]),
  "a refused append that was read": (prng, { operations }) => {
    const text = JSON.stringify(operations.filter(isOk).map(({ outcome }) => outcome));
    const observedAppends = operations.filter(
      ({ request, outcome }) =>
        outcome.kind === "ok" &&
        request.kind === "txn" &&
        request.success.some((step) => step.kind === "put" && text.includes(`"${step.value}"`)),
    );
    const append = pick(
      prng,
      observedAppends.filter(({ outcome }) => !(outcome.kind === "ok" && isFailedTxn(outcome.result))),
    );
    return append && replaceOperation(operations, append, { outcome: { kind: "refused", code: "no-space" } });
  },
};

/** Changes the result of one read of a list that was not empty. */
function corruptListRead(
  prng: Prng,
  operations: readonly Operation[],
  change: (read: OkOperation, elements: readonly string[]) => readonly string[] | undefined,
): readonly Operation[] | undefined {
  const candidates = operations.filter(isOk).flatMap((read) => {
    const { result } = read.outcome;
    if (result.kind !== "txn") return [];
    return result.results.flatMap((step, stepIndex) => {
      const stored = step.kind === "range" ? step.kvs[0] : undefined;
      const elements = stored === undefined ? undefined : change(read, parseList(stored.value));
      if (stored === undefined || elements === undefined) return [];
      const kvs = elements.length === 0 ? [] : [{ ...stored, value: formatList(elements) }];
      const results = result.results.map((old, index): StepResult =>
        index === stepIndex ? { kind: "range", kvs } : old,
      );
      return [{ read, result: { ...result, results } }];
    });
  });
  const chosen = pick(prng, candidates);
  return chosen && replaceOperation(operations, chosen.read, withResult(chosen.read, chosen.result));
}

function gets(operations: readonly Operation[]): Get[] {
  return operations
    .filter(isOk)
    .filter(
      (operation): operation is Get =>
        operation.request.kind === "range" && operation.request.rangeEnd === undefined,
    );
}

function puts(operations: readonly Operation[]): Put[] {
  return operations.filter(isOk).filter((operation): operation is Put => operation.request.kind === "put");
}

function versionReadBy({ outcome }: Get): Version | undefined {
  return outcome.result.kind === "range" ? outcome.result.kvs[0] : undefined;
}

/**
 * Returns the reads whose revision no transaction compares, so that their result can be changed safely. For a
 * write with an unknown outcome, any other read may be the only information about the compared value, and the
 * search can't decide without it.
 */
function uncomparedGets(operations: readonly Operation[]): Get[] {
  const compared = new Set(
    operations
      .flatMap(({ request }) => (request.kind === "txn" ? request.compare : []))
      .filter(({ target }) => target === "mod")
      .map(({ key, equals }) => `${key}@${equals}`),
  );
  return gets(operations).filter(
    (get) => !compared.has(`${get.request.key}@${versionReadBy(get)?.modRevision}`),
  );
}

function observedPuts(operations: readonly Operation[]): { readonly write: Put; readonly read: Get }[] {
  const reads = gets(operations);
  return puts(operations).flatMap((write) => {
    const { key, value } = write.request;
    const read = reads.find((get) => get.request.key === key && versionReadBy(get)?.value === value);
    return read === undefined ? [] : [{ write, read }];
  });
}

function mayDelete(request: Operation["request"], key: string): boolean {
  const steps = request.kind === "txn" ? [...request.success, ...request.failure] : [request];
  return steps.some((step) => step.kind === "delete" && (step.key === key || step.rangeEnd !== undefined));
}

function isFailedTxn(result: OkOperation["outcome"]["result"]): boolean {
  return result.kind === "txn" && !result.succeeded;
}

function pick<T>(prng: Prng, items: readonly T[]): T | undefined {
  return items.length === 0 ? undefined : randomPick(prng, items);
}
