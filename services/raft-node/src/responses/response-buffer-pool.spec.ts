import { VirtualTime } from "@quorate/base";
import { ResponseBufferPool } from "./response-buffer-pool";

const MIB = 1024 * 1024;

function bufferOf(bytes: Uint8Array): ArrayBuffer {
  return bytes.buffer as ArrayBuffer;
}

describe("ResponseBufferPool", () => {
  it("uses returned memory again for responses that fit", () => {
    const memory = new ResponseBufferPool({ clock: new VirtualTime() });
    const first = memory.take(5 * MIB + 1);
    expect([first.length, first.buffer.byteLength]).toEqual([5 * MIB + 1, 5.25 * MIB]);
    memory.release(bufferOf(first));
    expect(memory.take(5.25 * MIB + 1).buffer).not.toBe(first.buffer);
    const second = memory.take(5.25 * MIB - 1);
    expect(second.buffer).toBe(first.buffer);
    expect(memory.take(5 * MIB).buffer).not.toBe(first.buffer);
  });

  it("gives small responses memory of exactly their size", () => {
    const memory = new ResponseBufferPool({ clock: new VirtualTime() });
    memory.release(new ArrayBuffer(MIB));
    expect(memory.take(100).buffer.byteLength).toBe(100);
  });

  it("keeps at most 32 MiB, and drops what is not used for some seconds", () => {
    const time = new VirtualTime();
    const memory = new ResponseBufferPool({ clock: time });
    const buffers = Array.from({ length: 5 }, () => new ArrayBuffer(8 * MIB));
    for (const buffer of buffers) memory.release(buffer);
    const taken = buffers.map(() => bufferOf(memory.take(8 * MIB)));
    expect(taken.filter((buffer) => buffers.includes(buffer))).toHaveLength(4);
    memory.release(taken[0]!);
    time.advance(9_999);
    const used = bufferOf(memory.take(8 * MIB));
    expect(used).toBe(taken[0]);
    memory.release(used);
    time.advance(10_001);
    expect(bufferOf(memory.take(8 * MIB))).not.toBe(used);
  });
});
