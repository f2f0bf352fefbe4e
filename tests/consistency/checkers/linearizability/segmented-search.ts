import {
  HistorySearch,
  type LongestOrder,
  type SearchEnd,
  type SearchEntry,
  type SearchModel,
} from "./history-search";

/** The search has reached a limit. */
export class SearchLimitError extends Error {
  override readonly name = "SearchLimitError";
}

/** The longest order that was found, over all segments. */
export type LongestTotalOrder<Operation, State> = LongestOrder<Operation, State>;

export interface SegmentedSearchOptions {
  readonly operationsMax: number;
  /** Called for each step of the search, as in `HistorySearch`. It throws to stop the search. */
  readonly onStep: (addedBytes: number) => void;
}

/** The minimum size of a segment, because each segment needs a search of its own. */
const OPERATIONS_MIN = 64;

/**
 * Searches a long history in segments. It splits the history at idle moments, when no operation with a
 * response was in progress. There, all later operations follow all earlier ones in every possible order. The
 * segments are searched one after another. If one has no solution, the search backtracks into the one before.
 * Unused writes with an unknown outcome are passed on to the next segment.
 */
export class SegmentedSearch<Operation, State> {
  readonly #segments: readonly (readonly SearchEntry<Operation>[])[];
  readonly #stack: HistorySearch<Operation, State>[] = [];
  /** For each segment, the start states that were already tried. */
  readonly #triedStarts: SearchEnd<Operation, State>[][];
  #furthest: LongestTotalOrder<Operation, State> | undefined;

  constructor(
    entries: readonly SearchEntry<Operation>[],
    private readonly initial: State,
    private readonly model: SearchModel<Operation, State>,
    private readonly options: SegmentedSearchOptions,
  ) {
    this.#segments = splitAtIdleMoments(entries);
    this.#triedStarts = this.#segments.map(() => []);
  }

  /**
   * @returns `undefined` if there is an order. Otherwise the longest one that was found.
   * @throws {SearchLimitError} A segment has too many operations.
   */
  run(): LongestTotalOrder<Operation, State> | undefined {
    const longest = Math.max(0, ...this.#segments.map(({ length }) => length));
    if (longest > this.options.operationsMax)
      throw new SearchLimitError(`${longest} operations without a moment at which none was under way`);
    if (this.#segments.length === 0) return undefined;
    this.#begin(0, { state: this.initial, remaining: [] });
    for (let search = this.#stack.at(-1); search !== undefined; search = this.#stack.at(-1)) {
      const end = search.next();
      const segment = this.#stack.length - 1;
      if (end === undefined) {
        this.#recordDepth(segment, search);
        this.#stack.pop();
      } else if (segment === this.#segments.length - 1) return undefined;
      else if (!this.#wasTried(segment + 1, end)) this.#begin(segment + 1, end);
    }
    return this.#furthest;
  }

  #begin(segment: number, start: SearchEnd<Operation, State>): void {
    this.#triedStarts[segment]!.push(start);
    this.#stack.push(new HistorySearch(start, this.#segments[segment]!, this.model, this.options.onStep));
  }

  #wasTried(segment: number, { state, remaining }: SearchEnd<Operation, State>): boolean {
    return this.#triedStarts[segment]!.some(
      (start) =>
        start.remaining.length === remaining.length &&
        start.remaining.every((entry, index) => entry === remaining[index]) &&
        this.model.equal(start.state, state),
    );
  }

  #recordDepth(segment: number, { deepest }: HistorySearch<Operation, State>): void {
    if (deepest === undefined) return;
    const order = [...this.#stack.slice(0, segment).flatMap((search) => search.order), ...deepest.order];
    if (order.length <= (this.#furthest?.order.length ?? -1)) return;
    this.#furthest = { ...deepest, order };
  }
}

function splitAtIdleMoments<Operation>(
  entries: readonly SearchEntry<Operation>[],
): SearchEntry<Operation>[][] {
  const segments: SearchEntry<Operation>[][] = [];
  let segment: SearchEntry<Operation>[] = [];
  let busyUntil = -Infinity;
  for (const entry of entries.toSorted((a, b) => a.calledAt - b.calledAt)) {
    if (entry.calledAt > busyUntil && segment.length >= OPERATIONS_MIN) {
      segments.push(segment);
      segment = [];
    }
    segment.push(entry);
    busyUntil = Math.max(busyUntil, entry.returnedAt ?? -Infinity);
  }
  if (segment.length > 0) segments.push(segment);
  return segments;
}
