import { Writable } from "node:stream";
import { printChunks } from "./print-chunks";

describe("printChunks", () => {
  it("makes a part only when the reader has taken the one before", async () => {
    const steps: string[] = [];
    function* parts(): Generator<Uint8Array, void> {
      for (const text of ["a", "b"]) {
        steps.push(`made ${text}`);
        yield Buffer.from(text);
      }
    }
    const reader = new Writable({
      highWaterMark: 1,
      write: (part: Buffer, _encoding, done) =>
        queueMicrotask(() => {
          steps.push(`took ${part.toString()}`);
          done();
        }),
    });
    await printChunks(parts(), reader);
    expect(steps).toEqual(["made a", "took a", "made b", "took b"]);
  });
});
