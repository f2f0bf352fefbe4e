import { randomChance, randomInteger, type Prng } from "@quorate/base";

import type { Change, Operation, OkOperation, StoreRequest, StoreResult, Version } from "./history";
import { applyEffects, execute, versionFactoryAt } from "./naive-contents";
import { randomRequest, recordReads, type Mix } from "../workloads/random-request";
import { HistoryRecorder } from "./history-recorder";

export interface RandomHistory {
  readonly operations: readonly Operation[];
  readonly log: readonly Change[];
}

const FIRST_REVISION = 1;

/**
 * Creates the history of a correct store. Clients send random calls that take some time. Some calls get no
 * response. Those may take effect normally, much later, or never.
 */
export function randomHistory(
  prng: Prng,
  options: {
    readonly mix: Mix;
    readonly clients: number;
    readonly operations: number;
    readonly keys: readonly string[];
    readonly unknownChance: number;
  },
): RandomHistory {
  const contents = new Map<string, Version>();
  const log: Change[] = [];
  let revision = FIRST_REVISION;
  let now = 0;
  const recorder = new HistoryRecorder(() => now);
  const queue: { readonly at: number; readonly run: () => void }[] = [];
  const schedule = (time: number, run: () => void): void => {
    const position = queue.findIndex((other) => other.at > time);
    queue.splice(position < 0 ? queue.length : position, 0, { at: time, run });
  };
  const executeRequest = (request: StoreRequest): StoreResult => {
    const stamp = versionFactoryAt(revision + 1);
    const { result, effects } = execute(contents, request, stamp);
    if (effects.length > 0) revision += 1;
    applyEffects(contents, effects, stamp);
    for (const effect of effects) log.push({ revision, ...effect });
    return result;
  };
  let callCount = 0;
  const callNext = (client: number, seen: Map<string, Version | undefined>): void => {
    if (callCount === options.operations) return;
    callCount += 1;
    const request = randomRequest(prng, options.mix, options.keys, { name: `${client}:${callCount}`, seen });
    const recordOutcome = recorder.call(client, request);
    const scheduleNextCall = (): void =>
      schedule(now + randomInteger(prng, 0, 8), () => callNext(client, seen));
    if (randomChance(prng, options.unknownChance)) {
      if (randomChance(prng, 0.6)) schedule(now + randomInteger(prng, 0, 80), () => executeRequest(request));
      const code = randomChance(prng, 0.2) ? "no answer" : "timeout";
      return schedule(now + 20, () => {
        recordOutcome({ kind: "unknown", code });
        scheduleNextCall();
      });
    }
    if (randomChance(prng, 0.02)) {
      return schedule(now + 1, () => {
        recordOutcome({ kind: "refused", code: "no-space" });
        scheduleNextCall();
      });
    }
    schedule(now + randomInteger(prng, 0, 10), () => {
      const result = executeRequest(request);
      const resultRevision = revision;
      schedule(now + randomInteger(prng, 0, 10), () => {
        recordReads(seen, request, result);
        recordOutcome({ kind: "ok", revision: resultRevision, result });
        scheduleNextCall();
      });
    });
  };
  for (let client = 0; client < options.clients; client += 1)
    schedule(client, () => callNext(client, new Map()));
  for (let event = queue.shift(); event !== undefined; event = queue.shift()) {
    now = event.at;
    event.run();
  }
  return { operations: recorder.operations, log };
}

/** Returns `operations` with changed fields in one of them. */
export function replaceOperation(
  operations: readonly Operation[],
  old: Operation,
  fields: Partial<Operation>,
): readonly Operation[] {
  return operations.map((operation) => (operation === old ? { ...operation, ...fields } : operation));
}

/** Returns the same response with another result, and optionally another revision. */
export function withResult(
  operation: OkOperation,
  result: StoreResult,
  revision = operation.outcome.revision,
) {
  return { outcome: { kind: "ok", revision, result } } as const;
}
