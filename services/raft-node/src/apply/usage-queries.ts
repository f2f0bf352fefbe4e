import { type Clock, utf8 } from "@quorate/base";
import { keyText, type Usage, type UsageEntry } from "@quorate/inspection";
import type { PartSize, PrefixSizes, Steps } from "@quorate/mvcc";
import type { StateMachine } from "@quorate/state-machine";
import type { Result } from "@quorate/wire";
import { internalFailure, TIMED_OUT_RESULT } from "../messages/node-responses";

/** A request to measure the size of a key prefix and of its sub-prefixes, like `du`. */
export interface UsageQuery {
  readonly prefix: Uint8Array;
  /** The key at which the measurement starts. */
  readonly from: Uint8Array;
  readonly deadline: number;
  readonly respond: (result: Result) => void;
}

interface RunningQuery extends UsageQuery {
  /**
   * The scan in progress, and the state machine that it reads. The scan restarts if a snapshot has replaced
   * the state machine.
   */
  scan?: { readonly stateMachine: unknown; readonly steps: Steps<PrefixSizes> };
}

const PENDING_QUERIES_MAX = 16;

/**
 * Measures the sizes of key prefixes in small steps. The queries run round-robin, so that a long query
 * doesn't block the others.
 */
export class UsageQueries {
  readonly #queries: RunningQuery[] = [];

  constructor(
    private readonly dependencies: {
      /** Read again at each step, because a snapshot replaces the state machine. */
      readonly state: { readonly stateMachine: Pick<StateMachine, "prefixSizes" | "position"> };
      readonly clock: Clock;
      /**
       * Reports an exception.
       *
       * @returns The text for the requester.
       */
      readonly reportFailure: (error: unknown) => string;
    },
  ) {}

  get isIdle(): boolean {
    return this.#queries.length === 0;
  }

  /**
   * Queues a query.
   *
   * @returns False if the query is refused because too many queries are waiting.
   */
  add(query: UsageQuery): boolean {
    if (this.#queries.length >= PENDING_QUERIES_MAX) return false;
    this.#queries.push({ ...query });
    return true;
  }

  /** Advances the next query by about `rowsMax` rows. */
  step(rowsMax: number): void {
    const query = this.#queries.shift();
    if (query === undefined) return;
    const { clock, reportFailure } = this.dependencies;
    if (clock.now() >= query.deadline) return query.respond(TIMED_OUT_RESULT);
    try {
      const usage = this.#advance(query, rowsMax);
      if (usage === undefined) this.#queries.push(query);
      else query.respond({ ok: true, bytes: utf8(JSON.stringify(usage)) });
    } catch (error) {
      query.respond(internalFailure(reportFailure(error)));
    }
  }

  #advance(query: RunningQuery, rowsMax: number): Usage | undefined {
    const { stateMachine } = this.dependencies.state;
    if (query.scan?.stateMachine !== stateMachine)
      query.scan = { stateMachine, steps: stateMachine.prefixSizes(query.prefix, query.from) };
    for (let rows = 0; rows < rowsMax;) {
      const step = query.scan.steps.next();
      if (step.done === true) return toUsage(step.value, stateMachine.position.revision);
      rows += step.value;
    }
    return undefined;
  }
}

function toUsage({ total, parts, next }: PrefixSizes, revision: number): Usage {
  const toEntry = (prefixSize: PartSize): UsageEntry => ({ ...prefixSize, name: keyText(prefixSize.name) });
  return { revision, total: toEntry(total), entries: parts.map(toEntry), next: next && keyText(next) };
}
