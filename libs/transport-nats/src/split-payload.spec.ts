import { randomInteger, seededPrng, decodeUtf8, utf8 } from "@quorate/base";
import { Parser, type ParserEvent } from "nats/lib/nats-base-client/internal_mod";
import { reserveSplitPayloads } from "./split-payload";

const PAYLOAD_BYTES = [0, 1, 100, 70_000, 5, 300_000, 2];

/** The data that a broker sends: messages with payloads of different lengths, and a ping. */
function stream(): Uint8Array {
  const messages = PAYLOAD_BYTES.map((bytes, at) =>
    Buffer.concat([
      utf8(`MSG subject.${at} ${at} reply.${at} ${bytes}\r\n`),
      payload(bytes, at),
      utf8("\r\n"),
    ]),
  );
  return Buffer.concat([...messages, utf8("PING\r\n")]);
}

function payload(bytes: number, seed: number): Uint8Array {
  return Uint8Array.from({ length: bytes }, (_, at) => (at * 31 + seed) & 0xff);
}

describe("reserveSplitPayloads", () => {
  it("reads the same messages, wherever the stream is split", () => {
    const bytes = stream();
    for (let seed = 1; seed <= 30; seed += 1) {
      const prng = seededPrng(seed);
      const seen: string[] = [];
      const parser = new Parser({
        push: ({ msg, data }: ParserEvent) => {
          if (msg === undefined) return seen.push("ping");
          expect(Buffer.compare(data!, payload(PAYLOAD_BYTES[msg.sid]!, msg.sid))).toBe(0);
          return seen.push(`${decodeUtf8(msg.subject)} ${decodeUtf8(msg.reply!)}`);
        },
      });
      reserveSplitPayloads(parser as unknown as Parameters<typeof reserveSplitPayloads>[0]);
      for (let from = 0; from < bytes.length;) {
        // Some splits are in the lines between payloads.
        const length = randomInteger(prng, 1, prng.next() % 2 === 0 ? 40 : 65_536);
        parser.parse(Uint8Array.from(bytes.subarray(from, from + length)));
        from += length;
      }
      expect(seen).toEqual([...PAYLOAD_BYTES.map((_, at) => `subject.${at} reply.${at}`), "ping"]);
    }
  });
});
