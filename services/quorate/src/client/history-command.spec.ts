import { KeyValue, type KeyHistory, type KeyVersion } from "@quorate/client";
import { historyEndHint, renderHistory } from "./history-command";

const version = (type: "put" | "delete", revision: number, value = ""): KeyVersion => ({
  type,
  revision,
  isNew: false,
  keyValue: new KeyValue({
    key: Buffer.from("a"),
    value: Buffer.from(value),
    createRevision: type === "put" ? 2 : 0,
    modRevision: revision,
    version: type === "put" ? revision - 1 : 0,
    lease: 0n,
  }),
});
const history: KeyHistory = {
  versions: [version("delete", 4), version("put", 3, "blue"), version("put", 2, "red")],
  revision: 9,
  compactRevision: 0,
  more: false,
};
const shown = (format: "simple" | "json" | "fields" | "table"): string =>
  Buffer.from(renderHistory(history, format)).toString();

describe("quorate history", () => {
  it("prints each version with its revision and its value", () => {
    expect(shown("simple")).toBe("DELETE at revision 4\nPUT at revision 3\nblue\nPUT at revision 2\nred\n");
    expect(shown("table")).toMatch(/4 +│ delete +│ +│ +│[^]*3 +│ put +│ blue +│ 2 /);
  });

  it("has keys and values in JSON as other commands do", () => {
    expect(JSON.parse(shown("json"))).toEqual({
      header: { revision: 9 },
      versions: [
        { type: "delete", kv: { key: "YQ==", mod_revision: 4 } },
        {
          type: "put",
          kv: { key: "YQ==", create_revision: 2, mod_revision: 3, version: 2, value: "Ymx1ZQ==" },
        },
        { type: "put", kv: { key: "YQ==", create_revision: 2, mod_revision: 2, version: 1, value: "cmVk" } },
      ],
    });
    expect(shown("fields")).toContain('"Type" : "put"\n"Key" : "a"\n');
  });

  it("says when a version was written, and how exact that is, only if it is known", () => {
    const time = (earliest: number, latest: number) => ({ revision: 0, earliest, latest });
    const versions = [
      { ...version("delete", 4), time: time(3_600_200, 3_600_700) },
      { ...version("put", 3, "blue"), time: time(1000, 601_000) },
      version("put", 2, "red"),
    ];
    expect(
      Buffer.from(renderHistory({ ...history, versions }, "simple"))
        .toString()
        .split("\n"),
    ).toEqual([
      "DELETE at revision 4, 1970-01-01T01:00:00Z ±1 s",
      "PUT at revision 3, 1970-01-01T00:05:01Z ±5 min",
      ...["blue", "PUT at revision 2", "red", ""],
    ]);
  });

  it("tells why the history ends", () => {
    expect(historyEndHint(history)).toBeUndefined();
    expect(historyEndHint({ ...history, more: true })).toContain("--limit");
    expect(historyEndHint({ ...history, compactRevision: 2 })).toContain("up to revision 2 was compacted");
    expect(historyEndHint({ ...history, versions: [] })).toBe("This key never existed.");
  });
});
