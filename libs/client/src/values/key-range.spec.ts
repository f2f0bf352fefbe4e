import { decodeUtf8 } from "@quorate/base";
import { between, everyKey, exactly, prefix, startingAt } from "./key-range";

describe("prefix", () => {
  it.each([
    ["a", [0x62]],
    ["ab", [0x61, 0x63]],
  ])("ends %p before the first key that doesn't start with it", (text, end) => {
    expect([...prefix(text).end!]).toEqual(end);
  });

  it("drops trailing 0xff bytes, which can't be incremented", () => {
    expect([...prefix(new Uint8Array([1, 0xff, 0xff])).end!]).toEqual([2]);
  });

  it("has no upper bound if no byte can be incremented", () => {
    const range = prefix(new Uint8Array([0xff]));
    expect([[...range.start], [...range.end!]]).toEqual([[0xff], [0]]);
  });

  it("means every key if it is empty", () => {
    expect(prefix("")).toEqual(everyKey());
  });

  it.each([
    ["a Uint8Array", new Uint8Array([1, 2])],
    ["a Buffer", Buffer.from([1, 2])],
  ])("doesn't change the bytes of %s", (_, given) => {
    const { start, end } = prefix(given);
    expect([[...given], [...start], [...end!]]).toEqual([
      [1, 2],
      [1, 2],
      [1, 3],
    ]);
  });
});

describe("key ranges", () => {
  it("have no end for a single key", () => {
    expect(exactly("k").end).toBeUndefined();
  });

  it("encode text as UTF-8", () => {
    const { start, end } = between("ä", "ö");
    expect([decodeUtf8(start), decodeUtf8(end!)]).toEqual(["ä", "ö"]);
  });

  it("start at the first key for an empty start", () => {
    expect(startingAt("")).toEqual(everyKey());
  });
});
