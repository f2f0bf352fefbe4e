import * as fc from "fast-check";
import { bytesToHex, successorOf } from "@quorate/base";
import type { KeyValue, RangeRequest, RangeResponse, Revision } from "@quorate/mvcc";
import { deleteRequest, putRequest, rangeRequest, txnRequest } from "../../mvcc/testing/requests";
import { NaiveState } from "../testing/naive-state";
import { StateFixture } from "../testing/state-fixture";
import type { Command } from "./types";
import { isUnfinished, undoLastStep } from "./undo-log";

/*
 * The other property tests have a handful of keys. Here there are enough to fill many pages and slabs of a small cache, so that its
 * records are moved and dropped while lists are read page by page.
 */
const RUNS = Number(process.env["PROPERTY_RUNS"] ?? 50);
const KEYS = 120;
const keyOf = (number: number): string =>
  `k${number % 7 === 0 ? "\0" : ""}${String(number).padStart(3, "0")}`;

const key = fc.nat({ max: KEYS });
const span = fc.record({ from: key, keys: fc.constantFrom(1, 3, 20, KEYS) });
const write = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant("put"), span, bytes: fc.constantFrom(0, 3, 9, 40, 300) }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("delete"), span }) },
);
const options = fc.record({
  keysOnly: fc.constantFrom(false, false, true),
  limit: fc.constantFrom(0, 0, 2, 25, 100),
  sortTarget: fc.constantFrom("key", "key", "key", "mod", "value"),
});
const step = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant("write"), writes: fc.array(write, { maxLength: 3 }) }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant("read"), span, options, rows: fc.constantFrom(7, 1000) }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("get"), key }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant("page"), limit: fc.constantFrom(10, 100) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("undone"), write }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("limit"), part: fc.constantFrom(0, 0.3, 1) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constantFrom("compact", "restart", "count") }) },
);

type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;
type Write = Extract<Step, { kind: "undone" }>["write"];

class Run {
  readonly #model = new NaiveState();
  readonly #real: StateFixture;
  /** Where a list in pages goes on. */
  #list: Pick<RangeRequest, "key" | "revision"> | undefined;

  constructor(private readonly cacheBytesMax: number) {
    const layout = { inlineBytesMax: 8, updatedInlineBytesMax: 4, linksValues: true };
    this.#real = new StateFixture({ cacheBytesMax, layout, bulkDeleteAfterKeys: 10 });
  }

  take(next: Step): void {
    const real = this.#real;
    switch (next.kind) {
      case "write":
        return this.#apply(next.writes.map((one) => this.#commandOf(one)));
      case "read": {
        const { from, keys } = next.span;
        const sortOrder = next.options.sortTarget === "key" ? "none" : "descend";
        return void this.#check(
          rangeRequest(keyOf(from), keyOf(from + keys), { ...next.options, sortOrder }),
          next.rows,
        );
      }
      case "get":
        return void this.#check(rangeRequest(keyOf(next.key)), 1);
      case "page":
        return this.#page(next.limit);
      case "undone":
        return this.#undo(this.#commandOf(next.write));
      case "limit":
        real.machine.cache.limit = next.part * this.cacheBytesMax;
        return;
      case "compact":
        this.#list = undefined;
        this.#apply([
          { kind: "compact", request: { revision: this.#model.revision as Revision, physical: false } },
        ]);
        return real.compactFully();
      case "restart":
        return real.restart();
      case "count":
        while (!real.machine.isCounted) real.machine.countAhead(50);
    }
  }

  #commandOf(one: Write): Command {
    const { from, keys } = one.span;
    if (one.kind === "delete")
      return { kind: "delete-range", request: deleteRequest(keyOf(from), keyOf(from + keys)) };
    const success = Array.from({ length: keys }, (_, at) => {
      const value = `${this.#model.revision}.${at}`.padEnd(one.bytes, "v").slice(0, one.bytes);
      return {
        kind: "put",
        request: putRequest(keyOf((from + at) % KEYS), value, { prevKv: true }),
      } as const;
    });
    return { kind: "txn", request: txnRequest({ success }) };
  }

  #apply(commands: readonly Command[]): void {
    const entry = this.#real.entry(...commands);
    const { outcomes } = this.#real.apply([entry]);
    expect(textOf(outcomes)).toBe(textOf([commands.map((command) => this.#model.execute(command, entry))]));
  }

  /** Writes the first step of an entry, and undoes it as a member does after an exception. */
  #undo(command: Command): void {
    const real = this.#real;
    const entry = real.entry(command);
    const interrupt = (): never => {
      throw new RangeError("interrupted");
    };
    try {
      real.applyInSteps(entry, 500, interrupt);
      this.#model.execute(command, entry);
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      while (isUnfinished(real.store)) {
        const batch = real.store.batch();
        undoLastStep(real.store, batch);
        batch.write({ sync: false });
      }
      real.restart();
    }
  }

  #page(limit: number): void {
    const { kvs, more, revision } = this.#check(
      { ...rangeRequest("k", "l", { limit }), ...this.#list },
      1000,
    );
    this.#list = more
      ? { key: successorOf(kvs.at(-1)!.key), revision: this.#list?.revision ?? revision }
      : undefined;
  }

  #check(request: RangeRequest, rows: number): RangeResponse {
    const outcome = this.#model.read({ kind: "range", request });
    if (!outcome.ok || outcome.kind !== "range") throw new Error("The model has no answer");
    const { kvs, more, count } = outcome.response;
    // The gateway joins slices that have a limit.
    const isSliced = request.limit === 0 || request.sortTarget !== "key";
    expect(this.#slices(request, isSliced ? rows : Infinity)).toEqual({ kvs: kvs.map(shown), more, count });
    this.#real.machine.cache.reclaim();
    if (this.cacheBytesMax > 0)
      expect(this.#real.machine.cache.bytes).toBeLessThanOrEqual(1.25 * this.cacheBytesMax);
    return outcome.response;
  }

  #slices(request: RangeRequest, rows: number): { kvs: string[]; more: boolean; count: number } {
    const whole = { kvs: [] as string[], more: false, count: 0 };
    for (let next: Uint8Array | undefined = request.key; next !== undefined;) {
      const outcome = this.#real.machine.read(
        { kind: "slice", request: { ...request, key: next } },
        { bytes: Infinity, rows },
      );
      let response: RangeResponse | undefined;
      if (outcome.ok && outcome.kind === "range") ({ response, next } = outcome);
      else if (outcome.ok && outcome.kind === "sorted-range") {
        let result;
        while (result === undefined) result = outcome.run.step({ bytes: 500, rows });
        if ("response" in result) response = result.response;
        next = undefined;
      }
      if (response === undefined) throw new Error("The range has no answer");
      whole.kvs.push(...response.kvs.map(shown));
      whole.more = response.more;
      whole.count += response.count;
    }
    return whole;
  }
}

function shown({ key: name, value, createRevision, modRevision, version }: KeyValue): string {
  return [bytesToHex(name), bytesToHex(value), createRevision, modRevision, version].join();
}

/** Much faster than a deep comparison. */
function textOf(value: unknown): string {
  return JSON.stringify(value, (_name, part: unknown) => {
    if (typeof part === "bigint") return String(part);
    return typeof part === "object" && part !== null && "modRevision" in part
      ? shown(part as KeyValue)
      : part;
  });
}

describe("StateMachine", () => {
  it.each([
    ["no", 0],
    ["very little", 6000],
    ["little", 20_000],
    ["ample", 1 << 20],
  ])("answers like the naive model with %s memory for its cache", async (_memory, cacheBytesMax) => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40, size: "max" }), (steps) => {
        const run = new Run(cacheBytesMax);
        for (const next of steps) run.take(next);
      }),
      { numRuns: RUNS },
    );
  });
});
