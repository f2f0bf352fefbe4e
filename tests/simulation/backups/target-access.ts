import { BlobStoreError, type BlobInfo, type BlobStore } from "@quorate/backup";
import { pause, type Clock } from "@quorate/base";
import { BACKUP_ID_PREFIXES } from "../../../libs/backup/src/backup-names";
import { CLUSTER } from "./members";
import { concatChunks, type Target } from "./target";

export interface TargetAccessDependencies {
  /** Returns the target that the address leads to on the agent's machine now. */
  readonly target: () => Target;
  /** Its timers end with the process. */
  readonly clock: Clock;
  readonly randomDelayMs: () => number;
  /** Called before and after each effect. False: the process was killed. */
  readonly survives: () => boolean;
  readonly wrote: (name: string) => void;
  readonly refusedWrite: () => void;
  readonly deleting: (name: string) => void;
}

const RETRY_WINDOW_MS = 60_000;
const LIST_PAGE_SIZE = 50;
const OPEN_PREFIX = `${CLUSTER}/open/`;
const NEVER = new Promise<never>(() => undefined);

/** One agent's connection to the target: requests take time, fail in an outage, and end with the process. */
export class TargetAccess implements BlobStore {
  readonly location: string;
  /** When its last complete listing began. It can't know of later corruption. */
  listedAt = -Infinity;
  /** When each request that is being retried began. */
  readonly retried = new Set<{ readonly at: number }>();

  /**
   * A listing of the cluster takes several requests. `waiting` has the prefixes of those that are still to
   * come.
   */
  #listing = { at: -Infinity, waiting: new Set<string>() };

  constructor(private readonly dependencies: TargetAccessDependencies) {
    this.location = dependencies.target().location;
  }

  get retryReason(): string | undefined {
    return this.retried.size > 0 ? "it is down" : undefined;
  }

  async write(name: string, content: AsyncIterable<Uint8Array>): Promise<BlobInfo> {
    const { target, wrote, refusedWrite } = this.dependencies;
    const bytes = await concatChunks(content);
    return await this.#request(() => {
      try {
        const info = target().put(name, bytes);
        wrote(name);
        return info;
      } catch (error) {
        refusedWrite();
        throw error;
      }
    });
  }

  async *read(name: string): AsyncGenerator<Uint8Array> {
    yield* await this.#request(() => this.dependencies.target().read(name));
  }

  async *list(...[prefix, skipped, hints]: Parameters<BlobStore["list"]>): AsyncGenerator<BlobInfo> {
    const { target, clock } = this.dependencies;
    const at = await this.#request(() => clock.now());
    if (prefix === OPEN_PREFIX)
      this.#listing = {
        at,
        waiting: new Set(BACKUP_ID_PREFIXES.map((idPrefix) => `${CLUSTER}/${idPrefix}`)),
      };
    const listing = this.#listing;
    let count = 0;
    for (const blob of target().listNow(prefix, skipped, hints)) {
      yield blob;
      count += 1;
      if (count % LIST_PAGE_SIZE === 0) await this.#request(() => undefined);
    }
    if (listing.waiting.delete(prefix) && listing.waiting.size === 0) this.listedAt = listing.at;
  }

  delete(name: string): Promise<void> {
    const { target, deleting } = this.dependencies;
    return this.#request(() => {
      if (target().blobs.has(name)) deleting(name);
      target().remove(name);
    });
  }

  sweep(): Promise<number> {
    return this.#request(() => 0);
  }

  async [Symbol.asyncDispose](): Promise<void> {}

  async #request<T>(effect: () => T): Promise<T> {
    const { target, clock, randomDelayMs, survives } = this.dependencies;
    await pause(randomDelayMs(), clock);
    const request = { at: clock.now() };
    while (target().outage?.hangs === true && clock.now() - request.at < RETRY_WINDOW_MS) {
      this.retried.add(request);
      await pause(2000, clock);
    }
    this.retried.delete(request);
    if (target().outage !== undefined) throw new BlobStoreError(this.location, "it is down");
    if (!survives()) return NEVER;
    const result = effect();
    return survives() ? result : NEVER;
  }
}
