import { everyKey, type QuorateClient, type Watch, type WatchEvent } from "@quorate/client";

import { deploymentOf } from "./model";

/** A change of a key. */
export interface Change {
  readonly revision: number;
  readonly key: string;
  /** `undefined`: the key was deleted. */
  readonly text: string | undefined;
  readonly createRevision: number;
}

/** The prefix of the candidates' keys. */
export const CANDIDATES = "controllers/deployments/";

/** Records all changes of a store from the start. */
export class RecordedHistory implements AsyncDisposable {
  readonly changes: Change[] = [];
  readonly #watch: Watch;
  readonly #recording: Promise<void>;

  private constructor(watch: Watch) {
    this.#watch = watch;
    this.#recording = this.#record();
  }

  static async start(client: QuorateClient): Promise<RecordedHistory> {
    const watch = client.watch(everyKey());
    await watch.started;
    return new RecordedHistory(watch);
  }

  /** The revision of the last change. */
  get revision(): number {
    return this.changes.at(-1)?.revision ?? 0;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#watch.return();
    await this.#recording;
  }

  async #record(): Promise<void> {
    for await (const event of this.#watch) this.changes.push(changeOf(event));
  }
}

function changeOf({ type, revision, keyValue }: WatchEvent): Change {
  const { keyText: key, text, createRevision } = keyValue;
  return { revision, key, text: type === "delete" ? undefined : text, createRevision };
}

/**
 * Finds forbidden writes of controllers:
 *
 * 1. a new pod while as many as declared at that revision exist. A surplus alone is allowed, because the
 *    declared
 * number may have been lowered;
 * 2. any write by a controller (`by` names it) that did not lead at that revision. The leader is the first
 *    candidate.
 */
export function violationsOf(changes: readonly Change[]): string[] {
  const store = new Map<string, Change>();
  const found: string[] = [];
  for (const change of changes) {
    const { key, text, revision } = change;
    const isNew = !store.has(key);
    const leader = leaderOf(store);
    if (text === undefined) store.delete(key);
    else store.set(key, change);
    if (text === undefined || !/^\/(pods|status)\//.test(key)) continue;

    const by = fieldOf(text, "by");
    if (typeof by === "string" && by.startsWith("controller-") && by !== leader) {
      found.push(`${key} was written at ${revision} by ${by} while ${leader ?? "nobody"} led`);
    }
    if (!key.startsWith("/pods/") || !isNew) continue;
    const name = deploymentOf(key);
    const declared = Number(fieldOf(store.get(`/deployments/${name}`)?.text ?? "{}", "replicas") ?? 0);
    const count = [...store.keys()].filter((other) => other.startsWith(`/pods/${name}/`)).length;
    if (count > declared) found.push(`${key} was created at ${revision} as number ${count} of ${declared}`);
  }
  return found;
}

function leaderOf(store: ReadonlyMap<string, Change>): string | undefined {
  const candidates = [...store.values()].filter(({ key }) => key.startsWith(CANDIDATES));
  return candidates.sort((a, b) => a.createRevision - b.createRevision)[0]?.text;
}

/** `undefined` also for text that is not a JSON object. */
function fieldOf(text: string, field: string): unknown {
  try {
    return (JSON.parse(text) as Record<string, unknown>)[field];
  } catch {
    return undefined;
  }
}
