import { compareServers, type Difference } from "../etcd/comparison";
import { knownDifferences } from "../etcd/known-differences";
import { plain, type Outcome, type Plain, type Subject } from "../etcd/outcome";
import type { KvRequest } from "../etcd/request-generator";
import { inShort, requestInShort } from "./abbreviate";

export interface FollowingReferenceDependencies {
  readonly etcd: Subject;
  readonly quorate: Subject;
  /** Waits for the calls of other clients that have begun. */
  readonly settled: () => Promise<void>;
}

/**
 * Quorate may have carried out a request or not, and no revision will tell: the two stores may differ from
 * then on.
 */
export class UnknownOutcomeError extends Error {
  override readonly name = "UnknownOutcomeError";
}

interface Write {
  readonly request: KvRequest;
  /** `undefined` if the write was applied although its client got no definite answer. */
  readonly outcome: Outcome | undefined;
}

/**
 * Sends Quorate's writes to etcd in the order of their revisions. Whole responses can then be compared,
 * revisions included, although Quorate serves many clients at once.
 *
 * Each revision must belong to one write. A write with an unknown outcome may have made a revision, or may
 * make one later; a write that was refused may not.
 */
export class FollowingReference {
  readonly #writes = new Map<number, Write>();
  #unknown: readonly KvRequest[] = [];
  /** Revisions are sent to etcd one after another, also for concurrent callers. */
  #lastTurn: Promise<unknown> = Promise.resolve();
  #newest = 1;
  #reached = 1;

  constructor(private readonly dependencies: FollowingReferenceDependencies) {}

  /** The current revision of etcd. */
  get revision(): number {
    return this.#reached;
  }

  /** Notes a write of Quorate and its outcome. */
  note(request: KvRequest, outcome: Outcome): void {
    if (isUnknown(outcome)) this.#unknown = [...this.#unknown, request];
    if (outcome.kind === "error") return;
    this.#writes.set(outcome.revision, { request, outcome });
    this.#newest = Math.max(this.#newest, outcome.revision);
  }

  /** Sends all noted writes to etcd. */
  followAll(): Promise<readonly Difference[]> {
    return this.#follow(this.#newest);
  }

  /**
   * Compares Quorate's response to `request` with etcd's response at the same revision. An unknown outcome is
   * only noted. Other clients' writes up to the revision of the response must have been noted.
   *
   * @throws {UnknownOutcomeError} For a lease or a compaction.
   */
  async compare(
    request: KvRequest,
    outcome: Outcome,
    learn: (request: KvRequest, reference: Outcome) => void,
  ): Promise<readonly Difference[]> {
    if (isUnknown(outcome)) {
      if (!["range", "put", "txn", "deleteRange"].includes(request.method))
        throw new UnknownOutcomeError(`Quorate gave no definite answer to ${requestInShort(request)}`);
      this.note(request, outcome);
      return [];
    }
    const at = outcome.kind === "error" ? this.#newest : outcome.revision;
    // If no other write made this revision, the request itself did.
    const before = await this.#follow(this.#writes.has(at) ? at : at - 1);
    if (before.length > 0) return before;
    return this.#compare(request, outcome, learn);
  }

  #follow(until: number): Promise<readonly Difference[]> {
    const turn = this.#lastTurn.then(() => this.#sendUntil(until));
    this.#lastTurn = turn.catch(() => undefined); // the caller of that turn gets the error
    return turn;
  }

  async #sendUntil(until: number): Promise<readonly Difference[]> {
    while (this.#reached < until) {
      const revision = this.#reached + 1;
      const { request, outcome } = this.#writes.get(revision) ?? (await this.#findWrite(revision));
      this.#writes.delete(revision);
      if (outcome === undefined) await this.#repeat(request, revision);
      else {
        const found = await this.#compare(request, outcome);
        if (found.length > 0) return found;
      }
    }
    return [];
  }

  /** Finds the write of a revision that no response has named. */
  async #findWrite(revision: number): Promise<Write> {
    await this.dependencies.settled(); // its response may still be on the way
    const noted = this.#writes.get(revision);
    if (noted !== undefined) return noted;
    const changed = await this.#changedAt(revision);
    const request = this.#unknown.find((one) => canMake(one, changed));
    if (request === undefined)
      throw new Error(
        `No request explains revision ${revision} of Quorate, which has put ${inShort(changed)}`,
      );
    // A second revision of the same request would be a fault.
    this.#unknown = this.#unknown.filter((one) => one !== request);
    return { request, outcome: undefined };
  }

  /** The key-values that Quorate put at `revision`. Empty for a deletion. */
  async #changedAt(revision: number): Promise<readonly ChangedKey[]> {
    const everything = { key: Buffer.from("\0"), rangeEnd: Buffer.from("\0") };
    const atRevision = { revision, minModRevision: revision, maxModRevision: revision };
    const response = await this.dependencies.quorate({
      method: "range",
      request: { ...everything, ...atRevision },
    });
    if (response.kind === "error")
      throw new Error(`Cannot read revision ${revision} of Quorate: ${response.text}`);
    return (response.body as { readonly kvs?: readonly ChangedKey[] }).kvs ?? [];
  }

  async #repeat(request: KvRequest, revision: number): Promise<void> {
    const response = await this.dependencies.etcd(request);
    if (response.kind !== "answer" || response.revision !== revision)
      throw new Error(`${requestInShort(request)} made revision ${revision} of Quorate, but not of etcd`);
    this.#reached = revision;
  }

  async #compare(
    request: KvRequest,
    outcome: Outcome,
    learn?: (request: KvRequest, reference: Outcome) => void,
  ): Promise<readonly Difference[]> {
    const reference: Subject = async (asked) => {
      const response = await this.dependencies.etcd(asked);
      if (response.kind === "answer") this.#reached = Math.max(this.#reached, response.revision);
      return response;
    };
    const servers = { reference, subject: () => Promise.resolve(outcome) };
    const { unexplained } = await compareServers([request], servers, knownDifferences, learn);
    return unexplained;
  }
}

interface ChangedKey {
  readonly key?: Plain;
  readonly value?: Plain;
}

/** gRPC's DEADLINE_EXCEEDED and UNAVAILABLE, for example after a change of leader. */
const UNKNOWN_CODES = [4, 14];

/** Whether the request may have been carried out although its client got an error. */
export function isUnknown(outcome: Outcome): boolean {
  return outcome.kind === "error" && UNKNOWN_CODES.includes(outcome.code);
}

function canMake({ method, request }: KvRequest, changed: readonly ChangedKey[]): boolean {
  switch (method) {
    case "put": {
      const [only, ...others] = changed;
      const isSameValue = request.ignoreValue === true || only?.value === plain(request.value);
      return others.length === 0 && only?.key === plain(request.key) && isSameValue;
    }
    case "txn":
      return true; // its comparisons decide what it changes
    case "deleteRange":
      return changed.length === 0;
    default:
      return false;
  }
}
