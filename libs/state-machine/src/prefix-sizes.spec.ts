import { binaryString, EMPTY_BYTES, decodeUtf8, utf8 } from "@quorate/base";
import type { PartSize, PrefixSizes } from "@quorate/mvcc";
import * as fc from "fast-check";
import { deleteRequest, putRequest, rangeRequest } from "../../mvcc/testing/requests";
import { logs } from "../testing/log-arbitraries";
import { StateFixture } from "../testing/state-fixture";

function measure(
  { machine }: StateFixture,
  prefix: string,
  from = EMPTY_BYTES,
): PrefixSizes & { rows: number } {
  const steps = machine.prefixSizes(utf8(prefix), from);
  for (let rows = 0; ;) {
    const step = steps.next();
    if (step.done === true) return { ...step.value, rows };
    rows += step.value;
  }
}

function put(fixture: StateFixture, keys: readonly string[], valueBytes: number): void {
  const commands = keys.map(
    (key) => ({ kind: "put", request: putRequest(key, "v".repeat(valueBytes)) }) as const,
  );
  fixture.apply([{ ...fixture.entry(), commands }]);
}

function countAll({ machine }: StateFixture): void {
  while (!machine.isCounted) machine.countAhead(1000);
}

const numbered = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, at) => `${prefix}${`${at}`.padStart(5, "0")}`);
const lineOf = ({ name, keys, bytes }: PartSize): string => `${decodeUtf8(name)} ${keys} ${bytes}`;

describe("the sizes of a prefix", () => {
  it("are divided at the next slash, but not at a leading one", () => {
    const fixture = new StateFixture();
    put(fixture, ["/r/p/1", "/r/p/2", "/r/", "/r/q", "a", "a/1", "a0"], 10);
    expect(measure(fixture, "").parts.map(lineOf)).toEqual(["/r/ 4 59", "a 1 11", "a/ 1 13", "a0 1 12"]);
    expect(measure(fixture, "/r/").parts.map(lineOf)).toEqual(["/r/ 1 13", "/r/p/ 2 32", "/r/q 1 14"]);
    expect(measure(fixture, "none/")).toMatchObject({
      total: { keys: 0, bytes: 0 },
      parts: [],
      next: undefined,
    });
  });

  it("come in pages that miss no key", () => {
    const fixture = new StateFixture();
    const keys = numbered("k/", 450);
    put(fixture, keys, 1);
    const listed: string[] = [];
    for (let from: Uint8Array | undefined = EMPTY_BYTES; from !== undefined;) {
      const page = measure(fixture, "k/", from);
      listed.push(...page.parts.map(({ name }) => binaryString(name)));
      from = page.next;
    }
    expect(listed).toEqual(keys);
  });

  it("name the large parts among very many small ones, without reading all keys", () => {
    const fixture = new StateFixture();
    put(fixture, numbered("k/", 50_000), 3);
    countAll(fixture);
    put(fixture, ["k/30000"], 30_000);
    put(fixture, numbered("k/40000/", 3000), 7);
    fixture.apply([fixture.entry({ kind: "delete-range", request: deleteRequest("k/10000", "k/20000") })]);
    countAll(fixture);
    const { total, parts, rows } = measure(fixture, "k/");
    expect(lineOf(total)).toBe("k/ 43000 489997");
    expect(parts.slice(200).map(lineOf)).toEqual(["k/30000 1 30007", "k/40000/ 3000 60000"]);
    expect(rows).toBeLessThan(15_000);
  });

  it("are measured in small steps right after a large import", () => {
    const fixture = new StateFixture();
    countAll(fixture);
    put(fixture, numbered("k/", 20_000), 1);
    expect(Math.max(...fixture.machine.prefixSizes(utf8("k/"), EMPTY_BYTES))).toBeLessThan(5000);
  });

  it("are counted once, also if all keys are too long to be borders", () => {
    const fixture = new StateFixture();
    put(fixture, numbered("k".repeat(1100), 3000), 0);
    for (let step = 0; step < 10; step += 1) fixture.machine.countAhead(1000);
    expect(fixture.machine.isCounted).toBe(true);
    expect(lineOf(measure(fixture, "k").total)).toBe("k 3000 3315000");
  });

  it.each([1, 2, 3, 4])("follow every change in state format %d", async (format) => {
    await fc.assert(
      fc.property(logs, (log) => {
        const fixture = new StateFixture({ bulkDeleteAfterKeys: 1 });
        fixture.upgrade(format, 1);
        countAll(fixture);
        for (const commands of log) fixture.apply([fixture.entry(...commands)]);
        const read = fixture.machine.read({ kind: "range", request: rangeRequest("\0", "\0") });
        if (!read.ok || read.kind !== "range") throw new Error("the keys can't be read");
        const { kvs } = read.response;
        const bytes = kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
        expect(measure(fixture, "").total).toMatchObject({ keys: kvs.length, bytes });
      }),
    );
  });
});
