import { decodeUtf8, utf8 } from "@quorate/base";
import { SortedRows, type ChangedRow } from "./sorted-rows";

describe("SortedRows", () => {
  it.each<[string, (at: number) => number]>([
    ["ascending", (at) => at],
    ["descending", (at) => 999 - at],
    ["in no order", (at) => (at * 387) % 1000],
  ])("finds the neighbours of every key among several pages of rows that came %s", (_order, numberAt) => {
    const nameOf = (number: number): string => String(number).padStart(3, "0");
    const rows = new SortedRows<ChangedRow>();
    for (let at = 0; at < 1000; at += 1) {
      const key = utf8(nameOf(numberAt(at)));
      rows.add({ key, row: undefined });
      if (at % 7 === 0) expect(rows.from(key)?.key).toBe(key);
    }
    const names = Array.from({ length: 1000 }, (_none, at) => nameOf(at));
    const text = (link: { key: Uint8Array } | undefined): string | undefined => link && decodeUtf8(link.key);
    expect(names.map((name) => text(rows.from(utf8(name))))).toEqual(names);
    expect(names.map((name) => text(rows.from(utf8(`${name}+`))))).toEqual([...names.slice(1), undefined]);
    expect(names.map((name) => text(rows.before(utf8(name))))).toEqual([undefined, ...names.slice(0, -1)]);
    expect(text(rows.before(undefined))).toBe("999");
  });
});
