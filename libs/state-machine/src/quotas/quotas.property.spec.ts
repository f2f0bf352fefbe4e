import { binaryString, EMPTY_BYTES } from "@quorate/base";
import { liveKeyValueBytes, type Event } from "@quorate/mvcc";
import * as fc from "fast-check";
import { commands as storeCommands, resolveRevisions } from "../../../mvcc/testing/request-arbitraries";
import { leaseCommands } from "../../testing/lease-arbitraries";
import { listedQuotas } from "../../testing/quota-commands";
import { StateFixture } from "../../testing/state-fixture";
import type { Command, CommandOutcome, CommittedEntry } from "../types";
import { VERSION_OVERHEAD_BYTES, type QuotaLimits } from "./quota";

/** Nested prefixes of the keys of the requests, also one without an end. */
const prefix = fc.constantFrom(
  ...[[0], [0x61], [0x61, 0], [0x61, 0, 1], [0x61, 0xff], [0xff]].map((bytes) => Uint8Array.from(bytes)),
);
const limits = fc.record(
  {
    bytes: fc.integer({ min: 1, max: 12 }),
    keys: fc.integer({ min: 1, max: 3 }),
    historyBytes: fc.integer({ min: 100, max: 2000 }),
    writeRate: fc.constant(1),
  },
  { requiredKeys: ["writeRate"] },
);
const quotaCommands = fc
  .tuple(fc.constantFrom("set", "set", "set", "set", "remove"), prefix, limits)
  .map(([action, prefix, limits]): Command => ({
    kind: "quota",
    request: { action, prefix, user: "", limits },
  }));
const logs = fc.array(
  fc.oneof(
    { weight: 12, arbitrary: storeCommands },
    { weight: 2, arbitrary: leaseCommands },
    { weight: 3, arbitrary: quotaCommands },
  ),
  { minLength: 30, maxLength: 80, size: "max" },
);

/** The bytes of each key with its value. */
type Sizes = ReadonlyMap<string, number>;

function sizesIn({ store }: StateFixture): Sizes {
  const sizes = new Map<string, number>();
  using rows = store.scan("latest", EMPTY_BYTES, undefined);
  for (let row = rows.next(); row !== undefined; row = rows.next())
    sizes.set(binaryString(row.key), liveKeyValueBytes(row.key, row.value));
  return sizes;
}

function useOf(sizes: Sizes, name: string): { readonly bytes: number; readonly keys: number } {
  const inside = [...sizes].filter(([key]) => key.startsWith(name));
  return { bytes: inside.reduce((sum, [, bytes]) => sum + bytes, 0), keys: inside.length };
}

/** What the command does in a copy of the state that has no quotas. */
function withoutQuotas(
  state: StateFixture,
  entry: CommittedEntry,
): [CommandOutcome, Sizes, readonly Event[]] {
  const copy = new StateFixture();
  const batch = copy.store.batch();
  for (const column of ["meta", "lease", "latest", "history", "event"] as const) {
    using rows = state.store.scan(column, EMPTY_BYTES, undefined);
    for (let row = rows.next(); row !== undefined; row = rows.next())
      if (column !== "meta" || !binaryString(row.key).startsWith("quota"))
        batch.put(column, row.key, row.value);
  }
  batch.write({ sync: false });
  copy.restart();
  const { outcomes, events } = copy.apply([entry]);
  return [outcomes[0]![0]!, sizesIn(copy), events];
}

/** A quota of the model, with each superseded version. */
interface Modelled {
  readonly limits: QuotaLimits;
  readonly versions: { readonly revision: number; readonly bytes: number }[];
}

/** Applies the commands one by one, and compares each decision and use with a recount. */
function play(commands: readonly Command[], refusals: Set<string>): [StateFixture, CommittedEntry[]] {
  const state = new StateFixture();
  const model = new Map<string, Modelled>();
  const entries: CommittedEntry[] = [];
  for (const drawn of commands) {
    const command = resolveRevisions(drawn, state.machine.position.revision);
    const entry = state.entry(command);
    entries.push(entry);
    const before = sizesIn(state);
    const quotasBefore = listedQuotas(state.machine);
    const [free, after, events] = withoutQuotas(state, entry);
    const outcome = state.apply([entry]).outcomes[0]![0]!;

    if (command.kind === "quota" && command.request.action !== "count") {
      const name = binaryString(command.request.prefix);
      if (command.request.action === "remove") expect(outcome.ok).toBe(model.delete(name));
      else model.set(name, { limits: command.request.limits, versions: model.get(name)?.versions ?? [] });
    } else {
      const reasons = quotasBefore.flatMap(({ prefix, limits, use }) => {
        const name = binaryString(prefix);
        const [from, to] = [useOf(before, name), useOf(after, name)];
        const puts = events.some(({ kind, kv }) => kind === "put" && binaryString(kv.key).startsWith(name));
        const over = (["bytes", "keys"] as const).filter(
          (of) => to[of] > Math.max(from[of], limits[of] ?? Infinity),
        );
        const isFull =
          puts && to.bytes >= from.bytes && use.historyBytes >= (limits.historyBytes ?? Infinity);
        return [...over, ...(isFull ? ["historyBytes"] : [])].map((of) => `${of} ${name}`);
      });
      if (reasons.length === 0) expect(outcome).toEqual(free);
      else if (outcome.ok || outcome.error.code !== "quota-exceeded")
        throw new Error(`passed: ${reasons.join()}`);
      else {
        expect(reasons).toContain(`${outcome.error.name} ${binaryString(outcome.error.prefix)}`);
        expect(sizesIn(state)).toEqual(before);
        refusals.add(`${command.kind} ${outcome.error.name}`);
      }
      if (outcome.ok) noteVersions(model, before, events);
    }
    expectUse(state, model);
  }
  return [state, entries];
}

function noteVersions(model: ReadonlyMap<string, Modelled>, before: Sizes, events: readonly Event[]): void {
  const sizes = new Map(before);
  for (const { kind, kv, main } of events) {
    const key = binaryString(kv.key);
    const bytes = sizes.get(key) ?? 0;
    for (const [name, { versions }] of model)
      if (bytes > 0 && key.startsWith(name))
        versions.push({ revision: main, bytes: bytes + VERSION_OVERHEAD_BYTES });
    sizes.set(key, kind === "put" ? kv.key.length + kv.value.length : 0);
  }
}

function expectUse(state: StateFixture, model: ReadonlyMap<string, Modelled>): void {
  const quotas = listedQuotas(state.machine);
  const sizes = sizesIn(state);
  expect(
    quotas.map(({ prefix, use }) => [binaryString(prefix), { bytes: use.bytes, keys: use.keys }]),
  ).toEqual([...model.keys()].sort().map((name) => [name, useOf(sizes, name)]));
  for (const { prefix, use } of quotas) {
    const { versions } = model.get(binaryString(prefix))!;
    const after = (compacted: number): number =>
      versions.reduce((sum, { revision, bytes }) => sum + (revision > compacted ? bytes : 0), 0);
    const excess = use.historyBytes - after(state.machine.position.compactRevision);
    if (excess < 0 || excess > after(0) / 8) throw new Error(`the history is off by ${excess}`);
  }
}

describe("quotas under random commands", () => {
  it("refuse what a recount refuses, whatever the batches, restarts and compaction of a member are", async () => {
    const refusals = new Set<string>();
    await fc.assert(
      fc.property(logs, fc.iterator(fc.nat(11), { minLength: Infinity }), (commands, choices) => {
        const [state, entries] = play(commands, refusals);
        const other = new StateFixture({ bulkDeleteAfterKeys: 0 });
        other.upgrade(4, 0);
        for (let at = 0; at < entries.length;) {
          const choice = choices.next().value as number;
          other.apply(entries.slice(at, (at += 1 + choice)));
          if (choice % 2 === 0) other.restart();
          if (choice % 3 === 0) other.compactStep(2);
        }
        expect(other.machine.position).toEqual(state.machine.position);
        other.restart();
        expect(listedQuotas(other.machine)).toEqual(listedQuotas(state.machine));
      }),
      { numRuns: 100 },
    );
    expect(refusals.size).toBeGreaterThanOrEqual(3);
  });
});
