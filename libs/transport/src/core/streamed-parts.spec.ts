import { StreamedParts, WINDOW_PARTS } from "./streamed-parts";

const PART_BYTES = 10;
const BYTES = Uint8Array.from({ length: 995 }, (_, at) => at * 7);

function build(pieceBytes: number) {
  const seen = { readBytes: 0, ends: 0 };
  const next = (done: (piece: Uint8Array) => void): void =>
    done(BYTES.subarray(seen.readBytes, (seen.readBytes += pieceBytes)));
  const stream = { length: BYTES.length, next, close: () => undefined };
  const parts = new StreamedParts(stream, PART_BYTES, () => (seen.ends += 1));
  const ask = (index: number): number[] | undefined => {
    let part: number[] | undefined;
    parts.readPart(index * PART_BYTES, (bytes) => (part = [...bytes]));
    return part;
  };
  return { seen, ask };
}

describe("StreamedParts", () => {
  it.each([1, 7, 10, 33, 2000])(
    "reads pieces of %i bytes only as far as parts are asked for",
    (pieceBytes) => {
      const { seen, ask } = build(pieceBytes);
      const whole: number[] = [];
      for (let index = 0; index < 100; index += 1) {
        expect(seen.ends).toBe(0);
        whole.push(...ask(index)!);
        expect(seen.readBytes).toBeLessThan(whole.length + pieceBytes);
      }
      expect([whole, seen.ends]).toEqual([[...BYTES], 1]);
    },
  );

  it("sends the last parts again, and forgets earlier ones", () => {
    const { ask } = build(7);
    const parts = Array.from({ length: 30 }, (_, index) => ask(index));
    expect(ask(30 - WINDOW_PARTS)).toEqual(parts[30 - WINDOW_PARTS]);
    expect(ask(29 - WINDOW_PARTS)).toBeUndefined();
  });

  it("keeps a part whose request was lost, and reads only a little beyond it", () => {
    const { seen, ask } = build(10);
    for (let index = 1; index < 100; index += 1) ask(index);
    expect(seen.readBytes).toBe(2 * WINDOW_PARTS * PART_BYTES);
    expect(ask(0)).toEqual([...BYTES.subarray(0, PART_BYTES)]);
  });

  it("ignores requests for what is no part", () => {
    const { seen, ask } = build(10);
    for (const index of [-1, 0.5, NaN]) expect(ask(index)).toBeUndefined();
    for (let index = 0; index < 100; index += 1) ask(index);
    expect([ask(100), seen.ends]).toEqual([undefined, 1]);
  });
});
