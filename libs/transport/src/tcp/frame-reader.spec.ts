import { PassThrough } from "node:stream";
import { decodeUtf8, utf8 } from "@quorate/base";
import type { Headers } from "../transport";
import { FRAME_BYTES_MAX, FrameError, FrameReader } from "./frame-reader";
import { FrameWriter } from "./frame-writer";

interface Message {
  readonly subject: string;
  readonly payload: string;
  readonly reply: string | undefined;
  readonly headers: Headers | undefined;
}

/** What the writer sends for these messages. */
function written(messages: readonly Message[]): Promise<Buffer> {
  const socket = new PassThrough({ highWaterMark: 1e9 });
  const writer = new FrameWriter(socket);
  for (const { subject, payload, reply, headers } of messages)
    writer.write(subject, utf8(payload), reply, headers);
  return new Promise((resolve) => setImmediate(() => resolve(socket.read(socket.readableLength) as Buffer)));
}

function read(parts: Iterable<Buffer>): Message[] {
  const messages: Message[] = [];
  const reader = new FrameReader(({ subject, payload, reply, headers }) =>
    messages.push({ subject, payload: decodeUtf8(payload), reply, headers }),
  );
  for (const part of parts) reader.read(part);
  return messages;
}

function* inParts(bytes: Buffer, partBytes: number): Iterable<Buffer> {
  for (let at = 0; at < bytes.length; at += partBytes) yield bytes.subarray(at, at + partBytes);
}

const SMALL: readonly Message[] = [
  { subject: "q.c.raft.1.2", payload: "", reply: undefined, headers: undefined },
  { subject: "q.c.node.2.read", payload: "grüße", reply: "q.c.inbox.ä.x.r.1", headers: { a: "1", ü: "€" } },
  { subject: "!ping", payload: "x".repeat(300), reply: undefined, headers: {} },
];

describe("FrameReader", () => {
  it.each([1, 2, 3, 5, 7, 64, 1000, 1_000_000])(
    "reads what a FrameWriter has written, in parts of %i bytes",
    async (partBytes) => {
      const bytes = await written([...SMALL, ...SMALL]);
      expect(read(inParts(bytes, partBytes))).toEqual([...SMALL, ...SMALL]);
    },
  );

  // Around the size of the writer's buffer, and of the reader's.
  it.each([32 * 1024, 64 * 1024, 2 * 1024 * 1024])("reads messages of about %i bytes", async (size) => {
    const messages = Array.from({ length: 30 }, (_, at) => ({
      ...SMALL[1]!,
      payload: `${at}`.padEnd(size - 20 * (at - 15), "x"),
    }));
    const sent = [...messages.slice(0, 15), ...SMALL, ...messages.slice(15)];
    const bytes = await written(sent);
    for (const partBytes of [16 * 1024 - 1, 16 * 1024, 100_000])
      expect(read(inParts(bytes, partBytes))).toEqual(sent);
  });

  it.each([
    ["longer than any message", [FRAME_BYTES_MAX + 1, 0, 0]],
    ["shorter than its head", [7, 0, 0]],
    ["with a subject beyond its end", [8, 0x0001_0000, 0]],
    ["with unreadable headers", [9, 0, 1, 0x7b00_0000]],
    ["with headers that are no object", [9, 0, 1, 0x3100_0000]],
  ])("refuses a message %s", (_what, words) => {
    const bytes = Buffer.alloc(words.length * 4);
    words.forEach((word, at) => bytes.writeUInt32BE(word, at * 4));
    expect(() => read([bytes])).toThrow(FrameError);
    expect(() => read(inParts(bytes, 1))).toThrow(FrameError);
  });
});
