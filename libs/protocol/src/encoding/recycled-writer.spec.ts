import { Writer } from "protobufjs/minimal";
import { etcdserverpb } from "./messages";

const { PutRequest } = etcdserverpb;

const put = (bytes: number, fill: number) =>
  PutRequest.encode({ key: Buffer.from(`key-${fill}`), value: Buffer.alloc(bytes, fill) });

describe("writers of messages", () => {
  it("return bytes that later messages don't change", () => {
    const first = put(10_000, 1).finish();
    const copy = Uint8Array.from(first);
    put(20_000, 2).finish();
    put(10, 3).finish();
    expect(first).toEqual(copy);
    expect(PutRequest.decode(first).value).toEqual(Buffer.alloc(10_000, 1));
  });

  it("don't share memory while several are in use", () => {
    put(5_000, 9).finish(); // leaves its buffer behind
    const one = put(1_000, 1);
    const other = put(1_000, 2);
    one.uint32(8).uint32(1); // an unknown field, written at the start of the other one's content
    const [first, second] = [one.finish(), other.finish()];
    expect(PutRequest.decode(first).value).toEqual(Buffer.alloc(1_000, 1));
    expect(PutRequest.decode(second).value).toEqual(Buffer.alloc(1_000, 2));
  });

  it("reuse the buffer of the last writer", () => {
    put(100_000, 1).finish();
    const writer = Writer.create();
    expect(writer.buf.length).toBeGreaterThanOrEqual(100_000);
    writer.finish();
  });

  it.each([2 ** 30 - 1, 2 ** 30, 2 ** 31])("double the buffer when %i bytes are full", (full) => {
    const writer = Writer.create();
    writer.buf = Object.defineProperty(new Uint8Array(0), "length", { value: full });
    writer.pos = full;
    const stop = new Error("nothing is allocated here");
    const allocate = jest.spyOn(Buffer, "allocUnsafe").mockImplementation(() => {
      throw stop;
    });
    expect(() => writer.uint32(1)).toThrow(stop);
    expect(allocate).toHaveBeenCalledWith(2 * full);
    allocate.mockRestore();
  });
});
