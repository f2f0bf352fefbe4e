import type { AuthCommand, Caller } from "@quorate/auth";
import { decodeUtf8, utf8 } from "@quorate/base";
import { NO_LEASE, type RangeRequest, type ReadView, type Revision } from "@quorate/mvcc";
import { MemoryKeyValueStore } from "@quorate/storage";
import { STATE_COLUMNS, type StateColumn } from "./columns";
import { RESCAN_INTERVAL_MS, JobOffers, OFFER_TTL_MS, type JobRequest } from "./job-offers";
import { StateMachine } from "./state-machine";
import type { Command } from "./types";

const NONE = 0 as Revision;
const READY: RangeRequest = {
  ...{ key: utf8("q/"), rangeEnd: utf8("q0"), limit: 2, sortOrder: "none", sortTarget: "key" },
  ...{ serializable: false, keysOnly: false, countOnly: false, revision: NONE },
  ...{ minModRevision: NONE, maxModRevision: NONE, minCreateRevision: NONE, maxCreateRevision: NONE },
};

/**
 * Overwrites the values that it has looked up at its next call, as an engine may. The rows of a scan must
 * stay valid.
 */
function reusingMemory(view: ReadView<StateColumn>): ReadView<StateColumn> {
  let lent: readonly (Uint8Array | undefined)[] = [];
  const getMany: typeof view.getMany = (column, keys) => {
    for (const bytes of lent) bytes?.fill(0x3f);
    return (lent = view.getMany(column, keys).map((value) => value && Uint8Array.from(value)));
  };
  return {
    get: (column, key) => getMany(column, [key])[0],
    getMany,
    scan: (column, ...range) => (getMany(column, []), view.scan(column, ...range)),
  };
}

/** A queue whose jobs are single letters. */
class OffersBench {
  now = 0;
  caller: Caller | undefined;
  /** The rows that the last request has read. */
  rows = 0;
  /** The values of the last response. */
  values: string[] = [];
  readonly #rows = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);
  store = new StateMachine({}, { view: this.#rows });
  readonly #offers = new JobOffers();

  constructor(jobs: string) {
    for (const job of jobs) this.put(job);
  }

  /** Starts with an empty cache, on an engine that reuses its memory. */
  restart(cacheBytesMax: number): void {
    this.store = new StateMachine({ cacheBytesMax }, { view: reusingMemory(this.#rows) });
  }

  apply(command: Command): void {
    const batch = this.#rows.batch();
    this.store.apply([{ index: this.store.position.index + 1, term: 1, commands: [command] }], batch);
    batch.write({ sync: false });
  }

  put(job: string, value = ""): void {
    const flags = { prevKv: false, ignoreValue: false, ignoreLease: false, lease: NO_LEASE };
    this.apply({ kind: "put", request: { key: utf8(`q/${job}`), value: utf8(value), ...flags } });
  }

  /** Enables auth. Each user is named after its access to the queue. */
  addUsers(): void {
    const change = (request: AuthCommand): void => this.apply({ kind: "auth", request });
    for (const name of ["root", "read", "write", "read-write"] as const) {
      change({ action: "user-add", name, passwordHash: "", noPassword: true });
      change({ action: "role-add", name });
      change({ action: "user-grant-role", name, role: name });
      if (name === "root") continue;
      const permission = { access: name, key: READY.key, rangeEnd: READY.rangeEnd! };
      change({ action: "role-grant-permission", name, permission });
    }
    change({ action: "enable", tokenKey: "01" });
  }

  /** @returns The jobs, followed by "+" if it has left out offers to others. */
  ask(
    worker: string,
    asked: Partial<JobRequest> = {},
    range: Partial<RangeRequest> = {},
    rows = 1000,
  ): string | undefined {
    const budget = { bytes: Infinity, rows };
    const outcome = this.#offers.offerJobs(
      { kind: "slice", request: { ...READY, ...range }, ...(this.caller && { caller: this.caller }) },
      { worker, fromFront: false, withoutValue: "", isLeaving: false, ...asked },
      { store: this.store, budget, now: this.now },
    );
    this.rows = rows - budget.rows;
    if (outcome?.ok !== true || outcome.kind !== "range") return undefined;
    const { kvs, more } = outcome.response;
    this.values = kvs.map(({ value }) => decodeUtf8(value));
    return kvs.map(({ key }) => decodeUtf8(key).slice(2)).join("") + (more ? "+" : "");
  }
}

describe("the offers of jobs", () => {
  it("give each worker the next jobs, and read only those", () => {
    const bench = new OffersBench("abcdefg");
    expect(["1", "2", "3"].map((worker) => [bench.ask(worker), bench.rows])).toEqual([
      ["ab", 2],
      ["cd", 2],
      ["ef", 2],
    ]);
    expect([bench.ask("4"), bench.ask("5")]).toEqual(["g+", "+"]);
    expect(new OffersBench("").ask("1")).toBe("");
  });

  it("end when their worker asks again or leaves", () => {
    const bench = new OffersBench("abcdef");
    expect([bench.ask("1"), bench.ask("2"), bench.ask("1", { fromFront: true })]).toEqual(["ab", "cd", "ab"]);
    expect([bench.ask("2", { isLeaving: true }), bench.ask("3")]).toEqual(["", "cd+"]);
  });

  it("don't skip the jobs of a request that arrives twice", () => {
    const bench = new OffersBench("abcdef");
    expect([bench.ask("1"), bench.ask("1")]).toEqual(["ab", "ab"]);
  });

  it("go on behind the offers to others when a worker has taken its jobs", () => {
    const bench = new OffersBench("abcdef");
    for (const worker of ["1", "2"]) bench.ask(worker);
    bench.apply({
      kind: "delete-range",
      request: { key: utf8("q/a"), rangeEnd: utf8("q/c"), prevKv: false },
    });
    expect([bench.ask("1"), bench.rows]).toEqual(["ef", 2]);
  });

  it("of a worker that leaves go to the next one, before younger jobs", () => {
    const bench = new OffersBench("abcdef");
    expect([bench.ask("1"), bench.ask("1", { isLeaving: true }), bench.ask("2")]).toEqual(["ab", "", "ab"]);
  });

  it("end after their time, however often their worker asks", () => {
    const bench = new OffersBench("ab");
    bench.ask("1");
    bench.now = OFFER_TTL_MS - 1;
    expect([bench.ask("1"), bench.ask("2")]).toEqual(["ab", "+"]);
    bench.now = OFFER_TTL_MS;
    expect(bench.ask("2")).toBe("ab");
  });

  it("find a job that is ready again, at once or with the next look at the front", () => {
    const bench = new OffersBench("abcdefghij");
    bench.ask("1");
    bench.put("a");
    expect([bench.ask("2"), bench.ask("3", { fromFront: true })]).toEqual(["cd", "ae+"]);
    bench.put("b");
    bench.now = RESCAN_INTERVAL_MS;
    expect(bench.ask("4")).toBe("bf+");
  });

  it("leave a job that one worker doesn't want to the others", () => {
    const bench = new OffersBench("abc");
    bench.put("a", "alone");
    expect([bench.ask("1", { withoutValue: "alone" }), bench.ask("2")]).toEqual(["bc", "a+"]);
  });

  it.each([0, 4096, 1 << 20])(
    "keep the jobs of a search while it reads on, with a cache of %i bytes",
    (bytes) => {
      const bench = new OffersBench("");
      // A large value needs a lookup of its own. The unwanted jobs make the search read several pages.
      const wanted = ["a", "b", "m", "y"].map((job) => job.repeat(job === "b" ? 1 : 2000));
      for (const job of "abcdefghijklmnopqrstuvwxyz")
        bench.put(job, wanted.find((value) => value.startsWith(job)) ?? "alone");
      bench.restart(bytes);
      expect([bench.ask("1", { withoutValue: "alone" }, { limit: 4 }), bench.values]).toEqual([
        "abmy",
        wanted,
      ]);
    },
  );

  it("keep to the budget, and go on where it has ended", () => {
    const bench = new OffersBench("abcdefgh");
    for (const worker of ["1", "2"]) bench.ask(worker);
    expect([bench.ask("3", { fromFront: true }, {}, 3), bench.rows]).toEqual(["+", 3]);
    expect([bench.ask("3", {}, {}, 3), bench.ask("4", {}, {}, 0)]).toEqual(["ef+", undefined]);
  });

  it("forget the oldest ones beyond their memory", () => {
    const bench = new OffersBench("abcd");
    bench.ask("1");
    for (let at = 0; at < 600; at += 1) bench.put(`z${at}`.padEnd(8000, "."));
    bench.ask("2", {}, { key: utf8("q/z"), limit: 600 });
    expect(bench.ask("3", { fromFront: true })).toBe("ab");
  });

  it("are made only to a user who may read and write the jobs", () => {
    const bench = new OffersBench("abcd");
    bench.addUsers();
    const responses = ["read", "write", "nobody", "read-write"].map((user) => {
      bench.caller = { user, revision: undefined, since: undefined };
      return bench.ask(user);
    });
    expect(responses).toEqual([undefined, undefined, undefined, "ab"]);
  });

  it("are made to a user whose range ends right behind a job", () => {
    const bench = new OffersBench("abcd");
    bench.addUsers();
    bench.caller = { user: "read-write", revision: undefined, since: undefined };
    const range = { rangeEnd: utf8("q/b\0") };
    expect([bench.ask("1", {}, range), bench.ask("2", {}, range)]).toEqual(["ab", "+"]);
  });

  it.each<Partial<RangeRequest>>([
    { limit: 0 },
    { rangeEnd: undefined },
    { countOnly: true },
    { revision: 99 as Revision },
    { sortOrder: "descend" },
    { minModRevision: 2 as Revision },
  ])("aren't made for a range with %j", (range) => {
    expect(new OffersBench("ab").ask("1", {}, range)).toBeUndefined();
  });
});
